"""The storage engine: start and stop, reads and writes."""

import asyncio
import secrets
from collections.abc import Callable, Hashable
from contextlib import AbstractContextManager, suppress
from typing import Any, NamedTuple

from regatta.base import limits
from regatta.base.errors import (
    NO_FOLLOWING,
    NO_HISTORY,
    NO_TTLS,
    FailedPrecondition,
    Outcome,
    Reason,
    ResourceExhausted,
    Unavailable,
    table_not_found,
)
from regatta.base.printable import client_name
from regatta.cluster.replica._cluster_clock import ClusterClock
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica._pending import Backlog
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.format6 import downgrade
from regatta.cluster.replica.replica import Applied, Replica
from regatta.cluster.replica.retention import LogBounds
from regatta.cluster.replica.table_commands import drop_origin_condition
from regatta.pb.members_pb2 import (
    ADDED_TTLS,
    DEADLINES,
    FOLLOWING,
    HISTORY,
    HOLD_CONDITIONS,
    ORIGIN_CONDITIONS,
    STAGING_PURPOSES,
    TABLE_META,
)
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import WatchRequest
from regatta.storage import BatchReader, PageLoader, Position, ReadSnapshot
from regatta.storage._scrub import ScrubFinding
from regatta.storage.compressor import Compressor
from regatta.storage.opening import Stores
from regatta.storage.scrubber import Scrubber
from regatta.tables.engine.leftovers import sweep_leftovers
from regatta.tables.engine.local_tables import Tables, incarnation_bytes
from regatta.tables.engine.peer_messages import Peers
from regatta.tables.engine.status import EngineStatus
from regatta.tables.expiry import Expirer
from regatta.tables.history.revisions import readable_revision, wait_for_origin
from regatta.tables.history.skipped import check_not_skipped
from regatta.tables.history.timeline import Timeline
from regatta.tables.history.trimmer import HistoryBounds, HistoryTrimmer
from regatta.tables.kv._node_handler import NodeHandler
from regatta.tables.kv._permissions import Access
from regatta.tables.kv._read import ReadHandler
from regatta.tables.kv._work import command_work_us
from regatta.tables.kv._write import WriteHandler
from regatta.tables.kv.read_snapshots import Reading, Snapshots
from regatta.tables.kv.shared_hash import SharedHash
from regatta.tables.kv.table_limit import TableLimit
from regatta.tables.watch.watches import Watches
from regatta.tables.watch.watching import TableWatch


class NativeParts(NamedTuple):
    """What a native handler needs to serve reads and to propose writes."""

    reader: BatchReader
    leaders: Leaders
    backlog: Backlog
    clock: ClusterClock
    schedule: Callable[[Replica], None]  # for a replica that has new proposals
    confirm: Callable[[int, Any], None]  # for a group and its linearizable read


