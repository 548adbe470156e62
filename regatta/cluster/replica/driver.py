# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Runs a node's replicas on the event loop, backed by the storage threads."""

import asyncio
import logging
import os
import secrets
import select
from collections.abc import Callable, Collection

from regatta.base import clock, limits
from regatta.base.errors import (
    Internal,
    Outcome,
    Reason,
    RegattaError,
    ResourceExhausted,
    StartError,
    Unavailable,
)
from regatta.base.waiting import poll_until
from regatta.base.wire._stamps import stamp
from regatta.cluster.replica._cluster_clock import ClusterClock
from regatta.cluster.replica.admission import WriteAdmission, too_large_for_journal
from regatta.cluster.replica.batch_wait import BatchWait, responses_min
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.cluster.replica.cluster_time import ClusterTime
from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.installer import Installer
from regatta.cluster.replica.opening import first_members, log_before, members_of, open_replica
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.renewals import RenewalBatcher
from regatta.cluster.replica.replica import Applied, FutureWrite, PendingRead, Replica
from regatta.cluster.replica.retention import LogBounds, fitting
from regatta.cluster.replica.ticks import NODES, Ticker, sleep as sleep_notice
from regatta.raft import Message, MessageType
from regatta.storage import GroupState, TableState
from regatta.storage._snapshot_transfer import TransferState
from regatta.storage._writer_thread import clear_wake
from regatta.storage.disk_reserve import DiskReserve
from regatta.storage.opening import Stores
from regatta.storage.threads import StorageThreads

logger = logging.getLogger("regatta.engine")

deadline_interval_s = 0.1  # between checks of the deadlines of pending writes
check_interval_s = 0.01  # between storage checks while storage is active
delay_s = 0.005  # of work that nobody waits for; see ReadyHandler.release_delayed
delay_slack_s = 0.0005  # not worth another timer
stuck = "its disk is not responding"
space_check_s = 1.0  # between disk space checks in a cluster
recovery_poll_ms = 200  # a stuck storage thread sends no wake-up
recovery_stall_s_max = 2.0  # the data thread first retries a batch without its history
APP, SNAP = int(MessageType.APP), int(MessageType.SNAP)
HEARTBEAT, HEARTBEAT_RESP = int(MessageType.HEARTBEAT), int(MessageType.HEARTBEAT_RESP)
TRANSFER_LEADER = int(MessageType.TRANSFER_LEADER)
LEADING = frozenset((HEARTBEAT, APP))  # they keep followers from electing another leader


class FutureRead(PendingRead):
    """A linearizable read whose caller waits for a future."""

    __slots__ = ("waiter",)

    def __init__(self, waiter: asyncio.Future[None]) -> None:
        self.waiter = waiter

    def begin(self) -> None:
        """Wake the caller."""
        if not self.waiter.done():
            self.waiter.set_result(None)

    def fail(self, error: RegattaError) -> None:
        """Pass the error on to the caller."""
        if not self.waiter.done():
            self.waiter.set_exception(error)

    @property
    def is_wanted(self) -> bool:
        """Whether the caller still waits."""
        return not self.waiter.done()


