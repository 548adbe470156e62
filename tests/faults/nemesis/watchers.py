"""Watchers that go from node to node, and a writer whose revisions have several changes."""

import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager

import grpc

from regatta.pb import regatta_pb2 as pb
from regatta.pb.mvcc_pb2 import RequestOp
from testing.daemon import KV, Daemon
from testing.faults import under_load
from testing.waiting import wait_until
from tests.faults.nemesis.clients import CALL_S, TABLE
from tests.faults.nemesis.follower import Follower, Span, judge
from tests.faults.nemesis.written import (
    EVERYTHING,
    NOTHING_HAPPENED,
    ZERO,
    Change,
    Log,
    Pair,
    Selection,
    Written,
)

WATCH_S = 3.0  # at one node, at most
READ_S = 30.0  # the whole table
PAUSE_S = 0.1  # after an error, and between transactions
KEYS = Selection(b"key ", b"key!")
GAPS_MAX = 50
LARGE_BYTES = 400_000  # of a value; three of them don't fit into one response
OVER = grpc.StatusCode.CANCELLED, grpc.StatusCode.DEADLINE_EXCEEDED  # by the watcher itself


def followers() -> list[Follower]:
    """Return one of each kind. The first is told everything from the begin of the table on."""
    return [
        Follower("everything", EVERYTHING, since_revision=1),
        Follower("everything, with its state", EVERYTHING, state=True),
        Follower("what is newest", EVERYTHING, newest_only=True, since_revision=1),
        Follower("a prefix", KEYS),
        Follower("a prefix, newest and with its state", KEYS, state=True, newest_only=True),
        Follower("a key", Selection(b"key 1", b"")),
        Follower("a key, with its state", Selection(b"key 2", b""), state=True),
    ]


class Watcher:
    """Has one follower told of the changes, by one node after the other."""

    def __init__(
        self, follower: Follower, nodes: Mapping[int, Daemon], newest: Callable[[], int]
    ) -> None:
        """*newest* returns the last revision that a writer was told."""
        self.follower, self.outcomes = follower, Counter[str]()
        self._nodes, self._newest = nodes, newest
        self._draw = random.Random(follower.name)
        self._gap_count = 0  # nodes asked one after the other that don't know what follows

    def run(self, stop: threading.Event) -> None:
        """Watch until *stop*."""
        while not stop.is_set():
            node = self._nodes.get(self._draw.choice(list(self._nodes)))
            if node is None:
                continue  # it has just gone
            with node.channel() as channel:
                error = self._watch(channel, stop)
            self._note(error)
            if error.code() not in OVER:
                stop.wait(PAUSE_S)

    def _watch(self, channel: grpc.Channel, stop: threading.Event) -> grpc.RpcError:
        """Watch for a while; return how it ended."""
        watch = channel.unary_stream(
            "/regatta.v1.Watch/Watch",
            request_serializer=pb.WatchRequest.SerializeToString,
            response_deserializer=pb.WatchResponse.FromString,
        )
        request = self.follower.next_request(self._newest())
        request.table = TABLE
        request.linearizable |= self._draw.random() < 0.5
        watch_s = self._draw.uniform(0.1, WATCH_S)
        # Nodes serve calls with a deadline in another way than those without one.
        call = watch(request, timeout=self._draw.choice((watch_s, None)))
        threading.Thread(target=lambda: (stop.wait(watch_s), call.cancel()), daemon=True).start()
        try:
            for response in call:
                self.follower.take(response)
        except grpc.RpcError as error:
            return error
        raise AssertionError("a watch has ended without an error")

    def _note(self, error: grpc.RpcError) -> None:
        code, text = error.code(), error.details() or ""
        if code is grpc.StatusCode.NOT_FOUND and not self.follower.spans:
            return  # there is no table yet
        self.outcomes[f"watch: {'OK' if code in OVER else code.name}"] += 1
        self._gap_count = self._gap_count + 1 if code is grpc.StatusCode.OUT_OF_RANGE else 0
        if self._gap_count > GAPS_MAX:  # those that knew it have lost their disks, or filled them
            self.follower.skip()
        is_expected = (
            code in OVER
            or code is grpc.StatusCode.UNAVAILABLE
            # Nodes that were given a copy of the table don't know what was before.
            or (code is grpc.StatusCode.OUT_OF_RANGE and "no longer known" in text)
            or "Input/output error" in text  # of a broken disk
        )
        if not is_expected:
            self.follower.faults.append(f"{code.name}: {text}")


