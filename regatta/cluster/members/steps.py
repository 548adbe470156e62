"""Finds the next safe step from a group's current membership to the desired one.

A new member is a learner until it has caught up. A replacement swaps both nodes at once by joint
consensus. No step leaves a group without a reachable majority.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from regatta.pb.members_pb2 import Member, Members
from regatta.raft import ChangeKind, ConfChange, ConfState


@dataclass(frozen=True)
class DesiredMembers:
    """The voters and learners that a group should have. All other nodes are removed."""

    voters: frozenset[int]
    learners: frozenset[int] = frozenset()
    # Maps each leaving node to its replacement.
    replacements: Mapping[int, int] = field(default_factory=dict)

    def is_met(self, members: ConfState) -> bool:
        """Return whether a group has these members."""
        return (
            not members.voters_outgoing
            and self.voters == set(members.voters)
            and self.learners == set(members.learners)
        )

    def is_met_for(self, node: int, members: ConfState) -> bool:
        """Return whether one node has its desired role in a group."""
        in_voters = node in members.voters and node not in members.learners_next
        # A joint configuration still needs a majority of the old voters.
        is_moving = bool(members.voters_outgoing) and (
            (node in members.voters_outgoing) != (node in members.voters)
        )
        return (
            in_voters == (node in self.voters)
            and (node in members.learners) == (node in self.learners)
            and not is_moving
        )

    def keeping(self, staying: Collection[int], members: ConfState) -> "DesiredMembers":
        """Return the desired members of a group that must keep the leaving nodes in *staying*.

        Until they can leave, neither they nor their replacements gain or lose a vote.
        """
        replacing = {new for old, new in self.replacements.items() if old in staying}
        waiting = (replacing & self.voters).union(staying)
        return DesiredMembers(
            self.voters - waiting | waiting.intersection(members.voters),
            self.learners | waiting.difference(members.voters),
            {old: new for old, new in self.replacements.items() if old not in staying},
        )


def desired_members(members: Members) -> DesiredMembers:
    """Return a group's desired members."""
    by_role: dict[int, set[int]] = {role: set() for role in Member.Role.values()}
    replacements = {}
    for member in members.members:
        by_role[member.role].add(member.id)
        if member.replaces:
            replacements[member.replaces] = member.id
    voters, learners = by_role[Member.VOTER], by_role[Member.LEARNER]
    return DesiredMembers(frozenset(voters), frozenset(learners), replacements)


@dataclass(frozen=True)
class Step:
    """The next step: a change to propose, a leadership transfer, or a reason to wait."""

    change: ConfChange | None = None
    hands_over: bool = False
    waits_for: str = ""

    @property
    def dropped(self) -> list[int]:
        """The nodes that the change removes."""
        changes = self.change.changes if self.change is not None else ()
        return [node for kind, node in changes if kind == ChangeKind.REMOVE_NODE]


def next_step(
    own: int,
    members: ConfState,
    desired: DesiredMembers,
    can_vote: Callable[[int], bool],
    is_reachable: Callable[[int], bool],
) -> Step:
    """Return the next step for node *own*, the group's leader.

    *can_vote* returns whether a learner has caught up.
    """
    if members.voters_outgoing:
        return Step(to_change())  # the leader failed before it could leave the joint configuration
    voters, learners = set(members.voters), set(members.learners)
    for node in sorted(learners - desired.voters - desired.learners):
        return Step(to_change((ChangeKind.REMOVE_NODE, node)))
    for node in sorted((desired.voters | desired.learners) - voters - learners):
        return Step(to_change((ChangeKind.ADD_LEARNER_NODE, node)))
    reason = ""
    for node in sorted(learners & desired.voters):
        if not can_vote(node):
            reason = f"node {node} to catch up" if is_reachable(node) else f"node {node}"
            continue
        leaving = {
            old for old, new in desired.replacements.items() if new == node and old in voters
        }
        if own in leaving and not any(map(is_reachable, voters & desired.voters)):
            leaving = set()  # only the replacement can take over, so it needs its vote first
        step = _change_voters(own, voters, {node}, leaving, is_reachable)
        if step.waits_for:
            reason = step.waits_for
            continue
        return step
    for node in sorted(voters - desired.voters):
        if desired.replacements.get(node) in learners:
            continue
        step = _change_voters(own, voters, set(), {node}, is_reachable)
        if step.waits_for:
            reason = step.waits_for
            continue
        return step
    return Step(waits_for=reason)


def next_step_down(
    own: int,
    members: ConfState,
    desired: DesiredMembers,
    can_vote: Callable[[int], bool],
    is_reachable: Callable[[int], bool],
) -> Step:
    """Return the next step that lets a remaining node lead instead of *own*. It removes no node."""
    if any(map(is_reachable, desired.voters.intersection(members.voters))):
        return Step(hands_over=True)
    voters = desired.voters.union(members.voters)
    grown = DesiredMembers(voters, desired.learners.union(members.learners) - voters)
    return next_step(own, members, grown, can_vote, is_reachable)


def _change_voters(
    own: int,
    voters: set[int],
    new: set[int],
    leaving: set[int],
    is_reachable: Callable[[int], bool],
) -> Step:
    after = (voters - leaving) | new
    missing = sorted(node for node in after if node != own and not is_reachable(node))
    if 2 * len(missing) >= len(after):
        return Step(waits_for=f"node {missing[0]}" if missing else "another node")
    if own in leaving:
        return Step(hands_over=True)
    added = [(ChangeKind.ADD_NODE, node) for node in sorted(new)]
    return Step(to_change(*added, *[(ChangeKind.REMOVE_NODE, node) for node in sorted(leaving)]))


def to_change(*changes: tuple[int, int]) -> ConfChange:
    """Return a membership change; an empty one leaves the joint configuration."""
    return ConfChange(changes)
