# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Processes each replica's Ready output in the order that Raft requires.

This module has no thread, socket or clock. A node runs it on its storage threads, and the
simulation runs it on simulated disks, network and time. One thread, a node's event loop, calls all
its methods and owns the replicas. The storage threads are seen only as queues with counters: a
*ticket* is the count that a queue must reach before some work is done.

What must be durable before what:

- A term, a vote or an entry, before a vote, a vote request or an acknowledgement that depends on
  it is sent (`_send_after_sync`). That includes the leader's acknowledgement to itself, so it may
  send entries before it has synced them, but does not count towards their quorum until then.
- An entry in this node's log, before its effects are visible. The core hands out only such
  entries, and for those of `_apply_ahead` the state machine waits.
- A snapshot, in a checkpoint of the data, before the log is reset to it (`_take_installed`).
  Otherwise a crash would leave the old data without the entries that follow it. Later appends
  wait in `held_appends`, to keep their order.
- The effects of an entry, in a checkpoint, before the entry is compacted (`Compactor`).

A write's caller waits for no checkpoint, since the log can repeat the write.

Invariants:

- For each replica, applied <= done <= queued_index. Entries up to `queued_index` were given to the
  state machine, and are never given to it again. Results have arrived up to `done`. A read index
  is compared with `applied`, which counts only entries that the core has reported as committed.
- `_appending` is ordered by ticket, so appends are acknowledged in the core's order.
- `_applying` has a group's tasks in the order in which they were queued, and each task takes
  `count` results. Results carry no index, so only this order matches them to their entries.
