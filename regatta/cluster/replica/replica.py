# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""One replica of a Raft group: its core, its log, and its pending writes and reads."""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeAlias

from regatta.base import effects
from regatta.base.error_encoding import native_error
from regatta.base.errors import Internal, Outcome, Reason, RegattaError, Unavailable
from regatta.base.wire._command import revision_of_result
from regatta.cluster.replica._pending import Backlog, Deadline, PendingWrite, assign_indexes
from regatta.cluster.replica.log_holds import LogHolds
from regatta.raft import Core, Entry, Message, ProposalDropped, Role, StableLog

rounds_max = 10  # rounds of 0.1 s until a read index request counts as lost

Result: TypeAlias = tuple[int, bool, bytes]  # an entry's packed status, failure branch and payload


@dataclass(frozen=True, slots=True)
class Applied:
    """The result of an applied proposal."""

    index: int  # log index
    failure_branch: bool  # a transaction's comparisons were false, or a created table existed
    result: bytes  # an encoded CommandResult

    @property
    def revision(self) -> int:
        """The revision that the entry wrote."""
        return revision_of_result(self.result, self.index)


class FutureWrite(PendingWrite):
    """A write whose result is set in a future. The caller checks its deadline."""

    __slots__ = ("effects", "waiter")

    def __init__(self, command: bytes, work_us: int, waiter: asyncio.Future[Applied]) -> None:
        super().__init__(command, work_us)
        self.waiter, self.effects = waiter, effects.current()
        self.effects.begin_step()

    def complete(self, code: int, failure_branch: bool, payload: bytes) -> int:
        """Set the result: an encoded CommandResult, or an error message."""
        if self.waiter.done():
            return 0
        if code:
            self.fail(native_error(code, payload))
        else:
            self.waiter.set_result(Applied(self.index, failure_branch, payload))
        return 0

    def fail(self, error: RegattaError) -> int:
        """Set the error: the write was not applied, or its outcome is unknown."""
        if not self.waiter.done():
            self.effects.fail_step(error)
            self.waiter.set_exception(error)
        return 0

    def check_deadline(self, time_ns: int, is_dropped: bool) -> Deadline:
        """Return OVER if the caller has stopped waiting. The caller enforces the deadline."""
        return Deadline.OVER if self.waiter.done() else Deadline.SETTLED


class PendingRead:
    """A linearizable read that waits for earlier writes. Subclasses notify the caller."""

    __slots__ = ()

    def begin(self) -> None:
        """Read now: all writes acknowledged before the read are applied."""
        raise NotImplementedError

    def fail(self, error: RegattaError) -> None:
        """Report that the read cannot begin."""
        raise NotImplementedError

    @property
    def is_wanted(self) -> bool:
        """Whether the caller still waits."""
        raise NotImplementedError


