"""Membership changes. Each function returns the new members, or raises if the change is invalid."""

from collections.abc import Callable

from regatta.base.errors import FailedPrecondition, InvalidArgument, NotFound, Reason
from regatta.base.printable import listed
from regatta.cluster.members.members_record import find
from regatta.pb.members_pb2 import Member, Members

address_bytes_max = 255
members_max = 40  # as many as fit into a table's record


def add(members: Members, node: int, address: str, *, learns: bool = False) -> Members:
    """Add a node. It becomes a voter once it has all tables, unless *learns* keeps it a learner."""
    check_new(members, node, address)
    changed = copy_of(members)
    role = Member.LEARNER if learns else Member.VOTER
    changed.members.append(Member(id=node, address=address, role=role))
    changed.members.sort(key=lambda member: member.id)
    return changed


def replace(members: Members, old: int, new: int, address: str) -> Members:
    """Add node *new*, which replaces node *old* as soon as it has all tables.

    Both may have the same address. The call is idempotent, so it is safe to retry.
    """
    changed = copy_of(members)
    existing = find(changed, new)
    if (
        existing is not None
        and existing.address == address
        and old in (existing.replaces, *members.removed)
    ):
        return changed
    leaving = get_member(changed, old)
    if leaving.role == Member.LEAVING:
        raise FailedPrecondition(
            f"node {old} is already leaving the cluster", reason=Reason.OPERATION_IN_PROGRESS
        )
    learns = leaving.role == Member.LEARNER
    leaving.role = Member.LEAVING
    changed = add(changed, new, address, learns=learns)
    get_member(changed, new).replaces = old
    return changed


def remove(members: Members, node: int) -> Members:
    """Remove a node. If it was added as a replacement, the node it would replace stays."""
    changed = copy_of(members)
    leaving = get_member(changed, node)
    if leaving.role == Member.LEAVING:
        return changed
    stays = find(changed, leaving.replaces) if leaving.replaces else None
    if stays is not None:
        stays.role, leaving.replaces = leaving.role, 0
    leaving.role = Member.LEAVING
    if not voters_of(changed):
        raise FailedPrecondition(
            f"cannot remove node {node}: it is the only voter", reason=Reason.QUORUM_AT_RISK
        )
    return changed


def promote(members: Members, node: int) -> Members:
    """Promote a learner to voter, or cancel the removal of a leaving node."""
    changed = copy_of(members)
    promoted = get_member(changed, node)
    if promoted.role == Member.LEAVING and (other := member_at(members, promoted.address)):
        raise FailedPrecondition(
            f"node {other.id} now has the address of node {node}: remove node {other.id} first"
        )
    promoted.role = Member.VOTER
    for other in changed.members:
        if other.replaces == node:
            other.replaces = 0
    return changed


def drain(members: Members, node: int, *, undo: bool = False) -> Members:
    """Prevent a node from leading tables, or allow it again if *undo* is set."""
    changed = copy_of(members)
    get_member(changed, node).is_drained = not undo
    if all(member.is_drained for member in changed.members if member.role == Member.VOTER):
        raise FailedPrecondition(
            f"cannot drain node {node}: no other node could lead", reason=Reason.QUORUM_AT_RISK
        )
    return changed


def check_new(members: Members, node: int, address: str) -> None:
    """Raise RegattaError unless a node with this id and address can be added."""
    if not node:
        raise InvalidArgument("id must be set")
    if not is_address(address):
        raise InvalidArgument(f"address must be host:port, got {address[:address_bytes_max]!r}")
    if node in members.removed:
        raise FailedPrecondition(
            f"node {node} was removed, and ids cannot be reused: give the new node another id",
            reason=Reason.MEMBER_EXISTS,
        )
    if find(members, node) is not None:
        raise FailedPrecondition(f"node {node} is a member already", reason=Reason.MEMBER_EXISTS)
    if member := member_at(members, address):
        raise InvalidArgument(f"address {address} is already used by node {member.id}")
    if len(members.members) >= members_max:
        raise FailedPrecondition(f"the cluster already has the maximum of {members_max} members")


def member_at(members: Members, address: str) -> Member | None:
    """Return the member at *address*, ignoring leaving members, whose address may be reused."""
    staying = (member for member in members.members if member.role != Member.LEAVING)
    return next((member for member in staying if address and member.address == address), None)


def is_address(text: str) -> bool:
    """Return whether *text* is a valid host and port."""
    host, _, port = text.rpartition(":")
    try:
        host.encode("idna")
    except UnicodeError:
        return False
    is_port = port.isascii() and port.isdigit() and 0 < int(port[:6]) < 1 << 16
    return bool(host and is_port and text.isprintable() and len(text) <= address_bytes_max)


def check_quorum(members: Members, is_reachable: Callable[[int], bool]) -> None:
    """Raise FailedPrecondition unless a majority of the voters can be reached."""
    voters = voters_of(members)
    missing = [node for node in voters if not is_reachable(node)]
    if 2 * len(missing) >= len(voters):
        raise FailedPrecondition(
            f"the change would lose quorum: of voters {listed(voters)}, these are unreachable: "
            f"{listed(missing)}. Start or replace them first",
            reason=Reason.QUORUM_AT_RISK,
        )


def voters_of(members: Members) -> list[int]:
    """Return the ids of the voters."""
    return [member.id for member in members.members if member.role == Member.VOTER]


def get_member(members: Members, node: int) -> Member:
    """Return the member with id *node*. Raises NotFound if there is none."""
    member = find(members, node)
    if member is None:
        raise NotFound(
            f"node {node} is not a member of this cluster", reason=Reason.MEMBER_NOT_FOUND
        )
    return member


def copy_of(members: Members) -> Members:
    """Return a mutable copy of *members*."""
    copy = Members()
    copy.CopyFrom(members)
    return copy
