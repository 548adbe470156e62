"""ReadyHandler with a real log and fake peers: when messages are sent and callers notified."""

import asyncio
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.cluster.replica._pending import Deadline, PendingWrite, assign_indexes, complete
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.cluster.replica.opening import open_replica
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import PendingRead, Replica, rounds_max
from regatta.raft import ConfState, Entry, Message, MessageType, encode_conf_state
from regatta.storage import TableState
from regatta.storage.opening import open_stores
from regatta.storage.threads import StorageThreads
from testing.waiting import wait_until

GROUP = 1000  # the catalogue's group, which exists without a table
MEMBERS = encode_conf_state(ConfState(voters=(1, 2, 3)))


class Read(PendingRead):
    """Records the applied index at which it began."""

    is_wanted = True

    def __init__(self, replica: Replica) -> None:
        self.replica = replica
        self.begun: list[int] = []

    def begin(self) -> None:
        self.begun.append(self.replica.applied)


class Write(PendingWrite):
    """Records its outcome."""

    def __init__(self, command: bytes = b"command") -> None:
        super().__init__(command, 1)
        self.reported = ""

    def complete(self, code: int, failure_branch: bool, payload: bytes) -> int:
        self.reported += "done"
        return 0

    def fail(self, error: RegattaError) -> int:
        self.reported += str(error)
        return 0

    def check_deadline(self, time_ns: int, is_dropped: bool) -> Deadline:
        return Deadline.OVER if time_ns > 5 else Deadline.WAITS


class Member:
    """Node 1 of three. Its storage threads run only once the test starts them."""

    def __init__(self, directory: Path, members: bytes = MEMBERS, **options: Any) -> None:
        self.stores = open_stores(directory / "log", directory / "data")
        self.storage = StorageThreads(self.stores)
        self.sent: list[Message] = []
        self.handler = ReadyHandler(
            0,
            self.storage.log,
            self.storage.machine,
            self.storage.checkpointer,
            lambda _, message: self.sent.append(message),
            self._raise,
            **options,
        )
        table = TableState(b"", GROUP, 0, 0, 0, 0, 0, members)
        self.replica = open_replica(
            table, self.storage.log.group(GROUP, None), 1, ClusterConfig((1,))
        )
        self.handler.add(self.replica)

    def _raise(self, _: Replica, error: Exception) -> None:
        raise error

    def hear(self, kind: MessageType, sender: int, term: int, **fields: Any) -> None:
        message = Message(kind, to=1, sender=sender, term=term, **fields)
        self.handler.step(self.replica, message)
        self.handler.run()

    def kinds_sent(self) -> list[MessageType]:
        """Return the types of the messages sent since the last call."""
        sent, self.sent = self.sent, []
        return [MessageType(message.type) for message in sent]

    def finish(self) -> None:
        """Wait until the storage threads have finished all queued work."""

        def is_finished() -> bool:
            if not (self.handler.is_busy or self.handler.has_work()):
                return True
            self.handler.take_finished()
            self.handler.run()
            return False

        wait_until(is_finished)

    def lead(self) -> None:
        """Win the election of term 1 with node 2's vote."""
        self.storage.start()
        self.replica.core.campaign()
        self.handler.schedule(self.replica)
        self.handler.run()
        self.hear(MessageType.PRE_VOTE_RESP, 2, 1)
        self.finish()
        self.hear(MessageType.VOTE_RESP, 2, 1)
        self.finish()
        assert self.replica.leads

    def propose(self, write: Write) -> None:
        self.replica.proposed.append(write)
        for backlog in (self.handler.backlog, self.replica.backlog):
            backlog.add(1, len(write.command), write.work_us)
        self.handler.schedule(self.replica)
        self.handler.run()


@contextmanager
def member_in(directory: Path, members: bytes = MEMBERS, **options: Any) -> Iterator[Member]:
    member = Member(directory, members, **options)
    try:
        yield member
    finally:
        assert asyncio.run(member.storage.close())
        member.stores.close()


def test_vote_requests_wait_for_term_sync(tmp_path: Path) -> None:
    with member_in(tmp_path) as member:
        member.replica.core.campaign()
        member.handler.schedule(member.replica)
        member.handler.run()
        assert member.kinds_sent() == [MessageType.PRE_VOTE] * 2  # pre-votes need no sync
        member.hear(MessageType.PRE_VOTE_RESP, 2, 1)
        assert member.replica.core.term == 1
        member.handler.take_finished()
        member.handler.run()
        assert member.kinds_sent() == []
        member.storage.start()
        member.finish()
        assert member.kinds_sent() == [MessageType.VOTE] * 2


def follow_stream(member: Member, count: int, data: bytes = b"") -> None:
    """Receive entries one by one; each append commits the previous entry."""
    member.storage.start()
    for index in range(count):
        fields = {"index": index, "log_term": min(index, 1), "commit": index}
        member.hear(MessageType.APP, 2, 1, entries=[Entry(1, index + 1, 0, data)], **fields)
        wait_until(lambda: member.storage.log.committed == member.storage.log.queued)
        member.handler.take_finished()
        member.handler.run()


@pytest.mark.parametrize("cause", ["timer", "last entry", "read", "listener"])
def test_follower_delays_entries_until_they_are_needed(tmp_path: Path, cause: str) -> None:
    with member_in(tmp_path, reserve=print) as member:
        follow_stream(member, 4)
        assert (member.replica.queued_index, member.handler.has_delayed()) == (0, True)
        if cause == "timer":
            member.handler.release_delayed()
        elif cause == "read":
            member.handler.read_when_latest(member.replica, Read(member.replica))
            member.handler.run()
        elif cause == "listener":
            member.replica.listeners.append(lambda *_: None)
            member.hear(MessageType.HEARTBEAT, 2, 1, commit=3)
        else:
            member.hear(MessageType.APP, 2, 1, index=4, log_term=1, commit=4)
        assert not member.handler.has_delayed()
        member.finish()
        assert member.replica.applied == 3 + (cause == "last entry")