class Replica:
    """This node's replica of one group."""

    def __init__(
        self, group_id: int, node: int, core: Core, stable: StableLog, applied: int
    ) -> None:
        self.id = group_id
        self.node = node
        self.core = core
        self.log = stable
        self.log_holds = LogHolds()
        self.applied = applied
        self.first_term = core.term  # the term when this node started
        # The state machine may be ahead of the core: the last index that was queued in it, and the
        # last one that it has applied.
        self.queued_index = self.done = applied
        self.committed: list[Message] = []  # entries not yet reported to the core as applied
        self.has_members = False  # if false, the replica needs a snapshot first
        self.is_alone = False  # this node is the only voter
        self.is_only_member = False  # and there are no learners
        self.former_members_index = 0  # the last index that former members may have served reads at
        # This node has all acknowledged writes: it is the only member, leads, and has applied an
        # entry of its own term and all that former members may have.
        self.is_latest = False
        self.is_asleep = False  # the group is idle and needs no ticks
        self.failure = ""  # why it has stopped
        self.is_deleted = False  # it has stopped because its table was deleted
        self.backlog = Backlog()  # its share of the node's backlog
        # Not in the log yet: they wait for the end of the loop's iteration, and for a leader.
        self.proposed: list[PendingWrite] = []
        # In the log and awaiting a result, ordered by index.
        self.pending: deque[PendingWrite] | tuple[()] = ()
        # Writes that were pending when this node lost leadership.
        self.in_doubt: list[PendingWrite] = []
        # Forwarded to the leader and awaiting a result, by write number.
        self.forwarded: dict[int, PendingWrite] = {}
        # The last write number received from each peer run, in the term that this node leads.
        self.taken: dict[bytes, int] = {}
        self.taken_term = 0
        self.awaited: dict[int, int] = {}  # the last index of the writes forwarded by each node
        self.reads: PendingReads | None = None  # waiting linearizable reads
        self.is_installing = False  # installing a snapshot, until the log starts after it
        # Appends held back until that snapshot is installed.
        self.held_appends: list[tuple[Message, list[Message]]] = []
        # If set, no entries are applied until a snapshot has replaced the table.
        self.is_held = False
        self.replacement_count = 0  # how often that has happened; the old data may have been wrong
        # Called with applied entries before their callers get a response. Called with empty lists
        # after a snapshot has replaced the table, the table was deleted, or the replica stopped.
        self.listeners: list[Callable[[list[Entry], list[Result]], None]] = []
        self.on_members: Callable[[Replica], None] | None = None  # called when they have changed
        # An applied index, and the time of the last write up to it; a cache for readers of the log.
        self.last_write = (0, 0)
        # Counters for metrics, since the start.
        self.dropped_proposal_count = 0  # proposals that never entered a log
        self.rejected_append_count = 0  # appends rejected because the logs differ
        self.leader_change_count = 0  # terms whose leader this node has learned of
        self.led_term = 0  # the last of them
        self.update_members()

    def update_members(self) -> None:
        """Update the attributes that depend on the membership."""
        members = self.core.conf_state
        self.has_members = bool(members.voters)
        self.is_alone = members.voters == (self.node,) and not members.voters_outgoing
        is_only_member = self.is_alone and not members.learners
        if is_only_member and not self.is_only_member:
            self.former_members_index = self.core.last_index
        self.is_only_member = is_only_member
        self.is_latest = self.is_latest and is_only_member
        if self.on_members is not None:
            self.on_members(self)

    @property
    def leads(self) -> bool:
        """Whether this node leads the group."""
        return self.core.leads

    @property
    def has_elected(self) -> bool:
        """Whether the leader was elected with this node's vote, since this node started."""
        core = self.core
        return bool(core.leader) and core.leader == core.vote and core.term > self.first_term

    @property
    def has_begun_term(self) -> bool:
        """Whether an entry of the current term, and thus every earlier entry, is applied.

        It is False while the log catches up with an entry or a snapshot that was applied first.
        """
        is_logged = self.log.compacted_index <= self.applied <= self.log.last_index()
        return bool(is_logged and self.log.term(self.applied) == self.core.term)

    @property
    def has_more(self) -> bool:
        """Whether there is work for `ReadyHandler.run`."""
        return bool(self.proposed or (self.reads and self.reads.new) or self.core.has_ready())

    @property
    def is_recovered(self) -> bool:
        """Whether all writes known to have been acknowledged before the restart are applied.

        Only a sole voter knows that its whole log is committed, once it leads. A stopped replica
        has nothing to apply.
        """
        if self.failure:
            return True
        if self.is_alone:
            return self.leads and self.applied == self.core.last_index
        return bool(self.applied >= self.core.committed)

    def campaign_if_alone(self) -> None:
        """Campaign if this is the only voter and still a follower.

        Campaigning fails while a committed membership change is unapplied, so call again later.
        """
        if self.is_alone and not self.core.leads and self.core.role == Role.FOLLOWER:
            self.core.campaign()

    def enter_log(self) -> list[PendingWrite]:
        """Append all proposals to the log, if this node leads.

        Fail and return the writes that this node can never append.
        """
        if not self.proposed:
            return []
        leader = self.core.leader
        if self.failure:
            return self.refuse(self.stop_error())
        if leader != self.node:
            # Without a leader they wait for one.
            moved = Unavailable(f"node {leader} leads the table", reason=Reason.LEADER_CHANGED)
            return self.refuse(moved) if leader else []
        if self.core.lead_transferee:
            return []  # they wait for the end of the transfer
        try:
            self.core.propose_batch([write.command for write in self.proposed])
        except ProposalDropped:
            self.dropped_proposal_count += len(self.proposed)
            return self.refuse(Unavailable("the table is not accepting writes right now"))
        self.add_pending(self.proposed)
        self.proposed.clear()
        return []

    def add_pending(self, writes: list[PendingWrite]) -> None:
        """Mark *writes*, the newest entries of the log, as pending."""
        assign_indexes(writes, self.core.last_index - len(writes) + 1, self.core.term)
        if isinstance(self.pending, tuple):
            self.pending = deque(writes)
        else:
            self.pending.extend(writes)

    def stop_error(self) -> RegattaError:
        """Return the error for requests to a replica that has stopped."""
        if self.is_deleted:
            return Unavailable(self.failure, reason=Reason.TABLE_GONE)
        return Internal(self.failure, reason=Reason.REPLICA_FAILED)

    def refuse(self, cause: RegattaError) -> list[PendingWrite]:
        """Fail the writes that are not in the log, and return them."""
        refused = self.proposed.copy()
        self.proposed.clear()
        for write in refused:
            write.fail(cause.replace(f"{cause}: nothing was written", outcome=Outcome.NOT_APPLIED))
        return refused

    def give_up(self, cause: RegattaError) -> list[PendingWrite]:
        """Fail the writes that are in a log, and may still take effect; return them."""
        given_up = [*self.pending, *self.in_doubt, *self.forwarded.values()]
        self.pending = ()
        self.in_doubt.clear()
        self.forwarded.clear()
        for write in given_up:
            write.fail(
                cause.replace(f"{cause}: the write may still take effect", outcome=Outcome.UNKNOWN)
            )
        return given_up


