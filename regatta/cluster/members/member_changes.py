"""Changes of the members: each function returns the changed members, or raises why not."""

from collections.abc import Callable

from regatta.base.errors import FailedPrecondition, InvalidArgument, NotFound
from regatta.base.printable import listed
from regatta.cluster.members.members_record import find
from regatta.pb.members_pb2 import Member, Members

address_bytes_max = 255
members_max = 40  # as many as fit into a table's record


def add(members: Members, node: int, address: str, *, learns: bool = False) -> Members:
    """Add a node, which votes as soon as it has all tables; one that only *learns* never does."""
    check_new(members, node, address)
    changed = copy_of(members)
    role = Member.LEARNER if learns else Member.VOTER
    changed.members.append(Member(id=node, address=address, role=role))
    changed.members.sort(key=lambda member: member.id)
    return changed


def replace(members: Members, old: int, new: int, address: str) -> Members:
    """Add a node that replaces another one as soon as it has all tables.

    Both may have the same address. The call may be repeated, as after a lost response.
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
        raise FailedPrecondition(f"node {old} leaves already")
    learns = leaving.role == Member.LEARNER
    leaving.role = Member.LEAVING
    changed = add(changed, new, address, learns=learns)
    get_member(changed, new).replaces = old
    return changed


def remove(members: Members, node: int) -> Members:
    """Remove a node. If it was to replace another one, that one stays."""
    changed = copy_of(members)
    leaving = get_member(changed, node)
    if leaving.role == Member.LEAVING:
        return changed
    stays = find(changed, leaving.replaces) if leaving.replaces else None
    if stays is not None:
        stays.role, leaving.replaces = leaving.role, 0
    leaving.role = Member.LEAVING
    if not voters_of(changed):
        raise FailedPrecondition(f"node {node} is the only one that votes")
    return changed


def promote(members: Members, node: int) -> Members:
    """Make a learner a voter, or keep a voter that was about to leave."""
    changed = copy_of(members)
    promoted = get_member(changed, node)
    if promoted.role == Member.LEAVING and (other := member_at(members, promoted.address)):
        raise FailedPrecondition(
            f"node {other.id} has the address of node {node} by now: remove that one first"
        )
    promoted.role = Member.VOTER
    for other in changed.members:
        if other.replaces == node:
            other.replaces = 0
    return changed


def drain(members: Members, node: int, *, undo: bool = False) -> Members:
    """Keep a node from leading tables, or *undo* that."""
    changed = copy_of(members)
    get_member(changed, node).is_drained = not undo
    if all(member.is_drained for member in changed.members if member.role == Member.VOTER):
        raise FailedPrecondition(f"without node {node}, no node is left that could lead")
    return changed


def check_new(members: Members, node: int, address: str) -> None:
    """Raise RegattaError unless a node of that id and address can be added."""
    if not node:
        raise InvalidArgument("id must be set")
    if not is_address(address):
        raise InvalidArgument(f"address must be host:port, got {address[:address_bytes_max]!r}")
    if node in members.removed:
        raise FailedPrecondition(
            f"node {node} was removed, and its id never comes back: give the new node another one"
        )
    if find(members, node) is not None:
        raise FailedPrecondition(f"node {node} is a member already")
    if member := member_at(members, address):
        raise InvalidArgument(f"address {address} is that of node {member.id}")
    if len(members.members) >= members_max:
        raise FailedPrecondition(f"there are {members_max} members, and there can't be more")


def member_at(members: Members, address: str) -> Member | None:
    """Return the member with an address. A leaving one doesn't count: another may reuse it."""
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
            f"of the nodes that would vote then, {listed(voters)}, these can't be reached: "
            f"{listed(missing)}. Start them first, or replace them"
        )


def voters_of(members: Members) -> list[int]:
    """Return the ids of the voters."""
    return [member.id for member in members.members if member.role == Member.VOTER]


def get_member(members: Members, node: int) -> Member:
    """Return a member. Raises NotFound if there is none of that id."""
    member = find(members, node)
    if member is None:
        raise NotFound(f"there is no node {node} in this cluster")
    return member


def copy_of(members: Members) -> Members:
    """Return a copy that may be changed."""
    copy = Members()
    copy.CopyFrom(members)
    return copy