def test_follower_delays_a_limited_amount(tmp_path: Path) -> None:
    with member_in(tmp_path, reserve=print) as member:
        follow_stream(member, 3, bytes(limits.delayed_apply_bytes_max // 2))
        assert (member.replica.queued_index, member.handler.has_delayed()) == (2, False)


def test_leader_sends_entries_before_syncing_them(tmp_path: Path) -> None:
    with member_in(tmp_path) as member:
        member.lead()
        member.hear(MessageType.APP_RESP, 2, 1, index=1)
        member.finish()
        member.kinds_sent()
        member.propose(Write())
        assert member.kinds_sent().count(MessageType.APP) >= 1


@pytest.mark.parametrize("is_kept", [True, False])
def test_next_leader_decides_outcome_of_writes_in_doubt(tmp_path: Path, is_kept: bool) -> None:
    with member_in(tmp_path) as member:
        member.lead()
        in_the_log, too_late = Write(), Write()
        member.propose(in_the_log)
        index = member.replica.core.last_index
        member.hear(MessageType.HEARTBEAT, 2, 2)
        member.propose(too_late)
        assert too_late.reported == "node 2 leads the table: nothing was written"
        assert in_the_log.reported == ""
        before = index if is_kept else index - 1
        entries = [Entry(2, before + 1, 0, b"")]
        member.hear(
            MessageType.APP, 2, 2, index=before, log_term=1, entries=entries, commit=before + 1
        )
        member.finish()
        assert in_the_log.reported == ("done" if is_kept else too_late.reported)
        for backlog in (member.handler.backlog, member.replica.backlog):
            assert (backlog.count, backlog.bytes, backlog.work_us) == (0, 0, 0)


def test_write_waits_while_there_is_no_leader(tmp_path: Path) -> None:
    with member_in(tmp_path) as member:
        write = Write()
        member.propose(write)
        member.lead()
        assert write.reported == ""
        member.hear(MessageType.APP_RESP, 2, 1, index=2)
        member.finish()
        assert write.reported == "done"


def test_write_that_times_out_without_leader_is_dropped(tmp_path: Path) -> None:
    with member_in(tmp_path) as member:
        write = Write()
        member.propose(write)
        assert member.handler.check_deadlines(member.replica, 5)
        assert member.replica.proposed == [write]
        assert not member.handler.check_deadlines(member.replica, 6)
        assert member.replica.proposed == []
        assert (member.handler.backlog.count, member.replica.backlog.bytes) == (0, 0)


def test_sole_voter_serves_reads_after_applying_entry_of_own_term(
    tmp_path: Path,
) -> None:
    with member_in(tmp_path, encode_conf_state(ConfState(voters=(1,)))) as member:
        first, second = Read(member.replica), Read(member.replica)
        member.handler.read_when_latest(member.replica, first)
        member.handler.run()
        assert first.begun == []
        member.storage.start()
        member.finish()
        assert first.begun == [1]
        member.handler.read_when_latest(member.replica, second)
        assert second.begun == [1]


def test_lost_read_index_request_is_retried(tmp_path: Path) -> None:
    with member_in(tmp_path) as member:
        member.lead()
        member.hear(MessageType.APP_RESP, 2, 1, index=1)
        member.finish()
        member.handler.read_when_latest(member.replica, Read(member.replica))
        member.handler.run()
        reads = member.replica.reads
        assert reads is not None
        for _ in range(3 * rounds_max):
            assert member.handler.check_deadlines(member.replica, 0)
            member.handler.run()
        assert reads.count == 4


def test_linearizable_read_begins_after_quorum_confirms_leader(tmp_path: Path) -> None:
    with member_in(tmp_path) as member:
        member.lead()
        member.hear(MessageType.APP_RESP, 2, 1, index=1)
        member.finish()
        read = Read(member.replica)
        member.kinds_sent()
        member.handler.read_when_latest(member.replica, read)
        member.handler.run()
        assert read.begun == []
        heartbeat = next(message for message in member.sent if message.to == 2)
        assert heartbeat.type == MessageType.HEARTBEAT
        response = Message(
            MessageType.HEARTBEAT_RESP, to=1, sender=2, term=1, context=heartbeat.context
        )
        member.handler.step(member.replica, response)
        member.handler.run()
        assert read.begun == [1]


REPLACED = "the log entry was overwritten by another leader: nothing was written"
SKIPPED = "a snapshot replaced the table's log: the write may still have taken effect"


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        (Entry(3, 7, data=b"command"), "done"),
        (Entry(4, 7, data=b"another"), REPLACED),
        (Entry(4, 6, data=b"earlier"), ""),
        (Entry(4, 8, data=b"later"), SKIPPED),
    ],
    ids=["own entry", "other term", "earlier index", "later index"],
)
def test_write_is_completed_by_its_own_entry(entry: Entry, expected: str) -> None:
    write = Write()
    assign_indexes([write], 7, 3)
    pending: deque[PendingWrite] = deque([write])
    assert complete(pending, [entry], [(0, False, b"")]) == ((1, 7, 1) if expected else (0, 0, 0))
    assert write.reported == expected
    assert len(pending) == (not expected)
