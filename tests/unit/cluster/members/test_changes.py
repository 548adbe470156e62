"""Valid and invalid membership changes."""

import pytest

from regatta.base.errors import FailedPrecondition, InvalidArgument, NotFound
from regatta.cluster.members import member_changes
from regatta.pb.members_pb2 import Member, Members


def three() -> Members:
    """Return three voters."""
    return Members(members=[Member(id=node, address=f"host-{node}:5012") for node in (1, 2, 3)])


def test_replacement_may_reuse_address_of_replaced_node() -> None:
    changed = member_changes.replace(three(), 2, 4, "host-2:5012")
    roles = {member.id: (member.role, member.replaces) for member in changed.members}
    assert roles[2] == (Member.LEAVING, 0)
    assert roles[4] == (Member.VOTER, 2)


def test_replace_is_idempotent() -> None:
    changed = member_changes.replace(three(), 2, 4, "host-4:5012")
    assert member_changes.replace(changed, 2, 4, "host-4:5012") == changed
    with pytest.raises(FailedPrecondition, match="node 2 is already leaving"):
        member_changes.replace(changed, 2, 5, "host-5:5012")
    done = member_changes.copy_of(changed)
    done.members.remove(member_changes.get_member(done, 2))
    done.removed.append(2)
    member_changes.get_member(done, 4).replaces = 0
    assert member_changes.replace(done, 2, 4, "host-4:5012") == done
    with pytest.raises(NotFound, match="node 2 is not a member"):
        member_changes.replace(done, 2, 5, "host-5:5012")


def test_new_node_may_reuse_address_of_leaving_node() -> None:
    changed = member_changes.add(member_changes.remove(three(), 2), 4, "host-2:5012")
    assert member_changes.voters_of(changed) == [1, 3, 4]


def test_staying_members_have_unique_addresses() -> None:
    for change in (
        lambda: member_changes.add(three(), 4, "host-2:5012"),
        lambda: member_changes.replace(three(), 1, 4, "host-2:5012"),
    ):
        with pytest.raises(InvalidArgument, match="address host-2:5012 is already used by node 2"):
            change()
    replaced = member_changes.replace(three(), 2, 4, "host-2:5012")
    with pytest.raises(FailedPrecondition, match="node 4 now has the address of node 2"):
        member_changes.promote(replaced, 2)
    back = member_changes.remove(replaced, 4)
    assert member_changes.voters_of(back) == [1, 2, 3]


def test_promote_cancels_removal() -> None:
    assert member_changes.voters_of(
        member_changes.promote(member_changes.remove(three(), 2), 2)
    ) == [1, 2, 3]


def test_all_voters_but_one_can_be_drained() -> None:
    drained = member_changes.drain(member_changes.drain(three(), 1), 2)
    with pytest.raises(FailedPrecondition, match="cannot drain node 3: no other node could lead"):
        member_changes.drain(drained, 3)
    back = member_changes.drain(drained, 1, undo=True)
    assert [member.id for member in back.members if member.is_drained] == [2]
