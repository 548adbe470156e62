"""Fuzzes native writes over HTTP/2, with a fake group that completes them at random."""

import time
from collections.abc import Callable
from random import Random
from typing import Any

from google.protobuf.message import DecodeError

from regatta.base import limits
from regatta.base.errors import Code, Internal
from regatta.base.http2 import Session
from regatta.cluster.replica._cluster_clock import ClusterClock
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica._pending import Backlog, check_deadlines
from regatta.pb.mvcc_pb2 import Command, CommandResult, KeyValue, Txn
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, TxnRequest
from regatta.tables.kv._write import SessionWrite, WriteHandler
from tests.fuzz import messages, txns
from tests.fuzz.mutation import below, pick
from tests.integration.daemon.model import Refusal, check_lengths, check_names

GROUP = 10001
Request = PutRequest | DeleteRangeRequest | TxnRequest
REQUESTS: tuple[type[Request], ...] = (PutRequest, DeleteRangeRequest, TxnRequest, TxnRequest)
RESULTS = (
    b"",
    CommandResult(revision=3).SerializeToString(),
    b"\x0a\x02\x12\x00" * 3 + b"\x10\x03",
    b"\x0a\x04\x1a\x02\x08\x07",
    b"\x0a\xff",
)


class Log:
    """A fake Raft group that only collects proposals."""

    id = GROUP

    def __init__(self) -> None:
        self.proposed: list[SessionWrite] = []
        self.backlog = Backlog()


class Writes:
    """A write handler and the writes that it has proposed."""

    def __init__(self, leaders: Leaders, table: bytes = messages.TABLE) -> None:
        self.log = Log()
        self.queue = Backlog()
        self.queue.is_open, self.queue.reserve_space = True, self.reserve_space
        groups: Any = {table: self.log}
        self.clock = ClusterClock()  # writes with a TTL are declined until it is open
        self.handler = WriteHandler(
            *(self.queue, groups, frozenset(), lambda group: None, 1, leaders),
            clock=self.clock,
            knows_added_ttls=lambda: True,
        )

    def reserve_space(self, size: int, count: int, _adds_data: object) -> bool:
        """Report that the disk has space for *count* commands."""
        return size > 0 and count > 0

    def respond_to_some(self, chance: Random) -> None:
        """Complete some pending writes, in random order and with random outcomes."""
        waiting = self.log.proposed
        while waiting and chance.random() < 0.9:
            write = waiting.pop(below(chance, len(waiting)))
            turn = chance.random()
            if turn < 0.7:
                write.complete(Code.OK, chance.random() < 0.5, pick(chance, RESULTS))
            elif turn < 0.8:
                write.complete(Code.RESOURCE_EXHAUSTED, False, b"too much \xe2\x82\xac\n")
            elif turn < 0.9:
                write.fail(Internal("gone"))
            else:
                check_deadlines([write], time.monotonic_ns())
        if chance.random() < 0.1:
            check_deadlines(waiting, time.monotonic_ns())

    def forget(self) -> None:
        """Drop the pending writes."""
        self.log.proposed.clear()
        for queue in (self.queue, self.log.backlog):
            queue.count = queue.bytes = queue.work_us = 0


def proper_request(chance: Random, kind: type[Request]) -> Request:
    """Return a well-formed request of the given kind."""
    key, value = pick(chance, messages.KEYS), pick(chance, messages.VALUES)
    flag = chance.random() < 0.1
    if kind is PutRequest:
        return PutRequest(table=messages.TABLE, key=key, value=value, prev_kv=flag)
    if kind is DeleteRangeRequest:
        end = pick(chance, messages.ENDS)
        return DeleteRangeRequest(
            table=messages.TABLE, key=key, range_end=end, prev_kv=flag, count=not flag
        )
    txn = messages.transaction(chance)
    return TxnRequest(
        table=messages.TABLE, compare=txn.compare, success=txn.success, failure=txn.failure
    )


def expected_command(kind: type[Request], body: bytes) -> Command | None:
    """Return the command that a request may propose, or None if it must propose nothing."""
    try:
        request = kind.FromString(body)
        if request.table != messages.TABLE:
            return None
        if isinstance(request, TxnRequest):
            txns.check_rules(request)
            if request.revision or request.time_ms:
                return None
            return Command(
                table=request.table,
                type=Command.TXN,
                txn=Txn(compare=request.compare, success=request.success, failure=request.failure),
            )
        check_names(request)
        check_lengths(request, "key", *(["value"] if isinstance(request, PutRequest) else []))
    except (DecodeError, Refusal):
        return None
    if isinstance(request, PutRequest):
        pair = KeyValue(key=request.key, value=request.value)
        return Command(table=request.table, kv=pair)
    return Command(
        table=request.table,
        type=Command.DELETE,
        kv=KeyValue(key=request.key),
        range_end=request.range_end,
        count=request.count,
    )


def expected_author(request: Request) -> bytes:
    """Return the author of a write at a node without an ACL file."""
    if not (request.forwarded_for or request.forwarded_by):
        return b""
    author = (request.forwarded_for or b"anonymous") + b" via follower " + request.forwarded_by
    return author[-limits.author_bytes_max :]


def is_for_the_router(kind: type[Request], body: bytes) -> bool:
    """Return whether a request needs Python: it may return values, take steps, or be logged."""
    request = kind.FromString(body)
    if isinstance(request, DeleteRangeRequest) and request.range_end:
        return True
    if not isinstance(request, TxnRequest):
        return request.prev_kv
    all_of_them = [*request.success, *request.failure]
    kinds = {operation.WhichOneof("request") for operation in all_of_them} - {None}
    return (
        not kinds
        or "request_range" in kinds
        or len(body) > limits.slice_bytes_max
        or any(
            operation.request_put.prev_kv or operation.request_delete_range.prev_kv
            for operation in all_of_them
        )
    )


def check(writes: Writes, ask: Callable[[type[Request], bytes], Session], chance: Random) -> None:
    """Send one request with *ask*, compare its proposal with the model, and complete it."""
    kind = pick(chance, REQUESTS)
    request = proper_request(chance, kind)
    if chance.random() < 0.2:
        request.forwarded_for = pick(chance, messages.NAMES)
        request.forwarded_by = pick(chance, messages.NAMES)
    proper = request.SerializeToString()
    body = messages.changed(chance, proper)
    session = ask(kind, body)
    proposed = [write.command for write in writes.log.proposed]
    expected = expected_command(kind, body)
    if proposed:
        assert expected is not None, "proposed an invalid request"
        (command,) = map(Command.FromString, proposed)
        assert command.written_ms > 0
        expected.written_ms = command.written_ms
        expected.author = expected_author(kind.FromString(body))
        assert command == expected
        assert not is_for_the_router(kind, body)
    elif body == proper and expected is not None:
        assert is_for_the_router(kind, body), "declined a request it must serve"
    writes.respond_to_some(chance)
    session.output(65_536)
    session.close()
    writes.forget()