- A replica with a `failure` processes no further Ready output, and acknowledges no further append.
"""

import logging
import sys
from collections import deque
from collections.abc import Callable

from regatta.base import limits
from regatta.base.errors import Internal, Outcome, Reason, RegattaError, StartError, Unavailable
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica._pending import (
    Backlog,
    PendingWrite,
    check_deadlines,
    complete,
    take_late,
    take_late_forwarded,
    take_unwanted,
)
from regatta.cluster.replica.commit_notifier import CommitNotifier
from regatta.cluster.replica.compaction import Compactor
from regatta.cluster.replica.forwarding import RemoteWrite, Reserve, WriteForwarder
from regatta.cluster.replica.in_doubt import resolve
from regatta.cluster.replica.queues import ApplyQueue, Checkpoints, LogQueue, SnapshotInstaller
from regatta.cluster.replica.replica import PendingRead, PendingReads, Replica, Result
from regatta.cluster.replica.retention import LogBounds, entry_bytes
from regatta.raft import (
    APPEND_THREAD,
    APPLY_THREAD,
    ConfState,
    Entry,
    Message,
    MessageType,
    ProposalDropped,
    Snapshot,
    StepError,
    decode_conf_change,
    encode_conf_state,
    encoded_size,
)
from regatta.storage._state_machine import stopped, transfer_of

logger = logging.getLogger("regatta.raft")

VOTE, APP, PROP = int(MessageType.VOTE), int(MessageType.APP), int(MessageType.PROP)
APP_RESP, SNAP = int(MessageType.APP_RESP), int(MessageType.SNAP)

REPLACED = Unavailable(
    "the table was replaced by a snapshot from another node", reason=Reason.REPLICA_REPLACED
)


class Append:
    """A MsgStorageAppend that is waiting to become durable."""

    def __init__(
        self, ticket: int, replica: Replica, message: Message, vote_requests: list[Message]
    ) -> None:
        self.ticket = ticket  # durable once the log has committed this many items
        self.replica = replica
        self.message = message
        self.vote_requests = vote_requests  # sent once the append is durable


class ApplyTask:
    """Work queued in the state machine: entries, a snapshot, or a membership."""

    def __init__(
        self,
        replica: Replica,
        count: int,
        entries: list[Entry] | None = None,
        snapshot: Snapshot | None = None,
    ) -> None:
        self.replica = replica
        self.entries = entries
        self.snapshot = snapshot
        self.count = count  # number of expected results
        self.taken = 0  # results received so far


def has_changes(entries: list[Entry]) -> bool:
    """Return whether one of *entries* changes the membership."""
    for entry in entries:  # noqa: SIM110 - a generator is not compiled to a loop
        if entry.kind:
            return True
    return False


class ReadyHandler:
    """Runs the replicas of a node over two queues, one for the logs and one for the data.

    `run` appends each group's proposals to its log as one batch, and queues the cores' log writes
    and committed entries. `take_finished` handles the work that the queues have finished. Neither
    method blocks. Each handles at most *slice_max* items of each kind, and returns whether there
    is more to do.

    An error in one replica stops only that replica, and *on_broken* is called.
    """

    def __init__(
        self,
        run_id: int,
        log: LogQueue,
        machines: ApplyQueue,
        checkpoints: Checkpoints,
        send: Callable[[int, Message], None],
        on_broken: Callable[[Replica, Exception], None],
        transfers: SnapshotInstaller | None = None,
        bounds: LogBounds | None = None,
        reserve: Reserve | None = None,
    ) -> None:
        """*run_id* is a random 64-bit id that changes with every process start.

        *send* is called with a group id and a message for a peer. *bounds* limit log retention. If
        *reserve* is given, writes are forwarded to their group's leader, and work that nobody waits
        for may be delayed until `release_delayed`.
        """
        self.slice_max = sys.maxsize
        self.replicas: list[Replica] = []
        self.by_group: dict[int, Replica] = {}
        self.leaders = Leaders()
        self.backlog = Backlog()
        self.compactor = Compactor(machines, checkpoints, self.schedule, bounds or LogBounds())
        self._run_id = run_id.to_bytes(8, "big")
        self._log = log
        self._machines = machines
        self._transfers = transfers
        self.commit_notifier = CommitNotifier(self.by_group, send)
        self._send = self.commit_notifier.send if reserve else send
        self._on_broken = on_broken
        self._recent_bytes_max = limits.log_recent_bytes_max  # per log
        self._scheduled: dict[Replica, None] = {}  # to run, oldest first
        # The work in the queues, oldest first.
        self._appending: deque[Append] = deque()
        self._applying: dict[int, deque[ApplyTask]] = {}  # by group
        self._delayed: dict[Replica, list[Entry]] = {}  # committed, and not yet in the queue
        self._delayed_bytes = 0
        # Group, its results, and how many of these were handled.
        self._results: deque[tuple[int, list[Result], int]] = deque()
        self.woken: list[Replica] = []  # to be ticked again
        self.waiting: list[Replica] = []  # with writes that wait for another leader
        self._forwarder = WriteForwarder(self._run_id, self._send, reserve) if reserve else None
        # Called with a group and the result of storing one of its snapshot chunks.
        self.on_chunk: Callable[[int, Result], None] | None = None
        self._checkpoints = checkpoints
        # Installed snapshots that are not durable yet.
        self._installed: list[tuple[int, Replica, Snapshot]] = []

    @property
    def is_busy(self) -> bool:
        """Whether the queues have work."""
        return bool(self._appending or self._applying or self._delayed)

    # Input.

    def add(self, replica: Replica) -> None:
        """Run *replica* from now on."""
        self.replicas.append(replica)
        self.by_group[replica.id] = replica
        share = limits.log_recent_total_bytes_max // len(self.replicas)
        self._recent_bytes_max = min(limits.log_recent_bytes_max, share)
        replica.campaign_if_alone()
        self.schedule(replica)

    def remove(self, replica: Replica) -> None:
        """Remove *replica*, whose table was deleted, and its log."""
        self.replicas.remove(replica)
        del self.by_group[replica.id]
        replica.failure, replica.is_deleted = "the table was deleted", True
        self.fail_pending(replica, replica.stop_error())
        self._notify_listeners(replica, [], [])
        self.compactor.remove(replica)

    def begin_membership(self, replica: Replica, members: ConfState) -> None:
        """Store the first membership of a group."""
        self._machines.set_membership(replica.id, encode_conf_state(members))
        self._add_task(ApplyTask(replica, 1))

    def schedule(self, replica: Replica) -> None:
        """Run *replica* in the next `run`."""
        if replica.is_asleep:
            replica.is_asleep = False
            self.woken.append(replica)
        self._scheduled[replica] = None

    def step(self, replica: Replica, message: Message) -> None:
        """Pass a message from a peer or from local storage to *replica*."""
        self.schedule(replica)
        if message.type == PROP and message.sender != replica.node and self._forwarder is not None:
            self._take_forwarded(replica, message)
            return
        if replica.failure:
            return
        try:
            replica.core.step(message)
        except ProposalDropped:
            replica.dropped_proposal_count += 1
            logger.debug("group %d dropped a proposal", replica.id)
        except StepError as error:
            logger.debug("group %d: a message from node %d: %s", replica.id, message.sender, error)
        except Exception as error:
            self._stop_replica(replica, error)

    def _take_forwarded(self, replica: Replica, message: Message) -> None:
        """Handle writes that another node has forwarded or returned."""
        assert self._forwarder is not None
        if message.reject:
            self._release_backlog(replica, self._forwarder.take_back(replica, message))
        else:
            self._release_backlog(replica, self._forwarder.take(replica, message))

    def on_connected(self, replica: Replica, node: int) -> None:
        """Resend forwarded writes after reconnecting to the leader."""
        if replica.forwarded and self._forwarder is not None:
            self._forwarder.forward_again(replica, node)

    def on_lost_message(self, replica: Replica, message: Message) -> None:
        """Handle a message that could not be sent."""
        if message.type == PROP and not (message.reject or message.context) and self._forwarder:
            self._forwarder.take_back(replica, message)  # so that they are sent again
        elif message.type == APP and not replica.failure:
            replica.core.report_unreachable(message.to)
        elif message.type == SNAP and not replica.failure:
            replica.core.report_snapshot(message.to, False)

    def read_when_latest(self, replica: Replica, read: PendingRead) -> None:
        """Begin *read* once this node has applied all writes acknowledged by now."""
        if replica.is_latest:
            read.begin()
            return
        if replica.failure:
            read.fail(
                Internal(replica.failure, reason=Reason.REPLICA_FAILED, outcome=Outcome.NOT_APPLIED)
            )
            return
        if replica.reads is None:
            replica.reads = PendingReads(self._run_id)
        replica.reads.new.append(read)
        self.schedule(replica)

    def check_deadlines(self, replica: Replica, time_ns: int) -> bool:
        """Time out late writes and retry lost read requests. Return whether any still wait."""
        if not replica.leads:
            self._release_backlog(replica, take_unwanted(replica.proposed, time_ns))
        left = check_deadlines(replica.proposed, time_ns) + check_deadlines(
            replica.pending, time_ns
        )
        if replica.forwarded and self._forwarder is not None:
            self._release_backlog(replica, take_late_forwarded(replica.forwarded, time_ns))
            self._release_backlog(replica, self._forwarder.fail_unacknowledged(replica, time_ns))
            left += len(replica.forwarded)
        if replica.in_doubt:
            self._release_backlog(replica, take_late(replica.in_doubt, time_ns))
            left += len(replica.in_doubt)
        if replica.proposed and replica.core.leader:
            self.schedule(replica)
        if replica.reads:
            replica.reads.ask_lost_again()
            self.schedule(replica)
        return bool(left or replica.reads or replica.proposed)

    # Work.

    def has_work(self) -> bool:
        """Return whether `run` has work."""
        return bool(self._scheduled)

    def has_delayed(self) -> bool:
        """Return whether `release_delayed` has work."""
        return bool(self._delayed or self.commit_notifier.held)

    def release_delayed(self) -> None:
        """Send the delayed commit indexes, and apply the delayed entries."""
        self.commit_notifier.release()
        for replica in list(self._delayed):
            self._queue_delayed(replica)
        self._machines.flush()

    def take_finished(self) -> bool:
        """Handle the work that the queues have finished. Call `run` afterwards."""
        has_more = self._take_appended()
        has_more |= self._take_applied()
        if self._installed:
            self._take_installed()
        if self.compactor.is_busy:
            has_more |= self.compactor.take_durable(self.slice_max)
        return has_more

    def run(self) -> bool:
        """Run the scheduled replicas, and start the queued work."""
        due: list[Replica] = []
        for replica in self._scheduled:  # compiled, this loop is faster than `list` and `islice`
            if len(due) == self.slice_max:
                break
            due.append(replica)
        for replica in due:
            del self._scheduled[replica]
            try:
                if self._forwarder is not None and not (replica.leads or replica.failure):
                    if replica.proposed:
                        self._forwarder.forward(replica)
                elif refused := replica.enter_log():
                    self._release_backlog(replica, refused)
                elif replica.proposed:
                    self.waiting.append(replica)
                if replica.reads is not None:
                    replica.reads.ask(replica.core)
                self._carry_out(replica)
                if self._delayed and not self._may_delay(replica):
                    self._queue_delayed(replica)
                if not replica.has_more:  # its messages to itself were handled
                    self._scheduled.pop(replica, None)
            except Exception as error:
                self._stop_replica(replica, error)
        self._log.flush()
        self._machines.flush()
        # If no log is being written, messages that wait for it can be sent at once.
        return self._take_appended() or bool(self._scheduled)

    def _carry_out(self, replica: Replica) -> None:
        """Process the Ready output of *replica*, each part as soon as Raft allows.

        - At once: messages that need no sync, such as a leader's appends.
        - After the log sync: votes, acknowledgements and vote requests. A candidate that lost its
          term in a crash could otherwise lead that term twice.
        - After entries are applied: responses to their callers, and reads that wait for them.
        """
        core = replica.core
        while not replica.failure and core.has_ready():
            ready = core.ready()
            # Sent once the append is durable. The core lists the append after these requests.
            vote_requests: list[Message] = []
            for message in ready.messages:
                if message.to == APPEND_THREAD:
                    self._append(replica, message, vote_requests)
                elif message.to == APPLY_THREAD:
                    self._apply(replica, message)
                elif message.type == VOTE:
                    vote_requests.append(message)
                else:
                    self._deliver(replica, message)
            if replica.reads is not None:
                for state in ready.read_states:
                    replica.reads.confirm(state.context, state.index)
                replica.reads.open(replica.applied)
            if replica.committed:
                self._on_applied(replica)
        self._publish_leader(replica)

    def _publish_leader(self, replica: Replica) -> None:
        """Publish the leader. If this node has lost leadership, its writes are in doubt."""
        core = replica.core
        term, leader = core.term, core.leader
        if self.leaders.set(replica.id, term, leader, not replica.is_latest):
            if leader and term != replica.led_term:
                replica.led_term = term
                replica.leader_change_count += 1
            if replica.pending and leader != replica.node:
                # Other nodes forward their own writes again.
                remote: list[PendingWrite] = []
                for write in replica.pending:
                    (remote if isinstance(write, RemoteWrite) else replica.in_doubt).append(write)
                replica.pending = ()
                self._release_backlog(replica, remote)
            if replica.reads is not None:
                replica.reads.ask_again()

    def _deliver(self, replica: Replica, message: Message) -> None:
        if message.to == replica.node:
            self.step(replica, message)
            return
        if message.type == APP_RESP and message.reject:
            replica.rejected_append_count += 1
        self._send(replica.id, message)

    # The log.

    def _append(self, replica: Replica, message: Message, vote_requests: list[Message]) -> None:
        """Write an append to the log, or hold it back until a pending snapshot is installed."""
        if replica.held_appends or message.snapshot is not None:
            replica.held_appends.append((message, vote_requests))
            if message.snapshot is not None and len(replica.held_appends) == 1:
                self._install(replica, message)
        else:
            self._write(replica, message, vote_requests)

    def _write(self, replica: Replica, message: Message, vote_requests: list[Message]) -> None:
        is_queued = replica.log.write(message)
        if is_queued or message.responses or vote_requests:
            self._appending.append(Append(self._log.queued, replica, message, vote_requests))
        if replica.is_latest and message.entries:
            self._apply_ahead(replica, message.entries)

    def _take_appended(self) -> bool:
        """Send the messages whose log writes are synced now. Returns whether there are more."""
        committed = self._log.committed if self._appending else 0
        left = self.slice_max
        while self._appending:
            done = self._appending[0]
            if done.ticket > committed:
                break
            if not left:
                return True
            left -= 1
            self._appending.popleft()
            if not done.replica.failure:
                try:
                    self._send_after_sync(done)
                except Exception as error:
                    self._stop_replica(done.replica, error)
        return False

    def _send_after_sync(self, done: Append) -> None:
        replica, message = done.replica, done.message
        replica.log.written(message)
        if message.snapshot is not None and self._transfers is not None:
            replica.is_installing = False
            self._transfers.finish(replica.id)
        for request in done.vote_requests:
            self._send(replica.id, request)
        for response in message.responses:
            self._deliver(replica, response)

    # The state machine.

    def _apply(self, replica: Replica, message: Message) -> None:
        """Apply committed entries, except for those that were applied ahead."""
        replica.committed.append(message)
        if replica.is_held:
            return
        entries = message.entries
        if self._forwarder is None or has_changes(entries) or not self._may_delay(replica):
            self._queue_delayed(replica)
            self._queue_new(replica, entries)
            return
        self._delayed.setdefault(replica, []).extend(entries)
        self._delayed_bytes += encoded_size(entries)
        is_last = entries[-1].index == replica.core.last_index
        if is_last or self._delayed_bytes > limits.delayed_apply_bytes_max:
            self._queue_delayed(replica)

    def _may_delay(self, replica: Replica) -> bool:
        """Return whether nobody waits for the entries of *replica*.

        While more entries follow, a follower then applies several in one transaction, which costs
        little more than a single entry.
        """
        return not (
            replica.core.leads
            or replica.listeners
            or replica.reads
            or replica.forwarded
            or replica.pending
            or replica.in_doubt
        )

    def _queue_delayed(self, replica: Replica) -> None:
        entries = self._delayed.pop(replica, None)
        if entries is not None:
            self._delayed_bytes -= encoded_size(entries)
            if not (replica.is_held or replica.failure):  # `release` queues them after a hold
                self._queue_new(replica, entries)

    def _queue_new(self, replica: Replica, entries: list[Entry]) -> None:
        """Queue the *entries* that are not yet queued in the state machine."""
        begin = max(0, replica.queued_index + 1 - entries[0].index)
        if begin and not replica.is_latest:
            for entry in entries[:begin]:
                if entry.kind:  # the snapshot includes this change, but the core has not seen it
                    self._change_membership(replica, entry)
        if begin < len(entries):
            entries = entries[begin:]
            self._queue_entries(replica, entries)
            self._add_entries_task(replica, entries)

    def _apply_ahead(self, replica: Replica, entries: list[Entry]) -> None:
        """Apply entries in parallel with writing them to the log.

        A sole voter's entries are certain to commit, unless a membership change is in progress.
        The state machine hides their effects until the log is synced.
        """
        if entries[0].index == replica.queued_index + 1 and not has_changes(entries):
            self._machines.apply(replica.id, entries, self._log.queued)
            self._add_entries_task(replica, entries)

    def _add_entries_task(self, replica: Replica, entries: list[Entry]) -> None:
        replica.queued_index = entries[-1].index
        self._add_task(ApplyTask(replica, len(entries), entries))

    def _install(self, replica: Replica, message: Message) -> None:
        """Replace the applied state with a snapshot. The log continues after the snapshot."""
        if self._transfers is None or message.snapshot is None:
            raise RuntimeError("received a snapshot, but this node cannot install snapshots")
        self._queue_delayed(replica)
        replica.is_installing = True
        self._transfers.install(replica.id, message.snapshot)
        self._add_task(ApplyTask(replica, 1, None, message.snapshot))

    def replace(self, replica: Replica, snapshot: Snapshot) -> None:
        """Replace a live table with a snapshot, and continue with the entries after it.

        *replica* must be held, and the snapshot must cover all entries that were queued.
        """
        assert self._transfers is not None
        assert replica.is_held
        self._transfers.install(replica.id, snapshot)
        self._add_task(ApplyTask(replica, 1, None, snapshot))
        self._machines.flush()

    def release(self, replica: Replica) -> None:
        """Queue the entries that were held back."""
        self._queue_delayed(replica)
        replica.is_held = False
        for message in replica.committed:
            self._queue_new(replica, message.entries)
        self._on_applied(replica)
        self.schedule(replica)

    def _continue_after_replacement(self, replica: Replica, snapshot: Snapshot) -> None:
        self._release_backlog(replica, replica.give_up(REPLACED))
        replica.queued_index = replica.done = snapshot.index
        replica.replacement_count += 1
        self._notify_listeners(replica, [], [])
        self.release(replica)

    def _add_task(self, work: ApplyTask) -> None:
        """Record queued work, so that its results can be matched to it."""
        self._applying.setdefault(work.replica.id, deque()).append(work)

    def _queue_entries(self, replica: Replica, entries: list[Entry]) -> None:
        """Queue committed entries in the state machine; each has one result."""
        begin = 0
        for position, entry in enumerate(entries):
            membership = self._change_membership(replica, entry) if entry.kind else b""
            if membership:
                self._machines.apply(replica.id, entries[begin:position])
                self._machines.set_membership(replica.id, membership, entry.index, entry.term)
                begin = position + 1
        self._machines.apply(replica.id, entries[begin:] if begin else entries)

    def _change_membership(self, replica: Replica, entry: Entry) -> bytes:
        """Return the encoded membership after *entry*, empty if the change is invalid."""
        try:
            change = decode_conf_change(entry.kind, entry.data)
            membership = encode_conf_state(replica.core.apply_conf_change(change))
        except ValueError as error:
            logger.warning(
                "ignoring the invalid membership change in entry %d of group %d: %s",
                entry.index,
                replica.id,
                error,
            )
            return b""
        # After a crash, the earlier voters may be gone. The log's writes are ordered, so this one
        # is durable before the catalogue's entry that lets them go.
        replica.log.write_commit(entry.index)
        replica.update_members()
        return membership

    def _take_applied(self) -> bool:
        """Handle results of the state machine. Returns whether there are more."""
        if not self._results:
            for group, results in self._machines.take_group_results():
                if group < transfer_of or group >= stopped:
                    self._results.append((group, results, 0))
                elif self.on_chunk is not None:
                    self.on_chunk(group - transfer_of, results[-1])
        left = self.slice_max
        while self._results:
            if not left:
                return True
            left -= 1
            group, results, begin = self._results.popleft()
            if group >= stopped:
                self._stop_at_unknown_command(group - stopped)
                continue
            applying = self._applying[group]
            work = applying[0]
            missing_count = work.count - work.taken
            if len(results) - begin > missing_count:
                self._results.appendleft((group, results, begin + missing_count))
            if begin or len(results) > missing_count:
                results = results[begin : begin + missing_count]
            if len(results) == missing_count:
                applying.popleft()
                if not applying:
                    del self._applying[group]
            try:
                self._take_results(work, results)
            except Exception as error:
                self._stop_replica(work.replica, error)
        return False

    def _stop_at_unknown_command(self, group: int) -> None:
        """Stop a replica whose state machine will not apply the rest of its queued work."""
        if applying := self._applying.pop(group, None):
            replica = applying[0].replica
            problem = (
                f"entry {replica.done + 1} of group {group} has a command that this version of "
                "Regatta does not support: upgrade this node"
            )
            self._stop_replica(replica, StartError(problem))

    def _take_results(self, work: ApplyTask, results: list[Result]) -> None:
        """Handle the *results* of a replica."""
        replica, entries = work.replica, work.entries
        first = work.taken
        work.taken += len(results)
        if work.snapshot is not None and replica.is_held:
            if results[0][0]:
                self.release(replica)  # the snapshot does not exist
            else:
                self._continue_after_replacement(replica, work.snapshot)
        elif work.snapshot is not None:
            if results[0][0]:
                raise RuntimeError(results[0][2].decode())
            self._installed.append((self._machines.committed, replica, work.snapshot))
            if self._checkpoints.durable < self._machines.committed:
                self._checkpoints.ask()
        elif entries is not None:
            if len(results) < work.count:
                entries = entries[first : work.taken]
            self._acknowledge(replica, entries, results)
            self._on_applied(replica)
            self._check_latest(replica, entries[-1])
            self.compactor.note(replica, encoded_size(entries) + entry_bytes * len(entries))

    def _take_installed(self) -> None:
        """Resume replicas whose installed snapshots have become durable."""
        while self._installed and self._installed[0][0] <= self._checkpoints.durable:
            _, replica, snapshot = self._installed.pop(0)
            if replica.failure:
                continue
            try:
                self._continue_after_install(replica, snapshot)
            except Exception as error:
                self._stop_replica(replica, error)

    def _continue_after_install(self, replica: Replica, snapshot: Snapshot) -> None:
        """Write the appends that were held back until the snapshot was installed."""
        # The snapshot may include forwarded writes, whose entries will then not be applied here.
        self._release_backlog(replica, replica.give_up(REPLACED))
        replica.applied = replica.queued_index = replica.done = snapshot.index
        self._notify_listeners(replica, [], [])  # all data may have changed
        replica.update_members()
        (first, *others), replica.held_appends = replica.held_appends, []
        self._write(replica, first[0], first[1])
        for message, vote_requests in others:
            self._append(replica, message, vote_requests)
        if replica.reads is not None:
            replica.reads.open(replica.applied)
        self.schedule(replica)

    def _check_latest(self, replica: Replica, applied: Entry) -> None:
        """Check whether this node has all acknowledged writes, so that reads need no read index."""
        if (
            not replica.is_latest
            and replica.is_only_member
            and replica.core.leads
            and applied.index >= replica.former_members_index
        ):
            replica.is_latest = applied.term == replica.core.term
            self._publish_leader(replica)

    def _notify_listeners(
        self, replica: Replica, entries: list[Entry], results: list[Result]
    ) -> None:
        for listener in replica.listeners:
            listener(entries, results)

    def _acknowledge(self, replica: Replica, entries: list[Entry], results: list[Result]) -> None:
        """Deliver the results of *entries* to their callers."""
        if replica.listeners:
            self._notify_listeners(replica, entries, results)
        count, command_bytes, work_us = complete(replica.pending, entries, results)
        if count:
            self.backlog.add(-count, -command_bytes, -work_us)
            replica.backlog.add(-count, -command_bytes, -work_us)
        if replica.in_doubt:
            done, lost = resolve(replica.in_doubt, entries, results)
            self._release_backlog(replica, done)
            if lost:
                replica.proposed.extend(lost)
                self.schedule(replica)
        if replica.forwarded and self._forwarder is not None:
            self._release_backlog(replica, self._forwarder.note_applied(replica, entries, results))
        replica.done = entries[-1].index
        if not replica.pending:
            replica.pending = ()  # an empty deque per group would waste memory

    def _on_applied(self, replica: Replica) -> None:
        """Notify the core and waiting reads of applied entries."""
        while replica.committed:
            message = replica.committed[0]
            entries = message.entries
            replica.applied = min(replica.done, entries[-1].index)
            if replica.applied < entries[-1].index:
                break
            del replica.committed[0]
            for response in message.responses:
                self._deliver(replica, response)
        replica.log.recent_bytes_max = self._recent_bytes_max
        replica.log.trim()
        if replica.reads is not None:
            replica.reads.open(replica.applied)
        replica.campaign_if_alone()

    def _release_backlog(self, replica: Replica, writes: list[PendingWrite]) -> None:
        """Remove finished *writes* from the backlog."""
        for write in writes:
            for backlog in (self.backlog, replica.backlog):
                backlog.add(-1, -len(write.command), -write.work_us)

    # Failures.

    def attempt(self, replica: Replica, step: Callable[[], object]) -> object:
        """Call *step*, a core method. If it raises, stop the replica and return None.

        The core may read damaged entries, which must not affect other replicas.
        """
        try:
            return step()
        except Exception as error:
            self._stop_replica(replica, error)
            return None

    def abandon(self, cause: RegattaError) -> None:
        """Fail all pending requests."""
        for replica in self.replicas:
            self.fail_pending(replica, cause)

    def _stop_replica(self, replica: Replica, error: Exception) -> None:
        """Stop *replica* after an error; the others continue."""
        if replica.failure:
            return  # only the first error is reported
        replica.failure = f"the replica of group {replica.id} has stopped: {error}"
        self.fail_pending(replica, replica.stop_error())
        self._notify_listeners(replica, [], [])
        self._on_broken(replica, error)

    def fail_pending(self, replica: Replica, cause: RegattaError) -> None:
        """Fail all pending writes and reads of *replica*."""
        self._release_backlog(replica, replica.give_up(cause))
        self._release_backlog(replica, replica.refuse(cause))
        if replica.reads is not None:
            replica.reads.fail(cause.replace(outcome=Outcome.NOT_APPLIED))
