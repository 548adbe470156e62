"""Reports the state of a node to operators: its tables, its lag, and storage failures."""

from collections import Counter
from typing import NamedTuple

from regatta.base import limits
from regatta.base.printable import table_name
from regatta.cluster.members import backup_record, members_record, role_record
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.replica import Replica
from regatta.pb.members_pb2 import Members
from regatta.storage import META_GROUP, BatchWriter, ReadSnapshot
from regatta.storage.opening import Stores
from regatta.tables.engine.local_tables import Tables
from regatta.tables.engine.peer_messages import Peers

lagging_named_max = 3  # maximum number of tables that /readyz names


class TableFigures(NamedTuple):
    """The state of a table on this node."""

    name: bytes
    log_bytes: int  # an estimate
    data_bytes: int
    key_count: int
    logical_bytes: int
    stored_bytes: int
    leader: int  # 0 if none is known
    term: int
    committed: int
    applied: int
    failure: str


class QuotaRejection(NamedTuple):
    """A write that a quota has rejected, and its table at that time."""

    group: int  # 0 for none
    log_index: int
    key_count: int
    byte_count: int
    quotas: tuple[int, int]


class EngineStatus:
    """Reads the state of the engine, from any thread."""

    def __init__(self, stores: Stores, driver: Driver, tables: Tables, peers: Peers) -> None:
        """Keep references to the engine's components, which are only read."""
        self._stores, self._driver, self._tables, self._peers = stores, driver, tables, peers

    @property
    def writers(self) -> dict[str, BatchWriter]:
        """The storage threads, by the name of their environment (log or data)."""
        return self._driver.storage.writers

    @property
    def failure(self) -> str:
        """Why storage has failed permanently; empty if it has not."""
        return self._driver.storage.failure

    @property
    def stall_reason(self) -> str:
        """Why writes are waiting for the disk; empty if they are not."""
        return self._driver.stall_reason

    @property
    def last_backup_ms(self) -> int:
        """The Unix time of the cluster's last complete backup, or 0."""
        with ReadSnapshot(self._stores.data) as snapshot:
            return backup_record.read(snapshot.last_backup())

    @property
    def lost_revisions(self) -> Members.LostRevisions:
        """The revisions that recoveries may have lost, as far as they concern this generation."""
        with ReadSnapshot(self._stores.data) as snapshot:
            lost = members_record.read(snapshot.members()).members.lost_revisions
            role = role_record.read(snapshot.cluster_role())
        return role_record.lost_revisions(role, self._tables.cluster_id, lost)

    @property
    def has_silent_nodes(self) -> bool:
        """Whether some other node of the cluster is unreachable."""
        return not all(map(self._driver.is_reachable, self._driver.other_nodes))

    @property
    def is_disk_full(self) -> bool:
        """Whether writes that add data are refused for lack of disk space."""
        return self._driver.admission.is_short or self._driver.admission.is_full

    @property
    def pending(self) -> tuple[int, int]:
        """The number and total size of the writes that are waiting for a response."""
        backlog = self._driver.backlog
        return backlog.count, backlog.bytes

    @property
    def chunks(self) -> tuple[int, int, int]:
        """The numbers of snapshot chunks sent, requested but not sent, and received."""
        sender, fetcher = self._peers.sender, self._peers.fetcher
        return sender.sent_count, sender.failed_count, fetcher.received_count if fetcher else 0

    @property
    def age_s(self) -> float:
        """How stale this node's data may be, for the table that lags the most."""
        return self._driver.age_s

    @property
    def as_of_s(self) -> float:
        """A time, on the monotonic clock, up to which this node has all acknowledged writes."""
        return self._driver.as_of_s

    @property
    def lag(self) -> str:
        """Why clients should use another node, such as lagging tables; empty if they need not."""
        reconciler, leaders = self._peers.reconciler, self._driver.leaders
        if reconciler is not None and reconciler.is_leaving:
            return f"node {reconciler.own.id} is leaving the cluster"
        if reconciler is not None and reconciler.write_problem:
            return f"this node cannot accept writes, but others can: {reconciler.write_problem}"
        if not leaders.get(META_GROUP)[1]:
            return "the catalogue has no known leader: check that most nodes are up and connected"
        replicas = self._tables.intact.copy()
        if leaderless := [
            name for name, replica in replicas.items() if not leaders.get(replica.id)[1]
        ]:
            return f"no leader for {some_of(leaderless)}"
        lag_max = limits.ready_lag_entries_max
        late = [
            name
            for name, other in replicas.items()
            if other.core.committed > other.applied + lag_max
        ]
        if late:
            return f"lagging behind other nodes: {some_of(late)}"
        transfer_count = self._peers.fetcher.count if self._peers.fetcher is not None else 0
        return f"tables being copied from other nodes: {transfer_count}" if transfer_count else ""

    def write_problem(self, table: bytes) -> str:
        """Return why other nodes may be able to write to a table while this one is not, or ""."""
        reconciler = self._peers.reconciler
        if reconciler is None or self._peers.is_alone:
            return ""
        replica = self._tables.intact.get(table)
        _, leader = self._driver.leaders.get(replica.id if replica else META_GROUP)
        if leader != reconciler.own.id and not self._driver.conditions.is_reachable(leader):
            return "this node cannot reach a leader of the table"
        return reconciler.write_problem

    def last_quota_rejection(self, group: int) -> QuotaRejection:
        """Return the last rejection in a group, since it became the only one that is asked for."""
        machine = self._driver.storage.machine
        machine.quota_group = group
        return QuotaRejection(*machine.last_quota_rejection())

    def replica(self, group: int) -> Replica | None:
        """Return this node's replica of a group, None if it has none."""
        return self._driver.handler.by_group.get(group)

    def names_of(self, replicas: list[Replica]) -> list[str]:
        """Return the names of the tables of *replicas*, for messages."""
        names = [self._tables.name_of(replica.id) for replica in replicas]
        return [table_name(name) if name else "(the catalogue)" for name in names]

    def leader_counts(self) -> Counter[int]:
        """Return how many tables each node leads, as known to this one."""
        replicas = [*self._tables.intact.values(), *self._tables.damaged.values()]
        return Counter(replica.core.leader for replica in replicas)

    def transferred_bytes(self, node: int) -> tuple[int, int]:
        """Return the copied bytes and the total bytes of the tables that a node is copying."""
        return self._driver.transferred_bytes(node)

    def followers(self, table: bytes) -> dict[int, int]:
        """Return how many entries of a table the other nodes lack, if this one leads it."""
        replica = self._tables.intact.get(table)
        if replica is None or not replica.core.leads:
            return {}
        last, progress = replica.core.last_index, replica.core.status().progress
        return {node: last - peer.match for node, peer in progress.items() if node != replica.node}

    def tables(self) -> list[TableFigures]:
        """Return the state of every table on this node."""
        log_state = self._stores.log.state()
        used_bytes = (log_state.page_count - log_state.free_page_count) * log_state.page_bytes
        entry_bytes = used_bytes / max(log_state.entry_count, 1)
        with ReadSnapshot(self._stores.data) as snapshot:
            sizes = {
                group.group: (
                    group.byte_count,
                    group.key_count,
                    group.logical_bytes,
                    group.stored_bytes,
                )
                for group in snapshot.groups()
            }
        damaged, differences = self._tables.damaged.copy(), self._peers.comparer.differences
        return [
            TableFigures(
                name,
                int((replica.core.last_index - replica.log.compacted_index) * entry_bytes),
                *sizes.get(replica.id, (0, 0, 0, 0)),
                *(replica.core.leader, replica.core.term, replica.core.committed, replica.applied),
                replica.failure
                or ("a part of its data is damaged" if name in damaged else "")
                or differences.get(replica.id, ""),
            )
            for name, replica in [*self._tables.intact.items(), *damaged.items()]
        ]


def some_of(names: list[bytes]) -> str:
    """Return a phrase with the number of tables and the names of a few."""
    shown = ", ".join(table_name(name) for name in sorted(names)[:lagging_named_max])
    return f"{len(names)} tables, such as {shown}" if len(names) > 1 else f"table {shown}"
