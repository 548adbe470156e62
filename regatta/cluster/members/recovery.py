"""Turns the last surviving node of a cluster into a new single-node cluster, keeping its data.

Revisions are raised above those of any writes that the node missed. All changes become durable in
one checkpoint, so a crash before that checkpoint undoes them.
"""

import secrets
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain

from regatta.base.errors import Code, StartError
from regatta.cluster.members import role_record
from regatta.cluster.members.members_record import encode, find, read
from regatta.pb.members_pb2 import SHORT_REVISIONS, TABLE_META, Member, Members
from regatta.raft import (
    ChangeKind,
    ConfState,
    DamagedLog,
    Entry,
    StableLog,
    decode_conf_change,
    decode_conf_state,
    encode_conf_state,
)
from regatta.storage import META_GROUP, GroupState, RaftLog, ReadSnapshot, StateMachine, TableState
from regatta.storage._catalogue import replace_members
from regatta.storage._recovery import raise_revisions
from regatta.storage._snapshot_transfer import stored_transfers
from regatta.storage.opening import Stores
from regatta.storage.revision_floors import is_short, recovered_floor

chunk_bytes = 8 << 20  # bytes of entries applied per batch
index_end = (1 << 64) - 1  # greater than any index

FloorOf = Callable[[int], int]  # returns the revision at which a table with a revision continues


@dataclass(frozen=True)
class LocalTable:
    """This node's state of a table or of the catalogue."""

    name: bytes  # empty for the catalogue
    last: int  # index of the last entry
    unconfirmed: int  # number of trailing entries that may be uncommitted
    is_missing: bool  # this node has not received a snapshot of it yet


@dataclass(frozen=True)
class NodeData:
    """A node's tables and the members of its old cluster."""

    voters: tuple[int, ...]
    members: Members  # from the membership record; may be empty
    tables: list[LocalTable]


# Inspection.


def inspect_node(stores: Stores) -> NodeData:
    """Return a summary of a node's data. Reopen its directories before `force_new_cluster`."""
    log = RaftLog(stores.log, -1)
    states = log.states()
    with ReadSnapshot(stores.data) as snapshot:
        tables = [table for table in snapshot.groups() if table.group == META_GROUP]
        members = read(snapshot.members()).members
    # The catalogue's log may create more tables. There is no checkpoint, so the next start undoes
    # this.
    apply_group_logs(stores, is_catalogue=True)
    with ReadSnapshot(stores.data) as snapshot:
        tables += [table for table in snapshot.groups(hidden=True) if table.group != META_GROUP]
        latest = read(snapshot.members()).members
    members.members.extend(
        [member for member in latest.members if find(members, member.id) is None]
    )
    kept = [local_table(table, states.get(table.group, GroupState(0)), log) for table in tables]
    return NodeData(needed_voters(tables, log), members, sorted(kept, key=lambda table: table.name))


def needed_voters(tables: list[TableState], log: RaftLog) -> tuple[int, ...]:
    """Return the catalogue's voters. If it has only one, add those that any group may wait for."""
    states = {table.group: decode_conf_state(table.membership) for table in tables}
    voters = states.get(META_GROUP, ConfState()).voters
    if len(voters) != 1:
        return voters
    found = {node for state in states.values() for node in (*state.voters, *state.voters_outgoing)}
    return tuple(sorted(found.union(*(added_voters(table, log) for table in tables))))


def added_voters(table: TableState, log: RaftLog) -> set[int]:
    """Return the nodes that become voters in the entries after a group's checkpoint."""
    found = set()
    for entry in chain.from_iterable(unapplied_entries(table, log)):
        if entry.kind:
            with suppress(ValueError):  # a running node ignores it, too
                changes = decode_conf_change(entry.kind, entry.data).changes
                found |= {node for kind, node in changes if kind == ChangeKind.ADD_NODE}
    return found


def unapplied_entries(table: TableState, log: RaftLog) -> Iterator[list[Entry]]:
    """Yield a group's entries after its applied index, in batches."""
    index = table.applied_index + 1
    while entries := log.read(table.group, index, index_end, chunk_bytes):
        yield entries
        index += len(entries)


def local_table(table: TableState, state: GroupState, log: RaftLog) -> LocalTable:
    """Return the state of one table."""
    last = max(log.last_index(table.group), state.compacted_index, table.applied_index)
    unconfirmed = last - max(state.commit, table.applied_index)
    is_known = bool(decode_conf_state(table.membership).voters)
    return LocalTable(table.name, last, unconfirmed, not (is_known and last))


# Recovery.