class Driver:
    """Runs a node's replicas over its storage threads.

    Call all methods on the event loop's thread. None of them blocks on the disk except `recover`,
    which runs before the loop exists. Work is batched and runs at the end of each loop iteration.
    """

    def __init__(
        self,
        stores: Stores,
        node: int,
        on_failure: Callable[[str], None],
        bounds: LogBounds | None = None,
        cluster: ClusterConfig | None = None,
    ) -> None:
        """*on_failure* is called once, with a one-line reason, if storage fails permanently.

        *bounds* limit log retention, and are lowered on a small disk. Without *cluster* the node is
        standalone.
        """
        self.storage = StorageThreads(stores)
        self.handler = ReadyHandler(
            secrets.randbits(64),
            self.storage.log,
            self.storage.machine,
            self.storage.checkpointer,
            self._send,
            self._note_broken,
            bounds=fitting(bounds or LogBounds(), stores.log),
            reserve=self._reserve if cluster and not cluster.is_alone else None,
            transfers=Installer(self.storage.machine),
        )
        self._on_behind: Callable[[Replica], object] | None = None
        # When each snapshot was offered, by group and node.
        self._offers: dict[tuple[int, int], float] = {}
        self.backlog = self.handler.backlog  # writes that await a response
        self.leaders = self.handler.leaders  # of each group, as known to this node
        self.leaders.bound_age(cluster.age_s_max if cluster else 0.0)
        self.clock = ClusterClock()
        self.cluster_time = ClusterTime(self.clock)
        self.on_applied: Callable[[], object] | None = None  # called after batches of entries
        self.admission = WriteAdmission(self.backlog, DiskReserve(stores.log, stores.data))
        self.renewals = RenewalBatcher(self.schedule_with_deadlines)
        self._wake = self.storage.wake
        self._log = stores.log
        self._node = node
        self._cluster = cluster or ClusterConfig((node,))
        self._send_to_peer: Callable[[int, Message], None] | None = None
        self._cork: Callable[[bool], None] | None = None
        self._ticker: Ticker | None = None  # only in a cluster
        self._noted_alive: set[int] = set()  # see Ticker.noted_alive
        self._ticked_s = 0.0
        self._ticking: asyncio.TimerHandle | None = None  # while the node has peers
        self._is_idle = False  # no group needs the next tick
        # The log thread's progress at the last check, when it last advanced, and if it is stalled.
        self._log_seen, self._log_seen_s, self._log_is_slow = 0, 0.0, False
        self._full_s = 0.0  # when writes last waited for disk space
        self._space_seen_s = -space_check_s  # time of the last check
        self._on_failure = on_failure
        self._crash_report = stores.crash_report
        self._loop: asyncio.AbstractEventLoop | None = None
        self._start_error: Exception | None = None  # first replica failure during startup
        self._recovering: list[Replica] = []  # during startup; the catalogue's log may add more
        self._is_due = False  # a pass over the replicas is scheduled for this iteration
        self._batch_wait: BatchWait | None = None  # while that pass waits for more writes
        self._asking: list[tuple[int, PendingRead]] = []  # new reads of this iteration
        self._early: list[tuple[int, PendingRead]] = []  # new reads of tables not yet opened
        self._newest = 0  # the highest group id so far; ids are never reused
        self._with_deadlines: dict[Replica, None] = {}  # replicas whose writes have deadlines
        self._deadline_timer: asyncio.TimerHandle | None = None  # while there are any
        self._look: asyncio.TimerHandle | None = None  # the next check of the storage
        self._delay_timer: asyncio.TimerHandle | None = None  # while work is delayed
        self._delayed_s = 0.0  # since when; 0 if there is none
        self._unswept: list[Replica] = []  # replicas whose logs await compaction to free space
        self._swept_s = -limits.log_sweep_interval_s
        self._batches_seen = 0  # of the data thread
        self._log_batches_seen = 0  # of the log thread
        self._failed = False
        self._stalled = False

    # Starting and stopping.

    def open(self, table: TableState, state: GroupState | None) -> Replica:
        """Open and return a replica. *state* is the state of its log, or None for a new log.

        Raises StartError if the log is damaged or does not match *table*, the applied state.
        """
        state = state or log_before(table)
        if not members_of(table, self._cluster).voters:
            state = state._replace(commit=table.applied_index)  # it needs a snapshot first
        replica = open_replica(
            table, self.storage.log.group(table.group, state), self._node, self._cluster
        )
        if not (table.membership or self._cluster.joins):
            self.handler.begin_membership(replica, first_members(self._cluster))
        last = replica.core.last_index
        if replica.applied < last:
            logger.info(
                "applying entries %d to %d of group %d", replica.applied + 1, last, replica.id
            )
        self.handler.add(replica)
        self._newest = max(self._newest, replica.id)
        self._asking, self._early = self._asking + self._early, []
        if self._ticker is not None:
            self._ticker.begin(replica)
        if self._loop is None:
            self._recovering.append(replica)
        self._run_soon()
        return replica

    def remove_logs(self, groups: list[int]) -> None:
        """Remove the logs of deleted tables left behind by a crash. Startup only."""
        for group in groups:
            self.storage.log.group(group).remove()

    def remove_transfer_records(self, transfers: list[TransferState]) -> None:
        """Remove the snapshot records of finished transfers and deleted tables. Startup only."""
        for transfer in transfers:
            if transfer.is_installed or transfer.group not in self.handler.by_group:
                self.storage.machine.end_transfer(transfer.group)

    def close_table(self, replica: Replica) -> None:
        """Remove *replica*, whose table was deleted."""
        self.renewals.release()
        self.handler.remove(replica)
        self._with_deadlines.pop(replica, None)
        if self._ticker is not None:
            self._ticker.remove(replica)

    def recover(self) -> None:
        """Block until all writes acknowledged before the restart are applied. Startup only.

        Raises StartError if storage fails or makes no progress for too long.
        """
        poll = select.poll()
        poll.register(self._wake, select.POLLIN)
        idle_ms, progress_s, batches = 0, clock.monotonic(), self._batches_seen
        self._note_logs()
        self._run()
        while True:
            now_s = clock.monotonic()
            if not self.storage.stall_reason or batches != self._batches_seen:
                progress_s, batches = now_s, self._batches_seen
            self._check_start(idle_ms / 1000, now_s - progress_s)
            while self._recovering and self._recovering[-1].is_recovered:
                self._recovering.pop()
            if not self._recovering:
                return
            if poll.poll(0 if self.handler.has_work() else recovery_poll_ms):
                clear_wake(self._wake)
                idle_ms = 0
            elif not self.handler.has_work():
                idle_ms += recovery_poll_ms
            self.handler.take_finished()
            self._check_storage()
            self._run()

    def _note_logs(self) -> None:
        """Count the entries already on disk towards log retention."""
        stored = self._log.state()
        stored_bytes = (stored.page_count - stored.free_page_count) * stored.page_bytes
        for replica in self.handler.replicas:
            share = (replica.applied - replica.log.compacted_index) / max(stored.entry_count, 1)
            self.handler.compactor.note(replica, int(share * stored_bytes))

    def _check_start(self, idle_s: float, stalled_s: float) -> None:
        """Raise StartError if the storage is stuck, or a replica has failed."""
        if self._start_error is not None:
            raise self._start_error
        if self.storage.failure:
            self._crash_report.write(self.storage.failure)
            raise StartError(self.storage.failure, "Check the disk and start again.")
        if stalled_s > recovery_stall_s_max:
            raise StartError(
                f"cannot recover the log and data: {self.stall_reason}",
                "Free disk space and start again.",
            )
        if idle_s > limits.storage_timeout_s:
            raise StartError(
                f"the disk has not responded for {limits.storage_timeout_s:.0f} s",
                "Check the disk and start again.",
            )

    def attach(self, loop: asyncio.AbstractEventLoop) -> None:
        """Handle the results of the storage threads on *loop* from now on."""
        self._loop = loop
        self.handler.slice_max = limits.slice_groups_max
        self.backlog.is_open = True
        loop.add_reader(self._wake, self._on_wake)
        self._run_soon()

    def join(
        self,
        send: Callable[[int, Message], None],
        cork: Callable[[bool], None],
        on_behind: Callable[[Replica], object],
        transferred_bytes: Callable[[], tuple[int, int]],
    ) -> None:
        """Join the cluster. *send* sends a group's message to a peer.

        *cork* is called with True before a series of messages, and with False after it. *on_behind*
        is called with a replica that needs a snapshot. See Ticker for *transferred_bytes*.
        """
        self._send_to_peer, self._cork, self._on_behind = send, cork, on_behind
        self._ticked_s = self._log_seen_s = clock.monotonic()
        self._ticker = Ticker(
            self.handler, self._node, self._cluster, transferred_bytes, self.cluster_time
        )
        self._noted_alive = self._ticker.noted_alive
        for replica in self.handler.replicas:
            self._ticker.begin(replica)
        self._tick_later()

    def set_nodes(self, nodes: tuple[int, ...]) -> None:
        """Set the nodes of the cluster."""
        if self._ticker is not None:
            self._ticker.set_nodes(nodes)

    @property
    def other_nodes(self) -> list[int]:
        """Return the other nodes of the cluster."""
        return self._ticker.others if self._ticker is not None else []

    def is_reachable(self, node: int) -> bool:
        """Return whether a message from *node* has arrived recently."""
        return self._ticker is not None and self._ticker.is_reachable(node)

    def transferred_bytes(self, node: int) -> tuple[int, int]:
        """Return the received and total bytes of the snapshots that a node is receiving."""
        return self._ticker.transferred_bytes(node) if self._ticker is not None else (0, 0)

    @property
    def conditions(self) -> Conditions:
        """The conditions that the nodes report. Available after `join`."""
        assert self._ticker is not None
        return self._ticker.conditions

    @property
    def age_s(self) -> float:
        """The maximum data age of this node's most stale table. Thread-safe."""
        return self._ticker.age_s if self._ticker is not None else 0.0

    @property
    def as_of_s(self) -> float:
        """A time, on the monotonic clock, up to which this node has all acknowledged writes."""
        silence_s = self._ticker.silence_s if self._ticker and self._ticker.others else 0.0
        return clock.monotonic() - max(self.age_s, silence_s)

    def transfer(self, replica: Replica, node: int = 0, avoid: Collection[int] = ()) -> bool:
        """Transfer a group's leadership to *node*, or to any node not in *avoid* if *node* is 0.

        Returns whether a transfer was started.
        """
        if self._ticker is None:
            return False
        transfers = self._ticker.leadership_transfer
        if node:
            is_asked = self.handler.attempt(replica, lambda: transfers.transfer(replica, node))
        else:
            is_asked = self.handler.attempt(replica, lambda: transfers.hand_over(replica, avoid))
        self.schedule(replica)
        return bool(is_asked)

    def _tick_later(self) -> None:
        if self._loop is not None and self._ticker is not None:
            self._is_idle = self._ticker.is_idle
            ticks = self._ticker.keepalive_ticks if self._is_idle else 1
            self._ticking = self._loop.call_later(ticks * self._cluster.tick_s, self._tick)

    def _wake_up(self) -> None:
        """Schedule an earlier tick if a group needs it."""
        if self._ticker is not None and self._ticking is not None and not self._ticker.is_idle:
            self._ticking.cancel()
            self._tick_later()

    def _tick(self) -> None:
        """Advance the clock of all replicas with peers."""
        now_s = clock.monotonic()
        passed = int((now_s - self._ticked_s) / self._cluster.tick_s)
        self._ticked_s += passed * self._cluster.tick_s
        if passed > self._cluster.election_ticks:
            self._log_seen_s = now_s  # the process was suspended, so no sync could finish
        self._check_log(now_s)
        if now_s > self._space_seen_s + space_check_s:
            self._space_seen_s = now_s
            self._check_space()
        if passed and self._ticker is not None:
            awaited = self._ticker.keepalive_ticks if self._is_idle else 1
            is_late = passed > awaited + 1  # messages from that period are still unread
            self._ticker.tick(passed, awaited if is_late else passed)
            self._run_soon()
        if self._offers:
            self._offer_again(now_s)
        self._tick_later()

    def _offer_again(self, now_s: float) -> None:
        """Offer snapshots again. A member that is already receiving one ignores the offer."""
        for (group, node), offered_s in list(self._offers.items()):
            if offered_s < now_s - limits.transfer_offer_s:
                del self._offers[group, node]
                replica = self.handler.by_group.get(group)
                if replica is not None and replica.leads and not replica.failure:
                    replica.core.report_snapshot(node, False)
                    self.schedule(replica)

    def _check_log(self, now_s: float) -> None:
        """Give up leadership if a sync takes longer than an election timeout."""
        log = self.storage.log
        if log.committed != self._log_seen or log.committed == log.queued:
            self._log_seen, self._log_seen_s = log.committed, now_s
        silent_s = now_s - self._log_seen_s
        is_slow = silent_s > self._cluster.election_ticks * self._cluster.tick_s
        if is_slow and not self._log_is_slow and self._ticker is not None:
            logger.warning("log sync has stalled for %.1f s: transferring leadership", silent_s)
            self._ticker.conditions.own.trouble = self.write_problem or stuck
            self._ticker.send_keepalives()  # the last keepalives before this node goes silent
            self._ticker.hand_over()
            self._run_soon()
        self._log_is_slow = is_slow
        # A full disk is not fatal: space may be freed, and the node can serve reads until then.
        if self._is_out_of_space:
            self._full_s = now_s
        if min(silent_s, now_s - self._full_s) > limits.log_stall_s_max:
            self._fail(f"the log disk has not responded for {silent_s:.0f} s")

    def _check_space(self) -> None:
        """Check whether this node must not lead; if so, report it and transfer leadership."""
        if self._ticker is None or not self._ticker.others:
            return
        self.admission.check_space()
        conditions = self._ticker.conditions
        conditions.own.trouble = self.write_problem or (
            "it is drained" if conditions.is_drained else ""
        )
        if conditions.own.trouble and self._ticker.hand_over(only_ready=True):
            self._run_soon()

    @property
    def write_problem(self) -> str:
        """A short reason why this node rejects writes; empty if it accepts them."""
        if self.admission.lacks_space or self._is_out_of_space:
            return "its disk is full"
        if self._log_is_slow:
            return stuck
        return (
            f"its disk rejects writes: {self.storage.stall_reason}"
            if self.storage.stall_reason
            else ""
        )

    @property
    def _is_out_of_space(self) -> bool:
        """Whether writes are waiting for disk space.

        A stall alone does not prove that: a broken disk may report the same error.
        """
        return bool(self.storage.stall_reason) and not self.admission.can_grow

    @property
    def stall_reason(self) -> str:
        """Why writes are waiting for the disk; empty if they are not."""
        return "the disk is full" if self._is_out_of_space else self.storage.stall_reason

    def on_messages(self, messages: list[tuple[int, Message]]) -> None:
        """Handle a peer's messages, each with its group. Those for unknown groups are dropped.

        The replicas run at once, unless a pass is already scheduled.
        """
        runs_at_once = not self._is_due and self._loop is not None
        self._is_due |= runs_at_once
        try:
            for group, message in messages:
                self._on_message(group, message)
        finally:
            if runs_at_once:
                self._run()

    def _on_message(self, group: int, message: Message) -> None:
        is_news = message.type != TRANSFER_LEADER and message.sender not in self._noted_alive
        if is_news and self._ticker is not None:
            self._ticker.note_alive(message.sender)
        replica = self.handler.by_group.get(group)
        if replica is None:
            if group == NODES and self._ticker is not None:
                self._ticker.on_keepalive(message)
            return
        if not replica.has_members and message.type in LEADING:
            heartbeat = self._follow_without_log(replica, message)
            if heartbeat is None:
                return
            message = heartbeat
        if replica.is_asleep and message.type == HEARTBEAT_RESP and message.context != sleep_notice:
            return  # a late response, from before the group slept
        if message.type == TRANSFER_LEADER and replica.leads:
            self.transfer(replica, message.sender)
            return
        if (
            message.type == HEARTBEAT
            and message.context == sleep_notice
            and self._ticker is not None
            and self._ticker.on_sleep_notice(replica, message)
        ):
            return
        if message.type == SNAP and self._on_behind is not None:
            if message.term == replica.core.term:  # a snapshot offer
                self._on_behind(replica)
            return
        self.handler.step(replica, message)

    def _follow_without_log(self, replica: Replica, message: Message) -> Message | None:
        """Request a snapshot, and return a heartbeat if the core needs one to know the leader.

        The replica cannot follow the log, because the membership at its first entry is unknown.
        """
        if message.type == APP and self._on_behind is not None:
            self._on_behind(replica)
            if replica.core.leader and message.term == replica.core.term:
                return None  # a response would make the leader send the entries again at once
        return Message(HEARTBEAT, to=message.to, sender=message.sender, term=message.term)

    def on_connected(self, node: int) -> None:
        """Handle a new connection to a peer."""
        if self._ticker is not None:
            self._ticker.on_connected(node)
        for replica in self._with_deadlines:
            self.handler.on_connected(replica, node)

    def on_down(self, node: int) -> None:
        """Handle a peer that refuses connections."""
        if self._ticker is not None:
            self._ticker.on_down(node)
            self._run_soon()

    def on_lost_message(self, group: int, message: Message) -> None:
        """Handle a message that could not be sent."""
        replica = self.handler.by_group.get(group)
        if replica is not None:
            self.handler.on_lost_message(replica, message)

    def _reserve(self, replica: Replica, command_bytes: int, work_us: int, count: int) -> None:
        """Reserve space for writes that another node has forwarded."""
        self.admission.take(replica.backlog, command_bytes, work_us, count, adds_data=True)

    async def hand_over(self) -> None:
        """Transfer leadership of all groups, and wait briefly for the transfers to finish."""
        led = self._ticker.hand_over() if self._ticker is not None else []
        self._run_soon()
        await poll_until(
            lambda: not any(replica.leads for replica in led), 0.005, limits.hand_over_s_max
        )

    async def close(self) -> bool:
        """Finish or fail pending writes, and stop the storage threads.

        Return False if a thread is stuck, in which case only exiting the process stops it.
        """
        self.renewals.release()
        await poll_until(
            lambda: (
                self._failed or self._stalled or not (self.backlog.count or self.handler.is_busy)
            ),
            0.005,
            limits.close_timeout_s,
        )
        self.backlog.is_open = False
        self.handler.abandon(Unavailable("the node is stopping", reason=Reason.NODE_STOPPING))
        for timer in (self._deadline_timer, self._look, self._delay_timer, self._ticking):
            if timer is not None:
                timer.cancel()
        if self._loop is not None:
            self._loop.remove_reader(self._wake)
        return await self.storage.close()

    # Proposals.

    def propose(
        self,
        replica: Replica,
        command: bytes,
        work_us: int,
        *,
        adds_data: bool = True,
        is_own: bool = False,
        author: bytes = b"",
    ) -> asyncio.Future[Applied]:
        """Propose an encoded Command, and return a future for its result.

        Raises Unavailable if too many writes are pending or storage has failed, and
        ResourceExhausted if the disk is nearly full (a little earlier with *adds_data*). In both
        cases nothing was proposed. Internal commands (*is_own*), of which each table has one at a
        time, are accepted regardless of the backlog.
        """
        if not self.backlog.is_open:
            is_early = self._loop is None
            raise Unavailable(
                "the node is starting" if is_early else "the node is stopping",
                reason=Reason.NODE_STARTING if is_early else Reason.NODE_STOPPING,
                outcome=Outcome.NOT_APPLIED,
            )
        command += stamp(self.clock.stamp_ms(), author)
        if len(command) > (bytes_max := self.storage.log.entry_bytes_max):
            raise too_large_for_journal(len(command), bytes_max)
        try:
            if is_own:
                self.admission.take_own(replica.backlog, len(command))
            else:
                self.admission.take(replica.backlog, len(command), work_us, adds_data=adds_data)
        except ResourceExhausted:
            self._make_space()
            raise
        waiter: asyncio.Future[Applied] = asyncio.get_running_loop().create_future()
        replica.proposed.append(FutureWrite(command, work_us, waiter))
        if replica.leads:
            self.schedule(replica)
        else:
            self.schedule_with_deadlines(replica)  # there may never be a leader
        return waiter

    async def wait_until_latest(self, replica: Replica, age_s: float = 0.0) -> None:
        """Wait until this node has applied all writes that any node acknowledged *age_s* ago.

        Ask the leader, unless an earlier response is recent enough.
        """
        if replica.is_latest:
            return
        asked_ns = clock.boottime_ns()
        if age_s and self.leaders.is_current(replica.id, asked_ns - int(age_s * 1e9)):
            return
        read = FutureRead(asyncio.get_running_loop().create_future())
        self.handler.read_when_latest(replica, read)
        self.schedule_with_deadlines(replica)
        await read.waiter
        self.leaders.note_current(replica.id, asked_ns)

    async def catch_up(self, replica: Replica) -> None:
        """Wait until this node has applied all writes acknowledged before its start.

        Wait for a leader indefinitely. There is no need to ask a leader that this node has voted
        for since it started.
        """
        while not (replica.has_elected and replica.has_begun_term):
            is_known = replica.core.leader and not replica.has_elected
            if is_known or replica.is_latest or replica.failure:
                try:
                    return await self.wait_until_latest(replica)
                except Unavailable:
                    pass
            await asyncio.sleep(self._cluster.tick_s)

    def read_soon(self, group: int, read: PendingRead) -> None:
        """Begin *read* once this node has applied all writes that any node has acknowledged by now.

        The read begins at the end of this event loop iteration at the earliest.
        """
        self._asking.append((group, read))
        self._run_soon()

    def _ask(self) -> None:
        """Request read indexes for the new reads."""
        asking, self._asking = self._asking, []
        for group, read in asking:
            replica = self.handler.by_group.get(group)
            if replica is not None:
                self.handler.read_when_latest(replica, read)
                if not replica.is_latest:
                    self.schedule_with_deadlines(replica)
            elif group > self._newest:  # the read found the table before this thread opened it
                self._early.append((group, read))
            else:
                read.fail(
                    Unavailable(
                        "the table was deleted",
                        reason=Reason.TABLE_GONE,
                        outcome=Outcome.NOT_APPLIED,
                    )
                )

    def schedule(self, replica: Replica) -> None:
        """Run *replica* at the end of this iteration of the loop."""
        self.handler.schedule(replica)
        self._run_soon()

    def schedule_with_deadlines(self, replica: Replica) -> None:
        """Schedule *replica*, and start checking the deadlines of its writes."""
        self.schedule(replica)
        self._with_deadlines[replica] = None
        self._check_deadlines_later()

    def _check_deadlines_later(self) -> None:
        if self._deadline_timer is None and self._loop is not None:
            self._deadline_timer = self._loop.call_later(deadline_interval_s, self._check_deadlines)

    def _check_deadlines(self) -> None:
        """Time out writes whose deadlines have passed, and check again while any remain."""
        self._deadline_timer = None
        time_ns = clock.monotonic_ns()
        for replica in list(self._with_deadlines):
            if not self.handler.check_deadlines(replica, time_ns):
                del self._with_deadlines[replica]
        if self.handler.has_work():
            self._run_soon()
        if self._with_deadlines:
            self._check_deadlines_later()

    # Passes over the replicas.

    def _run_soon(self) -> None:
        if not self._is_due and self._loop is not None:
            self._is_due = True
            self._loop.call_soon(self._run)

    def _run(self) -> None:
        wait = self._batch_wait
        if wait is not None and self._loop is not None and wait.needs_poll(self.backlog.count):
            self._loop.call_soon(self._run)  # after the loop has polled its connections
            return
        self._is_due, self._batch_wait = False, None
        self._run_corked(False)

    def _on_wake(self) -> None:
        clear_wake(self._wake)
        self._run_corked(True)
        if self._look is None and self._loop is not None:
            self._look = self._loop.call_later(check_interval_s, self._check_storage)

    def _run_corked(self, has_results: bool) -> None:
        """Run the replicas, after the results of the storage threads; then send their messages."""
        if self._cork is not None:
            self._cork(True)
        try:
            if not has_results or self._take_results():
                self._run_replicas()
        finally:
            if self._cork is not None:
                self._cork(False)

    def _take_results(self) -> bool:
        """Handle the results of the storage threads. Returns whether replicas should run now."""
        count = self.backlog.count
        if self.handler.take_finished():
            os.eventfd_write(self._wake, 1)  # continue after the loop's other work
        if not self.handler.has_work():
            return False
        if self.backlog.count != count:  # there are responses to send first
            if self._batch_wait is None and count - self.backlog.count >= responses_min:
                self._batch_wait = BatchWait(count)
            self._run_soon()
        return self.backlog.count == count

    def _run_replicas(self) -> None:
        if self._asking:
            self._ask()
        if self.handler.run():
            self._run_soon()
        if self.handler.waiting:
            self._with_deadlines.update(dict.fromkeys(self.handler.waiting))
            self.handler.waiting.clear()
            self._check_deadlines_later()
        if self._is_idle:
            self._wake_up()
        if not self.handler.has_delayed():
            self._delayed_s = 0.0
        elif not self._delayed_s:
            self._delayed_s = clock.monotonic()
            if self._delay_timer is None:
                self._release_delayed()

    def _release_delayed(self) -> None:
        """Do the delayed work if it has waited long enough, or look again later."""
        self._delay_timer = None
        if not self._delayed_s:
            return
        left_s = self._delayed_s + delay_s - clock.monotonic()
        if left_s > delay_slack_s and self._loop is not None:  # `recover` has no timers
            self._delay_timer = self._loop.call_later(left_s, self._release_delayed)
        else:
            self._delayed_s = 0.0
            self.handler.release_delayed()

    def _check_storage(self) -> None:
        """Check the storage for free space, checkpoints and failures."""
        self._look = None
        self.storage.request_checkpoints_now()
        batches = self.storage.machine.batches
        if batches != self._batches_seen:
            self._batches_seen = batches
            if self.on_applied is not None:
                self.on_applied()
            disk_reserve = self.admission.disk_reserve
            disk_reserve.measure(self.backlog.bytes, self.backlog.count)
            # The next checkpoint frees pages that only the previous checkpoint needs.
            self.storage.checkpointer.ask(at_once=disk_reserve.is_tight, is_awaited=False)
        log_batches = self.storage.log.batches
        if self.admission.disk_reserve.log.short and log_batches != self._log_batches_seen:
            # Removed entries free pages with the next checkpoint.
            self._log_batches_seen = log_batches
            self.storage.log_checkpointer.ask(at_once=True)
        if self.storage.failure and self._loop is not None:
            self._fail(self.storage.failure)
        self._note_stall()

    # Disk space.

    def _make_space(self) -> None:
        """Compact all logs to free the pages of entries that are no longer needed."""
        now_s = clock.monotonic()
        if (
            not self.admission.disk_reserve.log.short
            or self._unswept
            or self.handler.compactor.is_busy
            or now_s - self._swept_s < limits.log_sweep_interval_s
        ):
            return
        self._swept_s = now_s
        self._unswept = self.handler.replicas.copy()
        self._sweep()

    def _sweep(self) -> None:
        """Compact the next batch of logs, and schedule the rest."""
        slice_max = self.handler.slice_max
        for replica in self._unswept[-slice_max:]:
            self.handler.compactor.compact(replica, replica.applied)
        del self._unswept[-slice_max:]
        if self._unswept and self._loop is not None:
            self._loop.call_soon(self._sweep)

    # Failures.

    def _send(self, group: int, message: Message) -> None:
        """Send a message to a peer. It may be lost, and always is before `join`."""
        if self._log_is_slow and message.type in LEADING:
            return  # let the followers elect another leader
        if message.type == SNAP:
            self._offers[group, message.to] = clock.monotonic()
        if self._send_to_peer is not None:
            self._send_to_peer(group, message)
        else:
            self.on_lost_message(group, message)

    def _note_broken(self, replica: Replica, error: Exception) -> None:
        if self._loop is None:  # startup requires all replicas
            if not isinstance(error, StartError):
                remedy = "Restore both directories from the same point in time."
                error = StartError(replica.failure, remedy).with_traceback(error.__traceback__)
            self._start_error = self._start_error or error
            return
        logger.error("%s; its table can still be read", replica.failure, exc_info=error)

    def _fail(self, failure: str) -> None:
        """Fail all pending requests after a permanent storage failure."""
        if self._failed:
            return
        self._failed = True
        self.backlog.is_open = False
        logger.error("storage has failed permanently: %s", failure)
        self._crash_report.write(failure)
        self.renewals.release()
        self.handler.abandon(Internal(failure, reason=Reason.REPLICA_FAILED))
        self._on_failure(failure)

    def _note_stall(self) -> None:
        """Log once when writes stall, and once when they resume."""
        reason = self.stall_reason
        if reason:
            # A finished checkpoint calls this method again, so only the first one is immediate.
            self.storage.checkpointer.ask(at_once=not self._stalled)
        if reason and not self._stalled:
            logger.warning("writes are stalled: %s; retrying", reason)
        elif self._stalled and not reason:
            logger.warning("writes have resumed")
        self._stalled = bool(reason)
