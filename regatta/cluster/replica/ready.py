# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Carries out the decisions of replicas, in the order that Raft demands.

It has no thread, socket or clock: a node runs it over its storage threads, and the simulation over
simulated disks, network and time.
"""

import logging
import sys
from collections import deque
from collections.abc import Callable
from itertools import islice

from regatta.base import limits
from regatta.base.errors import Internal, RegattaError, StartError, Unavailable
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
from regatta.cluster.replica.queues import ApplyQueue, Checkpoints, Copies, LogQueue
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
from regatta.storage._state_machine import copy_of, stopped

logger = logging.getLogger("regatta.raft")

VOTE, APP, PROP = int(MessageType.VOTE), int(MessageType.APP), int(MessageType.PROP)
APP_RESP, SNAP = int(MessageType.APP_RESP), int(MessageType.SNAP)


class Append:
    """A MsgStorageAppend on its way to the disk."""

    def __init__(
        self, ticket: int, replica: Replica, message: Message, vote_requests: list[Message]
    ) -> None:
        self.ticket = ticket  # durable once the log has committed so many items
        self.replica = replica
        self.message = message
        self.vote_requests = vote_requests  # to send after it


class ApplyTask:
    """Work queued in the state machine: entries, a copy of the table, or a membership."""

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
        self.count = count  # of expected results
        self.taken = 0  # results received so far


def has_changes(entries: list[Entry]) -> bool:
    """Return whether one of *entries* changes the membership."""
    return any(entry.kind for entry in entries)


class ReadyHandler:
    """Runs the replicas of a node over two queues, one for the logs and one for the data.

    `run` appends the proposals of each group to its log together, and queues the writes and the
    committed entries of the cores. `take_finished` handles finished work of the queues. Neither
    waits for anything. Each does at most *slice_max* items of each kind of work, and returns
    whether there is more to do.

    An error in one replica stops that replica alone, and *on_broken* is called.
    """

    def __init__(
        self,
        run_id: int,
        log: LogQueue,
        machines: ApplyQueue,
        checkpoints: Checkpoints,
        send: Callable[[int, Message], None],
        on_broken: Callable[[Replica, Exception], None],
        copies: Copies | None = None,
        bounds: LogBounds | None = None,
        reserve: Reserve | None = None,
    ) -> None:
        """*run_id*, of 64 bits, is the random id of this process start.

        *send* is called with a group's id and a message for another member of it. *bounds* limit
        the kept logs. With *reserve*, writes are forwarded to the leader of their group, and
        followers get commit indexes a little later.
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
        self._copies = copies
        self.commit_notifier = CommitNotifier(self.by_group, send)
        self._send = self.commit_notifier.send if reserve else send
        self._on_broken = on_broken
        self._recent_bytes_max = limits.log_recent_bytes_max  # of each log
        self._scheduled: dict[Replica, None] = {}  # to run, oldest first
        # The work in the queues, oldest first.
        self._appending: deque[Append] = deque()
        self._applying: dict[int, deque[ApplyTask]] = {}  # by group
        # Group, its results, and how many of these were handled.
        self._results: deque[tuple[int, list[Result], int]] = deque()
        self.woken: list[Replica] = []  # to be ticked again
        self.waiting: list[Replica] = []  # with writes that wait for another leader
        self._forwarder = WriteForwarder(self._run_id, self._send, reserve) if reserve else None
        # Called with a group and the result of storing a piece of its copy.
        self.on_piece: Callable[[int, Result], None] | None = None
        self._checkpoints = checkpoints
        # Installed copies that are not durable yet.
        self._installed: list[tuple[int, Replica, Snapshot]] = []

    @property
    def is_busy(self) -> bool:
        """Whether the queues have work."""
        return bool(self._appending or self._applying)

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
        self.fail_pending(replica, replica.failure, Unavailable)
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
        """Pass a message of another member, or of this node's own disk, to *replica*."""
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
            logger.debug("group %d takes no writes just now", replica.id)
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
        """Note that there is a new connection to another member."""
        if replica.forwarded and replica.core.leader == node and self._forwarder is not None:
            self._forwarder.forward_again(replica)

    def on_lost_message(self, replica: Replica, message: Message) -> None:
        """Note that a message to another member was not sent."""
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
            read.fail(Internal(replica.failure))
            return
        if replica.reads is None:
            replica.reads = PendingReads(self._run_id)
        replica.reads.new.append(read)
        self.schedule(replica)

    def check_deadlines(self, replica: Replica, time_ns: int) -> bool:
        """Answer late writes, and repeat requests of reads; return whether any calls still wait."""
        if not replica.leads:
            self._release_backlog(replica, take_unwanted(replica.proposed, time_ns))
        left = check_deadlines(replica.proposed, time_ns) + check_deadlines(
            replica.pending, time_ns
        )
        if replica.forwarded:
            self._release_backlog(replica, take_late_forwarded(replica.forwarded, time_ns))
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

    @property
    def is_scheduled(self) -> bool:
        """Whether `run` has work."""
        return bool(self._scheduled)

    def take_finished(self) -> bool:
        """Handle finished work of the queues; `run` must follow."""
        has_more = self._take_appended()
        has_more |= self._take_applied()
        if self._installed:
            self._take_installed()
        if self.compactor.is_busy:
            has_more |= self.compactor.take_durable(self.slice_max)
        return has_more

    def run(self) -> bool:
        """Run the scheduled replicas, and start the queued work."""
        for replica in list(islice(self._scheduled, self.slice_max)):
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
                if not replica.has_more:  # its messages to itself were handled
                    self._scheduled.pop(replica, None)
            except Exception as error:
                self._stop_replica(replica, error)
        self._log.flush()
        self._machines.flush()
        # If no log is being written, messages that wait for it can be sent at once.
        return self._take_appended() or bool(self._scheduled)

    def _carry_out(self, replica: Replica) -> None:
        """Carry out the decisions of *replica*, each part as soon as Raft allows.

        At once: messages that need no sync, such as a leader's entries. When the log is synced:
        votes, acknowledgements, and requests for votes, since a candidate that lost its term in a
        crash could lead that term twice. When entries are applied: the answers to their callers,
        and reads that wait for them.
        """
        core = replica.core
        while not replica.failure and core.has_ready():
            ready = core.ready()
            # Sent once the append is durable, which the core lists after all of them.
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
        """Publish the leader. If this node has lost the leadership, its writes are in doubt."""
        core = replica.core
        term, leader = core.term, core.leader
        if self.leaders.set(replica.id, term, leader, not replica.is_latest):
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
        """Write an append to the log; a copy of the table must be installed before."""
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
        committed = self._log.committed
        left = self.slice_max
        while self._appending and self._appending[0].ticket <= committed:
            if not left:
                return True
            left -= 1
            done = self._appending.popleft()
            if not done.replica.failure:
                try:
                    self._send_after_sync(done)
                except Exception as error:
                    self._stop_replica(done.replica, error)
        return False

    def _send_after_sync(self, done: Append) -> None:
        replica, message = done.replica, done.message
        replica.log.written(message)
        if message.snapshot is not None and self._copies is not None:
            replica.is_installing = False
            self._copies.finish(replica.id)
        for request in done.vote_requests:
            self._send(replica.id, request)
        for response in message.responses:
            self._deliver(replica, response)

    # The state machine.

    def _apply(self, replica: Replica, message: Message) -> None:
        """Apply committed entries, except for those that were applied ahead."""
        replica.committed.append(message)
        if not replica.is_held:
            self._queue_new(replica, message.entries)

    def _queue_new(self, replica: Replica, entries: list[Entry]) -> None:
        """Queue those *entries* in the state machine that were not queued before."""
        begin = max(0, replica.queued_index + 1 - entries[0].index)
        if begin and not replica.is_latest:
            for entry in entries[:begin]:
                if entry.kind:  # the table's copy has its effect, but the core doesn't
                    self._change_membership(replica, entry)
        if begin < len(entries):
            entries = entries[begin:]
            self._queue_entries(replica, entries)
            self._add_entries_task(replica, entries)

    def _apply_ahead(self, replica: Replica, entries: list[Entry]) -> None:
        """Apply entries while the log is written.

        The entries of the only voter will be committed, unless a membership change is under way.
        The state machine hides their effects until the log is synced.
        """
        if entries[0].index == replica.queued_index + 1 and not has_changes(entries):
            self._machines.apply(replica.id, entries, self._log.queued)
            self._add_entries_task(replica, entries)

    def _add_entries_task(self, replica: Replica, entries: list[Entry]) -> None:
        replica.queued_index = entries[-1].index
        self._add_task(ApplyTask(replica, len(entries), entries))

    def _install(self, replica: Replica, message: Message) -> None:
        """Replace the applied state with a copy; the log continues after it."""
        if self._copies is None or message.snapshot is None:
            raise RuntimeError("a copy of its table has come, and this node can't take any")
        replica.is_installing = True
        self._copies.install(replica.id, message.snapshot)
        self._add_task(ApplyTask(replica, 1, None, message.snapshot))

    def replace(self, replica: Replica, copied: Snapshot) -> None:
        """Replace a table in use with a copy, and continue with the entries after it.

        *replica* must be held, and the copy must have all entries that were queued.
        """
        assert self._copies is not None
        assert replica.is_held
        self._copies.install(replica.id, copied)
        self._add_task(ApplyTask(replica, 1, None, copied))
        self._machines.flush()

    def release(self, replica: Replica) -> None:
        """Queue the entries that were held back."""
        replica.is_held = False
        for message in replica.committed:
            self._queue_new(replica, message.entries)
        self._on_applied(replica)
        self.schedule(replica)

    def _continue_after_replacement(self, replica: Replica, copied: Snapshot) -> None:
        self._release_backlog(
            replica, replica.give_up("the table was copied anew from another node")
        )
        replica.queued_index = replica.done = copied.index
        self._notify_listeners(replica, [], [])
        self.release(replica)

    def _add_task(self, work: ApplyTask) -> None:
        """Note the work whose results come next for a replica."""
        self._applying.setdefault(work.replica.id, deque()).append(work)

    def _queue_entries(self, replica: Replica, entries: list[Entry]) -> None:
        """Queue committed entries in the state machine; each has one result."""
        begin = 0
        for position in [i for i, entry in enumerate(entries) if entry.kind]:
            membership = self._change_membership(replica, entries[position])
            if membership:
                entry = entries[position]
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
                "entry %d of group %d changes nothing: %s", entry.index, replica.id, error
            )
            return b""
        replica.update_members()
        return membership

    def _take_applied(self) -> bool:
        """Handle results of the state machine. Returns whether there are more."""
        if not self._results:
            for group, results in self._machines.take_group_results():
                if group < copy_of or group >= stopped:
                    self._results.append((group, results, 0))
                elif self.on_piece is not None:
                    self.on_piece(group - copy_of, results[-1])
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
            room = work.count - work.taken
            if len(results) - begin > room:
                self._results.appendleft((group, results, begin + room))
            if begin or len(results) > room:
                results = results[begin : begin + room]
            if len(results) == room:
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
                "Regatta does not know: upgrade this node"
            )
            self._stop_replica(replica, StartError(problem))

    def _take_results(self, work: ApplyTask, results: list[Result]) -> None:
        """Handle the *results* of a replica."""
        replica, entries = work.replica, work.entries
        first = work.taken
        work.taken += len(results)
        if work.snapshot is not None and replica.is_held:
            if results[0][0]:
                self.release(replica)  # there is no such copy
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
            self._answer(replica, entries, results)
            self._on_applied(replica)
            self._check_latest(replica, entries[-1])
            self.compactor.note(replica, encoded_size(entries) + entry_bytes * len(entries))

    def _take_installed(self) -> None:
        """Continue with replicas whose installed copies are durable now."""
        while self._installed and self._installed[0][0] <= self._checkpoints.durable:
            _, replica, snapshot = self._installed.pop(0)
            if replica.failure:
                continue
            try:
                self._continue_after_install(replica, snapshot)
            except Exception as error:
                self._stop_replica(replica, error)

    def _continue_after_install(self, replica: Replica, snapshot: Snapshot) -> None:
        """Write the appends that were held back until the copy was installed."""
        # Forwarded writes may be in the copy: their entries won't be applied here.
        self._release_backlog(replica, replica.give_up("the table was copied from another node"))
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
        """Note whether this node has all acknowledged writes, so that reads needn't ask."""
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

    def _answer(self, replica: Replica, entries: list[Entry], results: list[Result]) -> None:
        """Answer the callers of *entries* with their results."""
        if replica.listeners:
            self._notify_listeners(replica, entries, results)
        count, command_bytes, work_us = complete(replica.pending, entries, results)
        for backlog in (self.backlog, replica.backlog):
            backlog.add(-count, -command_bytes, -work_us)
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
            replica.pending = ()  # a deque takes much memory in very many groups

    def _on_applied(self, replica: Replica) -> None:
        """Tell the core and waiting reads about applied entries."""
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
        """Remove *writes*, whose callers were answered, from the backlog."""
        for write in writes:
            for backlog in (self.backlog, replica.backlog):
                backlog.add(-1, -len(write.command), -write.work_us)

    # Failures.

    def attempt(self, replica: Replica, step: Callable[[], object]) -> object:
        """Call a method of a core; if it fails, stop that replica and return None.

        It may read damaged entries, which must not affect other replicas.
        """
        try:
            return step()
        except Exception as error:
            self._stop_replica(replica, error)
            return None

    def abandon(self, reason: str, kind: type[RegattaError]) -> None:
        """Fail all pending calls with an error of this *kind*."""
        for replica in self.replicas:
            self.fail_pending(replica, reason, kind)

    def _stop_replica(self, replica: Replica, error: Exception) -> None:
        """Stop *replica* after an error; the others continue."""
        if replica.failure:
            return  # only the first error is reported
        replica.failure = f"the log of group {replica.id} can't go on: {error}"
        self.fail_pending(replica, replica.failure, Internal)
        self._notify_listeners(replica, [], [])
        self._on_broken(replica, error)

    def fail_pending(self, replica: Replica, reason: str, kind: type[RegattaError]) -> None:
        """Fail all pending writes and reads of *replica*."""
        self._release_backlog(replica, replica.give_up(reason, kind))
        self._release_backlog(replica, replica.refuse(reason, kind))
        if replica.reads is not None:
            replica.reads.fail(kind(reason))
