"""Forwards writes to their group's leader, and completes them once they are applied locally.

Each entry carries the id of the waiting write, so that this node recognizes it when it is applied.
Only the leader of one specific term accepts the entry. So once an entry of a later term is applied,
unapplied writes of earlier terms never will be applied, and may be forwarded again.

After a reconnect, all outstanding writes are sent again. Their numbers increase and a connection
preserves their order, so the leader drops duplicates by comparing with the last number. The leader
sends rejected writes back. If that message is lost, the writes fail after a while, since not every
caller has a deadline.

A rejection has its gRPC code and text in the message's context, and its details in one more entry.
That entry has no write's id, so versions up to 0.8 ignore it.
"""

from collections.abc import Callable
from itertools import takewhile

from regatta.base import limits
from regatta.base.error_encoding import encode_details, received_error
from regatta.base.errors import Outcome, Reason, RegattaError, Unavailable
from regatta.cluster.replica._pending import (
    Deadline,
    PendingWrite,
    complete_forwarded,
    forward,
    forward_again,
    has_waiter,
    take_back,
    take_lost,
    take_new,
)
from regatta.cluster.replica.replica import Replica, Result
from regatta.raft import Entry, Message, MessageType, ProposalDropped

again = b"again"  # marks a message that may be a duplicate
# A write that is in no local entry fails after once or twice this time.
unacknowledged_ns = 15 * 10**9
NOT_RESPONDED = "the table's leader has not responded to this node: the write may still take effect"

# Reserves space for writes, given their bytes, work and count. Raises if they are rejected.
Reserve = Callable[[Replica, int, int, int], None]


class RemoteWrite(PendingWrite):
    """A write forwarded by another node, which also responds to the client."""

    __slots__ = ()

    def complete(self, code: int, failure_branch: bool, payload: bytes) -> int:
        """Do nothing: the forwarding node responds when it applies the entry."""
        return 0

    def fail(self, error: RegattaError) -> int:
        """Do nothing: the forwarding node detects the loss in the next term."""
        return 0

    def check_deadline(self, time_ns: int, is_dropped: bool) -> Deadline:
        """Leave the deadline to the forwarding node."""
        return Deadline.SETTLED


class WriteForwarder:
    """Forwards writes, and accepts forwarded ones."""

    def __init__(self, run: bytes, send: Callable[[int, Message], None], reserve: Reserve) -> None:
        """*run* is this process's run id. *reserve* reserves space for writes, or raises."""
        self._run = run
        self._send = send
        self._reserve = reserve
        self._next = 1
        # `_next` at the last two checks for unacknowledged writes, and when the next one is due.
        self._old = self._recent = self._check_ns = 0

    def forward(self, replica: Replica) -> None:
        """Send proposed writes to the group's leader, if one is known."""
        core = replica.core
        if not core.leader or core.leader == replica.node:
            return
        writes = replica.proposed.copy()
        replica.proposed.clear()
        entries = forward(writes, self._run, self._next, core.term, replica.forwarded)
        self._next += len(entries)
        for part in in_parts(entries):
            self._send(replica.id, message_to(replica, core.leader, part))

    def forward_again(self, replica: Replica, node: int) -> None:
        """Resend outstanding writes after reconnecting to *node*, if it may be the leader.

        This node forgets a leader that is silent, but the leader may keep its term. Any other node
        ignores the message.
        """
        core = replica.core
        if core.leader and core.leader != node:
            return
        for part in in_parts(forward_again(replica.forwarded, self._run, core.term)):
            if part:
                self._send(replica.id, message_to(replica, node, part, again))

    def fail_unacknowledged(self, replica: Replica, time_ns: int) -> list[PendingWrite]:
        """Fail and return the writes that were forwarded long ago, and have not come back."""
        if time_ns >= self._check_ns:
            self._old, self._recent = self._recent, self._next
            self._check_ns = time_ns + unacknowledged_ns
        if not replica.core.leader or replica.applied < replica.core.last_index:
            return []  # they may be waiting for an election, or for the disk
        numbers = list(takewhile(lambda number: number < self._old, replica.forwarded))
        writes = [replica.forwarded.pop(number) for number in numbers]
        for write in writes:
            write.fail(Unavailable(NOT_RESPONDED, reason=Reason.NO_LEADER, outcome=Outcome.UNKNOWN))
        return writes

    def take(self, replica: Replica, message: Message) -> list[PendingWrite]:
        """Propose another node's writes, or send them back with the reason.

        Return the writes for which space was reserved but which are not in the log.
        """
        core, entries = replica.core, message.entries
        writes: list[PendingWrite] = []
        reason = b""
        if core.leads and core.term == message.term and not replica.failure:
            if replica.taken_term != core.term:
                replica.taken_term, replica.taken = core.term, {}
            entries = take_new(entries, replica.taken)
            if not entries:
                return []
            size, work_us = (
                sum(len(entry.data) for entry in entries),
                sum(other.index for other in entries),
            )
            try:
                self._reserve(replica, size, work_us, len(entries))
                writes = [RemoteWrite(entry.data, entry.index) for entry in entries]
                core.propose_batch([entry.data for entry in entries])
            except ProposalDropped:
                replica.dropped_proposal_count += len(entries)
            except RegattaError as error:
                reason = bytes([error.code]) + str(error).encode()
                entries = [*entries, Entry(data=encode_details(error))]
            else:
                replica.add_pending(writes)
                replica.awaited[message.sender] = core.last_index
                return []
        elif message.context:
            return []  # it may have been accepted the first time
        self._send(replica.id, message_to(replica, message.sender, entries, reason, reject=True))
        return writes

    def take_back(self, replica: Replica, message: Message) -> list[PendingWrite]:
        """Handle writes that the leader sent back. Return those that are permanently rejected."""
        writes = take_back(replica.forwarded, self._run, message.entries)
        if not message.context:
            replica.proposed.extend(writes)
            return []
        details = b"".join(
            entry.data for entry in message.entries[-1:] if not has_waiter(entry.data)
        )
        error = received_error(message.context[0], message.context[1:].decode(), details)
        error.outcome = Outcome.NOT_APPLIED  # the writes are in no log
        for write in writes:
            write.fail(error)
        return writes

    def note_applied(
        self, replica: Replica, entries: list[Entry], results: list[Result]
    ) -> list[PendingWrite]:
        """Complete and return the applied writes that this node forwarded."""
        done = complete_forwarded(replica.forwarded, self._run, entries, results)
        replica.proposed.extend(take_lost(replica.forwarded, entries[-1].term))
        return done


def message_to(
    replica: Replica, node: int, entries: list[Entry], reason: bytes = b"", *, reject: bool = False
) -> Message:
    """Return a message with forwarded or returned writes."""
    return Message(
        MessageType.PROP,
        to=node,
        sender=replica.node,
        term=replica.core.term,
        entries=entries,
        reject=reject,
        context=reason,
    )


def in_parts(entries: list[Entry]) -> list[list[Entry]]:
    """Split *entries* into lists that each fit into one message."""
    parts: list[list[Entry]] = [[]]
    size = 0
    for entry in entries:
        size += len(entry.data)
        if size > limits.peer_frame_bytes and parts[-1]:
            parts.append([])
            size = len(entry.data)
        parts[-1].append(entry)
    return parts