class Bundler:
    """Writes transactions, each of which makes one revision with several changes."""

    def __init__(self, nodes: Mapping[int, Daemon], seed: int) -> None:
        """*nodes* may come and go meanwhile, each with a number of its own."""
        self.written = Written()
        self._nodes, self._draw, self._count = nodes, random.Random(seed), 0

    def run(self, stop: threading.Event) -> None:
        """Write until *stop*."""
        while not stop.wait(PAUSE_S):
            node = self._nodes.get(self._draw.choice(list(self._nodes)))
            if node is not None:
                with node.channel() as channel:
                    self._write(KV(channel))

    def _write(self, stub: KV) -> None:
        write = self._next_write()
        request = pb.TxnRequest(table=TABLE, success=[operation(change) for change in write])
        try:
            answer = stub.txn(request, timeout=CALL_S)
        except grpc.RpcError as error:
            if NOTHING_HAPPENED not in error.details():
                self.written.in_doubt.append(write)
        else:
            self.written.note(answer.header.revision, *write)

    def _next_write(self) -> tuple[Change, ...]:
        """Return a delete of some keys, and pairs of others before and after it."""
        self._count += 1
        first = self._draw.randrange(8)
        keys = [b"many %02d" % (first + number) for number in range(5)]
        size = LARGE_BYTES if self._count % 50 == 0 else 10
        before, between, after = (
            Change(key, b"%d of many" % self._count + key * (size // 10)) for key in keys[::2]
        )
        return before, between, Change(keys[1], None, keys[3]), after


def operation(change: Change) -> RequestOp:
    """Return a change as a transaction has it."""
    if change.value is None:
        delete = RequestOp.DeleteRange(key=change.key, range_end=change.range_end)
        return RequestOp(request_delete_range=delete)
    return RequestOp(request_put=RequestOp.Put(key=change.key, value=change.value))


class Audience:
    """Watchers of every kind, which are to be told exactly what was written."""

    def __init__(self, nodes: Mapping[int, Daemon], seed: int, writers: Iterable[Written]) -> None:
        """*writers* know what they write to the same table on *nodes*."""
        self._nodes = nodes
        self._bundler = Bundler(nodes, seed)
        self._written = [*writers, self._bundler.written]
        self._followers = followers()
        self.watchers = [Watcher(one, nodes, self._newest) for one in self._followers]

    def _newest(self) -> int:
        return max(one.newest for one in self._written)

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Watch; in the end, see that all are told everything."""
        with under_load(watcher.run for watcher in self.watchers):
            with under_load([self._bundler.run]):
                yield
            self._followers.append(read_all(self._nodes, self._bundler.written))
            last = self._followers[-1].end
            wait_until(
                lambda: all(one.end >= last for one in self._followers),
                f"changes up to {last} for all watchers",
            )

    def judge(self) -> list[str]:
        """Return what is wrong with what the watchers were told."""
        return judge(Log(self._written), self._followers)


def read_all(nodes: Mapping[int, Daemon], written: Written) -> Follower:
    """Write once more and read the table; return what a client then knows."""
    follower = Follower("a reader", EVERYTHING)

    def has_read() -> bool:
        last = Change(b"last", b"%d" % time.monotonic_ns())
        with next(iter(nodes.values())).channel() as channel:
            try:
                put = pb.PutRequest(table=TABLE, key=last.key, value=last.value)
                written.note(KV(channel).put(put, timeout=READ_S).header.revision, last)
                follower.spans.append(read(KV(channel)))
            except grpc.RpcError:
                written.in_doubt.append((last,))
        return bool(follower.spans)

    wait_until(has_read, "answer to a read of the whole table")
    return follower


def read(stub: KV) -> Span:
    """Read the whole table, in which the newest change is a pair."""
    request = pb.RangeRequest(table=TABLE, key=ZERO, range_end=ZERO, linearizable=True)
    pairs = [pair for page in stub.iterate_range(request, timeout=READ_S) for pair in page.kvs]
    state = {one.key: Pair(one.value, one.create_revision, one.mod_revision) for one in pairs}
    revision = max(pair.revision for pair in state.values())
    return Span(revision, revision, state)
