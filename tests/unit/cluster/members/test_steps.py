"""Every group reaches the desired membership by steps that never lose the quorum."""

import pytest
from hypothesis import given, strategies as st

from regatta.base.errors import FailedPrecondition, RegattaError
from regatta.cluster.members import member_changes
from regatta.cluster.members.steps import DesiredMembers, Step, desired_members, next_step
from regatta.pb.members_pb2 import Member, Members
from regatta.raft import ChangeKind, ConfState
from regatta.raft._membership import Membership

NODES = range(1, 8)
steps_max = 40  # enough for any desired membership

# A sequence of operator requests: kind, node and a second node.
requests = st.lists(
    st.tuples(
        st.sampled_from(["add", "learn", "remove", "replace", "promote"]),
        *[st.sampled_from(NODES)] * 2,
    ),
    max_size=6,
)


class Group:
    """A group whose changes are committed at once, as long as a quorum can be reached."""

    def __init__(self, voters: set[int]) -> None:
        self.membership = Membership()
        for node in sorted(voters):
            self.membership = self.membership.simple([(ChangeKind.ADD_NODE, node)], 1)
        self.leader = min(voters)

    @property
    def members(self) -> ConfState:
        """The current membership."""
        now = self.membership.configuration
        return ConfState(
            now.voters, now.voters_outgoing, now.learners, now.learners_next, now.auto_leave
        )

    def take(self, step: Step, there: set[int]) -> None:
        """Carry out the leader's next step."""
        if step.hands_over:
            self.leader = min(set(self.members.voters) & there - {self.leader})
            return
        assert step.change is not None
        kinds = step.change.changes
        if len(kinds) > 1:
            self.membership = self.membership.enter_joint(kinds, 1, True)
            self.check(there)
            self.membership = self.membership.leave_joint()
        else:
            self.membership = self.membership.simple(kinds, 1)
        self.check(there)

    def check(self, there: set[int]) -> None:
        """Check that each half of the voters has a reachable quorum."""
        for half in (self.members.voters, self.members.voters_outgoing):
            assert 2 * len(there.intersection(half)) > len(half) or not half


def asked(members: Members, kind: str, node: int, other: int) -> Members:
    match kind:
        case "add" | "learn":
            return member_changes.add(members, node, f"host:{node}", learns=kind == "learn")
        case "remove":
            return member_changes.remove(members, node)
        case "replace":
            return member_changes.replace(members, node, other, f"host:{other}")
        case _:
            return member_changes.promote(members, node)


def bring_on(group: Group, members: Members, there: set[int]) -> None:
    """Take steps until the group is reconciled or must wait."""
    desired = desired_members(members)
    for _ in range(steps_max):
        if desired.is_met(group.members):
            return
        step = next_step(
            group.leader, group.members, desired, there.__contains__, there.__contains__
        )
        if step.waits_for or (step.change is None and not step.hands_over):
            return
        group.take(step, there & desired.voters if step.hands_over else there)
    raise AssertionError(f"{group.members} does not converge to {desired}")


@given(requests, st.sets(st.sampled_from(NODES)))
def test_group_reaches_desired_members_without_losing_quorum(
    wanted: list[tuple[str, int, int]], gone: set[int]
) -> None:
    members = Members(members=[Member(id=node, address=f"host:{node}") for node in (1, 2, 3)])
    group = Group({1, 2, 3})
    for kind, node, other in wanted:
        # One of the three initial nodes may be down, and any number of new nodes.
        there = set(NODES) - {max(gone & {1, 2, 3}, default=0)} - (gone - {1, 2, 3})
        if 2 * len(there.intersection(group.members.voters)) <= len(group.members.voters):
            return
        try:
            changed = asked(members, kind, node, other)
            member_changes.check_quorum(changed, there.__contains__)
        except RegattaError:
            continue
        members = changed
        group.leader = min(set(group.members.voters) & there)
        bring_on(group, members, there)
    bring_on(group, members, set(NODES))
    assert desired_members(members).is_met(group.members)


def test_add_rejects_reused_or_invalid_ids_and_addresses() -> None:
    members = Members(members=[Member(id=1, address="a:1")], removed=[2])
    for node, address, reason in (
        (2, "b:1", "ids cannot be reused"),
        (1, "b:1", "node 1 is a member already"),
        (3, "a:1", "address a:1 is already used by node 1"),
        (3, "b", "address must be host:port, got 'b'"),
        (3, "b:70000", "address must be host:port"),
        (0, "b:1", "id must be set"),
    ):
        with pytest.raises(RegattaError, match=reason):
            member_changes.add(members, node, address)


def test_last_voter_cannot_be_removed() -> None:
    members = member_changes.add(Members(members=[Member(id=1)]), 2, "b:1", learns=True)
    with pytest.raises(FailedPrecondition, match="cannot remove node 1: it is the only voter"):
        member_changes.remove(members, 1)


def test_cancelled_replacement_keeps_old_node() -> None:
    members = Members(members=[Member(id=node, address=f"h:{node}") for node in (1, 2, 3)])
    replace_command = member_changes.replace(members, 2, 4, "h:4")
    assert desired_members(replace_command).voters == {1, 3, 4}
    assert desired_members(member_changes.remove(replace_command, 4)).voters == {1, 2, 3}


@pytest.mark.parametrize(
    "present",
    [
        ConfState(voters=(1, 2), learners=(3, 4)),
        ConfState(voters=(1, 2, 4), learners=(3,)),
        ConfState(voters=(1, 4), learners=(2, 3)),
    ],
)
def test_nodes_keep_their_votes_while_tables_need_them(present: ConfState) -> None:
    members = Members(members=[Member(id=1), Member(id=2), Member(id=3, role=Member.LEARNER)])
    members = member_changes.remove(member_changes.replace(members, 2, 4, "h:4"), 3)
    assert desired_members(members).keeping({2, 3}, present).is_met(present)


@pytest.mark.parametrize("voters", [{1}, {1, 2}, {1, 2, 3}])
def test_all_voters_can_be_replaced_at_once(voters: set[int]) -> None:
    members, group = Members(members=[Member(id=node) for node in voters]), Group(voters)
    for node in voters:
        members = asked(members, "replace", node, node + 3)
    bring_on(group, members, set(NODES))
    assert set(group.members.voters) == {node + 3 for node in voters}


def test_replacement_is_unfinished_while_the_old_voters_are_needed() -> None:
    desired = DesiredMembers(frozenset({1, 2, 4}), replacements={3: 4})
    joint = ConfState((1, 2, 4), (1, 2, 3), (), (), True)
    assert [node for node in NODES if not desired.is_met_for(node, joint)] == [3, 4]
    assert all(desired.is_met_for(node, ConfState((1, 2, 4), (), (), (), False)) for node in NODES)