class PendingReads:
    """One group's linearizable reads that are waiting to begin.

    All reads of one loop iteration share a read index request to the leader. A lost request is
    retried.
    """

    def __init__(self, run_id: bytes) -> None:
        """*run_id* distinguishes responses to this process from those to an earlier process."""
        self.run_id = run_id
        self.count = 0  # requests sent
        self.rounds = 0  # retry rounds so far
        self.new: list[PendingRead] = []
        # By request context, with the round in which the request was sent.
        self.asked: dict[bytes, tuple[int, list[PendingRead]]] = {}
        self.overdue: list[bytes] = []  # contexts of the requests to send again
        # Each with the index that must be applied first.
        self.confirmed: deque[tuple[int, list[PendingRead]]] = deque()
        self.repeated_count = 0  # requests retried for lack of a response

    def __len__(self) -> int:
        """Return the number of new reads plus the number of pending requests."""
        return len(self.new) + len(self.asked) + len(self.confirmed)

    def ask(self, core: Core) -> None:
        """Request the index for the new reads, and repeat the overdue requests."""
        while self.overdue:
            self.count += 1
            core.read_index(self.overdue.pop())
        if self.new:
            self.count += 1
            context = self.run_id + self.count.to_bytes(8, "big")
            self.asked[context], self.new = (self.rounds, self.new), []
            core.read_index(context)

    def ask_lost_again(self) -> None:
        """Retry requests that have had no response for several rounds. Drop abandoned reads.

        A retry keeps its context, so that a response that is merely late still counts. That is
        safe because no read joins a request once it has been sent.
        """
        self.rounds += 1
        for context, (asked_round, reads) in list(self.asked.items()):
            if asked_round > self.rounds - rounds_max:
                continue
            self.repeated_count += 1
            if wanted := [read for read in reads if read.is_wanted]:
                self.asked[context] = self.rounds, wanted
                self.overdue.append(context)
            else:
                del self.asked[context]

    def ask_again(self) -> None:
        """Replace all requests with one to a new leader. Drop abandoned reads."""
        self.repeated_count += len(self.asked)
        self.new += [read for _, reads in self.asked.values() for read in reads if read.is_wanted]
        self.asked.clear()

    def confirm(self, context: bytes, index: int) -> None:
        """Let the reads of a request begin once *index* is applied."""
        if context in self.asked:
            self.confirmed.append((index, self.asked.pop(context)[1]))

    def open(self, applied: int) -> None:
        """Begin the reads whose index is applied."""
        while self.confirmed and self.confirmed[0][0] <= applied:
            for read in self.confirmed.popleft()[1]:
                read.begin()

    def fail(self, error: RegattaError) -> None:
        """Fail all reads."""
        self.confirmed.append((0, self.new))
        self.confirmed.extend(self.asked.values())
        self.new = []
        self.asked.clear()
        while self.confirmed:
            for read in self.confirmed.popleft()[1]:
                read.fail(error)
