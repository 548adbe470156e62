"""Watchers that move between nodes, and a writer that makes several changes per revision."""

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

WATCH_S = 3.0  # the longest time on one node
READ_S = 30.0  # timeout for reading the whole table
PAUSE_S = 0.1  # after an error, and between transactions
KEYS = Selection(b"key ", b"key!")
GAPS_MAX = 50
LARGE_BYTES = 400_000  # three values of this size do not fit into one response
OVER = grpc.StatusCode.CANCELLED, grpc.StatusCode.DEADLINE_EXCEEDED  # ended by the watcher


def followers() -> list[Follower]:
    """Return one watch of each kind. The first receives all changes since the first revision."""
    return [
        Follower("everything", EVERYTHING, since_revision=1),
        Follower("everything, with its state", EVERYTHING, state=True),
        Follower("newest only", EVERYTHING, newest_only=True, since_revision=1),
        Follower("a prefix", KEYS),
        Follower("a prefix, newest and with its state", KEYS, state=True, newest_only=True),
        Follower("a key", Selection(b"key 1", b"")),
        Follower("a key, with its state", Selection(b"key 2", b""), state=True),
    ]


class Watcher:
    """Runs one watch, moving it from one random node to the next."""

    def __init__(
        self, follower: Follower, nodes: Mapping[int, Daemon], newest: Callable[[], int]
    ) -> None:
        """Watch on *nodes*. *newest* returns the last revision acknowledged to a writer."""
        self.follower, self.outcomes = follower, Counter[str]()
        self._nodes, self._newest = nodes, newest
        self._draw = random.Random(follower.name)
        self._gap_count = 0  # consecutive attempts on nodes that lacked the required history

    def run(self, stop: threading.Event) -> None:
        """Watch until *stop* is set."""
        while not stop.is_set():
            node = self._nodes.get(self._draw.choice(list(self._nodes)))
            if node is None:
                continue  # the node was just removed
            with node.channel() as channel:
                error = self._watch(channel, stop)
            self._note(error)
            if error.code() not in OVER:
                stop.wait(PAUSE_S)

    def _watch(self, channel: grpc.Channel, stop: threading.Event) -> grpc.RpcError:
        """Watch for a random time; return the error that ended the stream."""
        watch = channel.unary_stream(
            "/regatta.v1.Watch/Watch",
            request_serializer=pb.WatchRequest.SerializeToString,
            response_deserializer=pb.WatchResponse.FromString,
        )
        request = self.follower.next_request(self._newest())
        request.table = TABLE
        request.linearizable |= self._draw.random() < 0.5
        watch_s = self._draw.uniform(0.1, WATCH_S)
        # Nodes serve streams with and without a deadline on different code paths.
        call = watch(request, timeout=self._draw.choice((watch_s, None)))
        threading.Thread(target=lambda: (stop.wait(watch_s), call.cancel()), daemon=True).start()
        try:
            for response in call:
                self.follower.take(response)
        except grpc.RpcError as error:
            return error
        raise AssertionError("a watch ended without an error")

    def _note(self, error: grpc.RpcError) -> None:
        code, text = error.code(), error.details() or ""
        if code is grpc.StatusCode.NOT_FOUND and not self.follower.spans:
            return  # there is no table yet
        self.outcomes[f"watch: {'OK' if code in OVER else code.name}"] += 1
        self._gap_count = self._gap_count + 1 if code is grpc.StatusCode.OUT_OF_RANGE else 0
        if self._gap_count > GAPS_MAX:  # the nodes with that history lost or filled their disks
            self.follower.skip()
        is_expected = (
            code in OVER
            or code is grpc.StatusCode.UNAVAILABLE
            # A node that received a snapshot of the table lacks the earlier history.
            or (code is grpc.StatusCode.OUT_OF_RANGE and "no longer known" in text)
            or "Input/output error" in text  # from a broken disk
        )
        if not is_expected:
            self.follower.faults.append(f"{code.name}: {text}")


class Bundler:
    """Writes transactions, each of which makes one revision with several changes."""

    def __init__(self, nodes: Mapping[int, Daemon], seed: int) -> None:
        """Write through *nodes*, by id. The mapping may change during the run."""
        self.written = Written()
        self._nodes, self._draw, self._count = nodes, random.Random(seed), 0

    def run(self, stop: threading.Event) -> None:
        """Write until *stop* is set."""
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
        """Return two puts, a range delete that covers the second, and another put."""
        self._count += 1
        first = self._draw.randrange(8)
        keys = [b"many %02d" % (first + number) for number in range(5)]
        size = LARGE_BYTES if self._count % 50 == 0 else 10
        before, between, after = (
            Change(key, b"%d of many" % self._count + key * (size // 10)) for key in keys[::2]
        )
        return before, between, Change(keys[1], None, keys[3]), after


def operation(change: Change) -> RequestOp:
    """Return the transaction operation that makes *change*."""
    if change.value is None:
        delete = RequestOp.DeleteRange(key=change.key, range_end=change.range_end)
        return RequestOp(request_delete_range=delete)
    return RequestOp(request_put=RequestOp.Put(key=change.key, value=change.value))


class Audience:
    """Watchers of every kind, which must receive exactly what was written."""

    def __init__(self, nodes: Mapping[int, Daemon], seed: int, writers: Iterable[Written]) -> None:
        """Watch on *nodes*. *writers* record the other writes to the same table."""
        self._nodes = nodes
        self._bundler = Bundler(nodes, seed)
        self._written = [*writers, self._bundler.written]
        self._followers = followers()
        self.watchers = [Watcher(one, nodes, self._newest) for one in self._followers]

    def _newest(self) -> int:
        return max(one.newest for one in self._written)

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Run the watchers. On exit, wait until all have received every change."""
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
        """Return the errors in what the watchers received."""
        return judge(Log(self._written), self._followers)


def read_all(nodes: Mapping[int, Daemon], written: Written) -> Follower:
    """Write one more key and read the whole table; return the result as a watch state."""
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

    wait_until(has_read, "a read of the whole table")
    return follower


def read(stub: KV) -> Span:
    """Read the whole table. Its newest change must be a put."""
    request = pb.RangeRequest(table=TABLE, key=ZERO, range_end=ZERO, linearizable=True)
    pairs = [pair for page in stub.iterate_range(request, timeout=READ_S) for pair in page.kvs]
    state = {one.key: Pair(one.value, one.create_revision, one.mod_revision) for one in pairs}
    revision = max(pair.revision for pair in state.values())
    return Span(revision, revision, state)
