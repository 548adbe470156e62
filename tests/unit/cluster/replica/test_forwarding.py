"""A forwarded write enters the leader's log once, however often it is sent."""

from types import SimpleNamespace
from typing import Any, cast

import pytest

from regatta.base.errors import TOO_BUSY, Reason, RegattaError, Unavailable
from regatta.cluster.replica.forwarding import WriteForwarder, unacknowledged_ns
from regatta.cluster.replica.replica import FutureWrite, Replica
from regatta.raft import Entry, Message

TERM = 5


class Node:
    """A fake replica that records sent messages. Its log accepts every proposal."""

    def __init__(self, node: int, leader: int, run: bytes) -> None:
        self.sent: list[Message] = []
        self.errors: list[RegattaError] = []
        self.log: list[bytes] = []
        core = SimpleNamespace(
            leader=leader,
            leads=node == leader,
            term=TERM,
            last_index=7,
            propose_batch=self.log.extend,
        )
        fake = SimpleNamespace(
            **{"id": 1, "node": node, "core": core, "failure": "", "taken": {}, "taken_term": 0},
            **{"awaited": {}, "applied": 7},
            **{"proposed": [], "forwarded": {}, "add_pending": lambda writes: None},
        )
        self.core: Any = core
        self.replica = cast("Replica", fake)
        self.refusal: Exception | None = None
        self.forwarder = WriteForwarder(
            run, lambda _, message: self.sent.append(message), self._reserve
        )

    def _reserve(self, *_: object) -> None:
        if self.refusal is not None:
            raise self.refusal

    def write(self, *commands: bytes) -> None:
        """Forward writes to the leader."""
        waiter = cast("Any", SimpleNamespace(done=lambda: False, set_exception=self.errors.append))
        self.replica.proposed.extend([FutureWrite(command, 1, waiter) for command in commands])
        self.forwarder.forward(self.replica)


@pytest.fixture
def follower() -> Node:
    return Node(1, 2, b"run of 1")


@pytest.fixture
def leader() -> Node:
    return Node(2, 2, b"run of 2")


def commands(node: Node) -> list[bytes]:
    """Return the commands in the log, without their write ids."""
    return [command[:-19] for command in node.log]


def test_duplicate_message_is_proposed_once(follower: Node, leader: Node) -> None:
    follower.write(b"first", b"second")
    for _ in range(2):
        leader.forwarder.take(leader.replica, follower.sent[0])
    assert commands(leader) == [b"first", b"second"]
    assert leader.sent == []


def test_writes_lost_with_connection_are_resent(follower: Node, leader: Node) -> None:
    follower.write(b"first")
    leader.forwarder.take(leader.replica, follower.sent[0])
    follower.write(b"second")  # lost in transit
    follower.forwarder.forward_again(follower.replica, 2)
    leader.forwarder.take(leader.replica, follower.sent[-1])
    assert commands(leader) == [b"first", b"second"]


def test_writes_are_resent_to_forgotten_leader(follower: Node, leader: Node) -> None:
    follower.write(b"first")  # lost in transit
    follower.core.leader = 0
    other = Node(3, 2, b"run of 3")
    for node in other, leader:
        follower.forwarder.forward_again(follower.replica, node.replica.node)
        node.forwarder.take(node.replica, follower.sent[-1])
    assert [message.to for message in follower.sent] == [2, 3, 2]
    assert (commands(leader), other.log, other.sent) == ([b"first"], [], [])


def test_write_whose_rejection_is_lost_fails(follower: Node) -> None:
    def failed_at(time_ns: int) -> list[bytes]:
        return [
            one.command for one in follower.forwarder.fail_unacknowledged(follower.replica, time_ns)
        ]

    follower.write(b"first")
    assert failed_at(5 * unacknowledged_ns) == []
    follower.write(b"second")
    assert failed_at(6 * unacknowledged_ns - 1) == []
    assert failed_at(6 * unacknowledged_ns) == [b"first"]
    assert [(error.reason, error.outcome) for error in follower.errors] == [
        ("NO_LEADER", "UNKNOWN")
    ]
    follower.core.last_index += 1  # this entry may be the second write
    assert failed_at(7 * unacknowledged_ns) == []
    follower.replica.applied += 1
    assert failed_at(7 * unacknowledged_ns) == [b"second"]


def test_writes_for_earlier_term_are_not_resent(follower: Node) -> None:
    """The same node may be re-elected, and already have the write in its log."""
    follower.write(b"first")
    follower.core.term += 1
    follower.forwarder.forward_again(follower.replica, 2)
    assert len(follower.sent) == 1
    assert len(follower.replica.forwarded) == 1


def test_former_leader_returns_only_first_attempts(follower: Node, leader: Node) -> None:
    """A resent write may already be in the log, where the next leader may keep it."""
    follower.write(b"first")
    follower.forwarder.forward_again(follower.replica, 2)
    leader.core.leads = False
    leader.forwarder.take(leader.replica, follower.sent[1])
    assert leader.sent == []
    leader.forwarder.take(leader.replica, follower.sent[0])
    assert leader.sent[0].reject
    follower.forwarder.take_back(follower.replica, leader.sent[0])
    assert [write.command for write in follower.replica.proposed] == [b"first"]


def test_leader_without_capacity_rejects_forwarded_write(follower: Node, leader: Node) -> None:
    leader.refusal = Unavailable("too busy", reason=Reason.OVERLOADED)
    follower.write(b"first")
    leader.forwarder.take(leader.replica, follower.sent[0])
    refused = follower.forwarder.take_back(follower.replica, leader.sent[0])
    assert [write.command for write in refused] == [b"first"]
    assert follower.replica.forwarded == {}
    [error] = follower.errors
    assert (str(error), error.reason, error.outcome) == ("too busy", "OVERLOADED", "NOT_APPLIED")


def test_rejection_by_older_leader_gets_reason_from_its_text(follower: Node) -> None:
    follower.write(b"first")
    context = bytes([Unavailable.code]) + TOO_BUSY.encode()
    rejected = Message(2, entries=follower.sent[0].entries, reject=True, context=context)
    follower.forwarder.take_back(follower.replica, rejected)
    [error] = follower.errors
    assert (error.reason, error.outcome) == ("TOO_MANY_WRITES", "NOT_APPLIED")


def test_forwarded_entry_without_write_id_is_ignored(leader: Node) -> None:
    message = Message(3, to=2, sender=1, term=TERM, entries=[Entry(0, 1, data=b"put")])
    leader.forwarder.take(leader.replica, message)
    assert leader.log == []