def force_new_cluster(stores: Stores, node: int) -> list[bytes]:
    """Make *node* the only member of all groups, and apply every entry in its log.

    Return the names of tables that lost writes because of damaged pages. Raises StartError on
    failure, in which case nothing has changed.
    """
    damaged = apply_logs(stores)
    with ReadSnapshot(stores.data) as snapshot:
        (catalogue,) = (table for table in snapshot.groups() if table.group == META_GROUP)
        before = read(snapshot.members()).members
        # An older member may have restored a table, or any table may have been created again.
        may_be_long = not (before.features & SHORT_REVISIONS and is_short(snapshot.counters()[1]))
        floor_of = partial(recovered_floor, may_be_long=may_be_long)
        lost = lost_revisions(snapshot, catalogue.incarnation, before.lost_revisions, floor_of)
    others = {*before.removed, *(member.id for member in before.members)}
    others.update(decode_conf_state(catalogue.membership).voters)
    own = Member(id=node, directory_id=stores.node_id)
    own.MergeFrom(find(before, node) or own)
    own.role, own.replaces = Member.VOTER, 0
    features = before.features | TABLE_META  # nodes without it would ignore the raised revisions
    removed = sorted(others - {node})
    members = Members(members=[own], removed=removed, features=features, lost_revisions=lost)
    skip_lost_revisions(stores, lost.end if lost else 0, floor_of)
    replace_members(
        stores.data,
        encode_conf_state(ConfState(voters=(node,))),
        encode(catalogue.applied_index, members),
        secrets.token_bytes(16),
    )
    try:
        stores.data.checkpoint()
    except OSError as error:
        raise StartError(f"cannot write to {stores.data.path}: {error.strerror}") from None
    return damaged


def lost_revisions(
    snapshot: ReadSnapshot, cluster: bytes, recovered: Members.LostRevisions, floor_of: FloorOf
) -> Members.LostRevisions | None:
    """Return the revisions of any tables that this node lacks, or that earlier recoveries lost.

    Those tables began above the revision floor that this node knows, and stayed below the new one.
    """
    # A cluster gets its ID when a follower first connects. Followed tables keep their revisions.
    tables = [group for group in snapshot.groups(hidden=True) if group.name]
    if not any(cluster) or any(table.meta.upstream for table in tables):
        return None
    lost = role_record.lost_revisions(role_record.read(snapshot.cluster_role()), cluster, recovered)
    _, floor = snapshot.counters()
    if not all(map(is_just_recovered, tables)):
        lost.earlier_end = lost.end
    lost.start, lost.end = lost.start or floor + 1, floor_of(floor)
    return lost


def is_just_recovered(table: TableState) -> bool:
    """Return whether a table is unchanged since a recovery, which may have been interrupted."""
    gap = table.meta.promotion
    return gap is not None and gap.is_recovery and gap.floor == table.local_revision


def skip_lost_revisions(stores: Stores, lost_end: int, floor_of: FloorOf) -> None:
    """Raise the revisions of all locally writable tables, and of tables created later.

    None stays below *lost_end*, where follower clusters would take it for a lost table.
    """
    with ReadSnapshot(stores.data) as snapshot:
        tables = [
            group
            for group in snapshot.groups(hidden=True)
            if group.name and group.meta.upstream is None
        ]
        _, deleted_revision = snapshot.counters()
    raised = []
    for table in tables:
        shared, gap = table.local_revision, table.meta.promotion
        if gap is not None and is_just_recovered(table):
            shared = gap.revision
        shared = max(shared, 1)  # of a missing table; 0 would hide the gap from follower clusters
        raised.append((table.group, shared, max(floor_of(table.local_revision), lost_end)))
    raise_revisions(stores.data, raised, max(floor_of(deleted_revision), lost_end))


def apply_logs(stores: Stores) -> list[bytes]:
    """Apply all logs; return the names of tables in which damaged pages prevented writes."""
    damaged = apply_group_logs(stores, is_catalogue=True)  # may create more tables
    damaged += apply_group_logs(stores, is_catalogue=False)
    machine = StateMachine(stores.data, -1)
    machine.close()
    for transfer in stored_transfers(stores.data):
        machine.end_transfer(transfer.group)
    run_machine(machine)
    return damaged


def apply_group_logs(stores: Stores, *, is_catalogue: bool) -> list[bytes]:
    """Apply the catalogue's log or all table logs. Return the names of damaged tables."""
    log, machine = RaftLog(stores.log, -1), StateMachine(stores.data, -1)
    machine.close()  # makes `run` return once everything is applied
    states = log.states()
    damaged = []
    with ReadSnapshot(stores.data) as snapshot:
        tables = snapshot.groups(hidden=True)
    for table in tables:
        if (table.group == META_GROUP) == is_catalogue and table.group in states:
            check_log(table, log, states[table.group])
            if not apply_log(table, log, machine):
                damaged.append(table.name)
    return damaged


def check_log(table: TableState, log: RaftLog, state: GroupState) -> None:
    """Raise StartError if a log does not continue from its table's applied index."""
    if not decode_conf_state(table.membership).voters:
        state = state._replace(commit=table.applied_index)  # this node never got a snapshot
    try:
        backing = log.group(table.group, state)
        StableLog(backing, ConfState(), table.applied_index, table.applied_term)
    except DamagedLog as error:
        raise StartError(
            f"the log of group {table.group} {error}",
            "Run `regatta check` to find other damage. Recover from another node if you have one.",
        ) from None


def apply_log(table: TableState, log: RaftLog, machine: StateMachine) -> bool:
    """Apply a log; return False if a damaged page prevented a write.

    Membership changes are skipped: they belong to the old cluster.
    """
    is_whole = True
    for entries in unapplied_entries(table, log):
        machine.apply(table.group, entries)
        run_machine(machine)
        is_whole &= all(code != Code.DATA_LOSS for code, _, _ in machine.take_results())
    return is_whole


def run_machine(machine: StateMachine) -> None:
    """Run a closed state machine until its queue is empty. Raises StartError if it fails."""
    machine.run()
    if machine.failure:
        raise StartError(machine.failure, "Free disk space and run the command again.")