class Engine:
    """The storage engine of a node. Call its methods on the event loop's thread.

    `tables` has the tables by name, `peers` handles other nodes, and `status` is for operators.
    """

    def __init__(
        self,
        stores: Stores,
        node: int,
        on_failure: Callable[[str], None],
        table_limit: TableLimit | None = None,
        txn_operations_max: int = limits.txn_operations_max,
        scrub_bytes_per_second: int = limits.scrub_bytes_per_second,
        log_bounds: LogBounds | None = None,
        cluster: ClusterConfig | None = None,
        on_removed: Callable[[str], None] | None = None,
        history_bounds: HistoryBounds | None = None,
        *,
        compresses: bool = True,
    ) -> None:
        """Open the tables and apply their logs, blocking until done.

        *on_failure* is called with a one-line reason when storage has failed permanently and the
        node must stop. *table_limit* limits table creation by clients, and *log_bounds* limits log
        retention. Without a *cluster* the node runs standalone. *on_removed* is called when the
        node is removed from the cluster and must stop. Raises StartError if the log is damaged.
        """
        self.node = node
        self.txn_operations_max = txn_operations_max
        self.data = stores.data
        self._driver = Driver(stores, node, on_failure, log_bounds, cluster)
        self.history = HistoryTrimmer(
            *(stores.data, self._driver.storage.machine, self._driver.admission.disk_reserve.data),
            *(self._driver.clock.stamp_ms, history_bounds or HistoryBounds()),
        )
        self._driver.storage.machine.allow_compression(compresses)
        self._driver.storage.start()
        self.leaders = self._driver.leaders  # the leader of each group, as known to this node
        self.tables = Tables(stores, self._driver, table_limit or TableLimit(), self.encode)
        self.peers = Peers(
            *(self._driver, stores.data, self.tables, node),
            *(self.encode, on_failure, on_removed or on_failure),
        )
        self.tables.can_hide = lambda: self.peers.all_have(STAGING_PURPOSES)
        self._sweeping: asyncio.Task[None] | None = None
        self.status = EngineStatus(stores, self._driver, self.tables, self.peers)
        self.snapshots = Snapshots(stores.data)
        self.compressor = Compressor(
            *(stores.data, self._driver.storage.machine),
            lambda: self.snapshots.figures.kept_bytes,
            is_enabled=compresses,
        )
        self.loader = PageLoader(stores.data)
        self._hash = SharedHash(self.snapshots)
        self.watches = Watches(stores.data, self.leaders, self._driver.wait_until_latest)
        self.expirer = Expirer(self._driver, stores.data, node, self._is_followed)
        self._emptying = asyncio.Lock()
        self._damage_count = 0  # of the damaged ranges that `_on_applied` has seen
        self.scrubber = Scrubber(stores.data, scrub_bytes_per_second, self._on_damage_found)
        self.peers.check(cluster or ClusterConfig((node,)))

    def _on_damage_found(self, finding: ScrubFinding) -> None:
        if not finding.in_history:
            self.tables.on_damage_found(finding)
        self.history.on_damage_found(finding)

    def _is_followed(self, group: int) -> bool:
        return self.tables.is_followed(self.tables.name_of(group))

    def attach(self, loop: asyncio.AbstractEventLoop) -> None:
        """Accept writes on *loop*, and start the scrubber."""
        self.loader.start(loop)
        self.tables.attach(loop)
        self._driver.attach(loop)
        self._driver.on_applied = self._on_applied
        self.expirer.start(loop)
        self.tables.on_undo_points = self.history.load_points
        self.history.start(loop, list(self.tables.groups()), self.tables.refresh)
        self._sweeping = loop.create_task(sweep_leftovers(self.tables, self.snapshot))
        self.compressor.start(loop)
        self.scrubber.start()

    def _on_applied(self) -> None:
        self.expirer.look_soon()
        self.history.look_soon()
        self.compressor.look_soon()
        if (damage_count := len(self.data.damage)) != self._damage_count:  # an entry has met damage
            with suppress(ResourceExhausted):  # all reader slots may be in use for a moment
                self.tables.find_damaged()
                self._damage_count = damage_count

    async def hand_over(self) -> None:
        """Transfer the leadership of all groups to other nodes, before this one stops."""
        await self._driver.hand_over()

    async def close(self) -> bool:
        """Finish in-flight writes and stop the storage threads; return False if one is stuck."""
        if self._sweeping is not None:
            self._sweeping.cancel()
        await self.expirer.close()
        await self.history.close()
        await self.compressor.close()
        await self.peers.close()
        await asyncio.to_thread(self.scrubber.close)
        await self.snapshots.close()
        await self.loader.stop()
        is_closed = await self._driver.close()
        self.tables.close()
        return is_closed

    # Reading.

    async def catch_up(self, table: bytes, age_s: float = 0.0) -> None:
        """Wait until this node has all writes to *table* that any node acknowledged *age_s* ago."""
        if table not in self.tables.intact:  # another node may have created or revealed it
            await self.tables.look_up(table)
        if table in self.tables.intact:
            await self._driver.wait_until_latest(self.tables.intact[table], age_s)

    async def wait_for_revision(
        self, table: bytes, revision: int, deadline_s: float | None = None
    ) -> None:
        """Wait until this node has applied *revision* of *table*.

        Raises Unavailable after `revision_wait_s_max`, or shortly before the caller's *deadline_s*,
        which is on the event loop's clock.
        """
        if table not in self.tables.intact:
            await self.catch_up(table)  # this node's catalogue may lag
        replica = self.tables.intact.get(table)
        is_followed = table in self.tables.followed
        if replica is None or (replica.done >= revision and not is_followed):
            return
        try:
            async with asyncio.timeout(patience_s(deadline_s)):
                await wait_for_origin(self.data, replica, table, revision)
        except TimeoutError:
            found = await wait_for_origin(self.data, replica, table, 0)
            raise Unavailable(
                f"this node has revision {found} of the table, but {revision} was requested",
                reason=Reason.REVISION_MISSING,
            ) from None

    def snapshot(self) -> ReadSnapshot:
        """Return a read snapshot of the data, with every write acknowledged so far.

        Finish with it before awaiting anything. It may wait for the disk: read clients' keys with
        `loader.read`, or with `reading` if they are many.
        """
        return ReadSnapshot(self.data)

    def reading(self, client: Hashable) -> Reading:
        """Return a context manager for a long read, which counts towards the quota of *client*."""
        return self.snapshots.reading(client)

    def revision_of(self, table: bytes) -> tuple[int, bytes]:
        """Return a table's local revision and incarnation; 0 without a complete replica."""
        replica = self.tables.intact.get(table)
        with self.snapshot() as snapshot:
            state = snapshot.find(table) if replica else None
        if replica is None or state is None or state.group != replica.id:
            return 0, b""
        return readable_revision(state), state.incarnation

    def check_not_skipped(self, table: bytes, revision: int) -> None:
        """Raise OutOfRange if a promotion or a recovery may have skipped a revision above 0."""
        if not revision:
            return
        with self.snapshot() as snapshot:
            timeline = Timeline(snapshot, table)
            replica = self.status.replica(timeline.group) if timeline.table else None
            check_not_skipped(timeline, replica, revision)

    async def watch(self, request: WatchRequest) -> TableWatch:
        """Return a watch on the local replica for a validated *request*. Raises NotFound."""
        replica = self.tables.intact.get(request.table)
        if replica is None:
            raise table_not_found()
        if not replica.done:  # no watch could resume at revision 0, which means "from now on"
            await self._driver.wait_until_latest(replica)
        if request.prev_kv or request.every_key:
            self._check_history_is_on(request)
        return TableWatch(replica, self.data, self._driver.storage.log, request)

    def _check_history_is_on(self, request: WatchRequest) -> None:
        with self.snapshot() as snapshot:
            table = snapshot.find(request.table)
        if table is not None and self.history.is_off(table):
            raise FailedPrecondition(
                f"{'prev_kv' if request.prev_kv else 'every_key'}: the table's history is off: "
                "set a retention with `regatta tables set-retention`",
                reason=Reason.HISTORY_OFF,
            )

    def require_history(self) -> None:
        """Raise FailedPrecondition unless all members keep a history."""
        self.peers.require(HISTORY, NO_HISTORY)

    def positions(self, table: bytes) -> list[Position]:
        """Return a table's Kafka positions, or none if the table does not exist. Thread-safe.

        Raises DataLoss if a record is damaged.
        """
        with self.snapshot() as snapshot:
            state = snapshot.find(table)
            return snapshot.positions(state.group) if state else []

    async def hash(self, table: bytes = b"") -> int:
        """Return the hash of everything acknowledged so far, or of one *table*; see HashScan."""
        return await (self._hash.of(table) if table else self._hash.get())

    def read_handler(self, access: Access | None = None) -> ReadHandler:
        """Return a native read handler that enforces *access*, for use by a single thread."""
        reader, confirm = BatchReader(self.data, self.loader), self._driver.read_soon
        return ReadHandler(
            reader, self.node, self.leaders, None, confirm, access, self.txn_operations_max
        )

    # Writing.

    def handler(
        self, read_only: frozenset[bytes] = frozenset(), access: Access | None = None
    ) -> NodeHandler:
        """Return the native request handler for all sessions on the event loop's thread.

        *read_only* names the tables that only Kafka may write to. *access* holds the permissions of
        clients; if it is None, every client may do everything.
        """
        return NodeHandler(
            self.read_handler(access),
            WriteHandler(
                self._driver.backlog,
                self.tables.intact,
                read_only,
                self._driver.schedule_with_deadlines,
                self.node,
                self.leaders,
                self.tables.refuse_new,
                self.txn_operations_max,
                access,
                self._driver.clock,
                self._driver.renewals.hold,
                self.tables.followed,
                lambda: self.peers.all_have(ADDED_TTLS),
            ),
        )

    def native_parts(self) -> NativeParts:
        """Return the parts for another native handler on the event loop's thread."""
        driver = self._driver
        return NativeParts(
            *(BatchReader(self.data, self.loader), self.leaders, driver.backlog, driver.clock),
            *(driver.schedule_with_deadlines, driver.read_soon),
        )

    def time_ms(self) -> int:
        """Return the cluster time, which determines when keys expire.

        Raises FailedPrecondition if a member does not support TTLs, and Unavailable if this node
        does not know the time yet.
        """
        clock = self._driver.clock
        if not clock.is_open:
            self.peers.require(DEADLINES, NO_TTLS)
            if not clock.is_set:
                raise Unavailable(
                    "this node does not know the cluster time yet",
                    reason=Reason.NODE_STARTING,
                    outcome=Outcome.NOT_APPLIED,
                )
            clock.is_open = True
        return clock.time_ms

    async def cluster_id(self) -> bytes:
        """Return the random id that identifies this cluster to others, creating it on first use.

        Raises FailedPrecondition if a member does not support follower clusters, and write errors.
        """
        if not self.tables.cluster_id:
            self.peers.require(FOLLOWING, NO_FOLLOWING)
            await self.tables.make_cluster_id()
        return self.tables.cluster_id

    @property
    def has_table_meta(self) -> bool:
        """Whether all members support the commands that change a table's metadata."""
        return self.peers.all_have(TABLE_META)

    def encode(self, command: Command) -> bytes:
        """Serialize a command so that all members can apply it, or raise FailedPrecondition."""
        if command.type == Command.SET_QUOTA:
            command.meta.has_logical_quota = self.peers.all_have(STAGING_PURPOSES)
        if command.meta.role and not self.peers.all_have(ORIGIN_CONDITIONS):
            drop_origin_condition(command)
        if command.unless_held and not self.peers.all_have(HOLD_CONDITIONS):
            command.unless_held = False
        return (command if self.has_table_meta else downgrade(command)).SerializeToString()

    def change(self, group: Replica, command: Command) -> asyncio.Future[Applied]:
        """Propose a command that adds no data. Raises the errors of `encode` and `propose`."""
        return self.propose(group, self.encode(command), adds_data=False)

    def propose(
        self,
        group: Replica,
        command: bytes,
        *,
        adds_data: bool,
        author: bytes = b"",
        work_us: int | None = None,
    ) -> asyncio.Future[Applied]:
        """Propose an encoded Command, and return a future for the result of applying it.

        Raises Unavailable if too many writes are pending, and ResourceExhausted if the disk is
        nearly full (a little earlier if the command *adds_data*). In both cases nothing is
        proposed. *work_us* is the result of `command_work_us`, if the caller has it.
        """
        work_us = command_work_us(command) if work_us is None else work_us
        applied = self._driver.propose(group, command, work_us, adds_data=adds_data, author=author)
        if self.tables.damaged:
            applied.add_done_callback(lambda _: self.tables.recheck(group))
        return applied

    def rewritable_bytes(self) -> int:
        """Return the disk space for rewriting records, including half of the remaining reserve."""
        admission = self._driver.admission
        spare_bytes = admission.data_spare_bytes()
        reserve_bytes = admission.disk_reserve.data.lent_bytes + min(spare_bytes, 0)
        return max(spare_bytes, 0) + max(reserve_bytes, 0) // 2

    def setting_aside(self, next_bytes: int, total_bytes: int) -> AbstractContextManager[None]:
        """Keep disk space for entries that copy records; see `WriteAdmission.setting_aside`."""
        return self._driver.admission.setting_aside(next_bytes, total_bytes)

    async def propose_batch(
        self, table: bytes, command: bytes, *, has_expiries: bool = False
    ) -> asyncio.Future[Applied]:
        """Propose an encoded Command with Kafka records, ordered after all earlier proposals.

        Creates the table if it does not exist. Returns a future for the result of applying the
        command, and raises the errors of `propose`. The future raises Aborted if a source is not at
        the stored position; the records of that source are not applied.
        """
        if has_expiries:
            self.time_ms()  # raises unless all nodes support TTLs
        group = await self.tables.for_write(table, is_topic=True)
        return self.propose(group, command, adds_data=True, author=b"kafka:" + table)

    async def empty_table(self, name: bytes, client: str = "", author: bytes = b"") -> None:
        """Delete all keys of a table and give it a new incarnation. *client* is logged."""
        group = await self.tables.for_write(name, adds_data=False, empties=True, client=client)
        await self.propose(group, reset_command(), adds_data=False, author=author)

    async def empty_all_tables(self, client: str = "", author: bytes = b"") -> None:
        """Delete all keys of all tables except followed ones. *client* is logged."""
        await self.tables.look_up_all()  # a node that lags may not know all tables
        encoded = reset_command()
        tables = self.tables.intact | self.tables.damaged
        if any(map(self.tables.is_changing_role, tables)):
            raise Unavailable(
                "a switchover or a promotion is under way, and no table was reset: retry at the "
                "leader cluster",
                reason=Reason.ROLE_CHANGED,
                outcome=Outcome.NOT_APPLIED,
            )
        groups = [group for name, group in tables.items() if not self.tables.is_followed(name)]
        self.tables.emptied_log.info(
            "%s requested a reset, tables to empty: %d", client_name(client), len(groups)
        )
        async with self._emptying:  # one reset at a time, since each proposes many writes
            for begin in range(0, len(groups), limits.reset_tables_together_max):
                some = groups[begin : begin + limits.reset_tables_together_max]
                await asyncio.gather(
                    *[
                        self.propose(table, encoded, adds_data=False, author=author)
                        for table in some
                    ]
                )


def reset_command() -> bytes:
    """Return the command that empties a table and gives it a new incarnation."""
    everything = KeyValue(key=b"\0", value=secrets.token_bytes(incarnation_bytes))
    return Command(type=Command.DELETE, kv=everything, range_end=b"\0").SerializeToString()


def patience_s(deadline_s: float | None) -> float:
    """Return how long a request may wait for newer data and still meet its deadline.

    *deadline_s* is on the event loop's clock.
    """
    if deadline_s is None:
        return limits.revision_wait_s_max
    left_s = 0.9 * (deadline_s - asyncio.get_running_loop().time())
    return min(limits.revision_wait_s_max, left_s)
