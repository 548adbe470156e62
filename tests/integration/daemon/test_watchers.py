"""Native code sends waiting watchers exactly the changes that they selected."""

import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import grpc
import pytest

from regatta.pb import regatta_pb2 as pb
from regatta.pb.mvcc_pb2 import RequestOp
from testing.daemon import FIXED_WINDOWS, KV, Daemon

pytestmark = pytest.mark.long
LETTERS = (b"a", b"b", b"\xff")
tables = (b"table-%d" % number for number in count())


@pytest.fixture(scope="module")
def channel(shared_daemon: Daemon) -> Iterator[grpc.Channel]:
    with shared_daemon.channel(options=FIXED_WINDOWS) as channel:
        yield channel


@pytest.fixture
def table(channel: grpc.Channel) -> bytes:
    name = next(tables)
    KV(channel).put(pb.PutRequest(table=name, key=b"first", value=b"first"))
    return name


def watch(channel: grpc.Channel, **fields) -> grpc.Call:
    """Start a watch, and return it once the node has sent the starting revision."""
    stub = channel.unary_stream(
        "/regatta.v1.Watch/Watch",
        request_serializer=pb.WatchRequest.SerializeToString,
        response_deserializer=pb.WatchResponse.FromString,
    )
    call = stub(pb.WatchRequest(**fields))
    assert next(call).incarnation
    return call


def until(call: grpc.Call, revision: int) -> list[pb.Change]:
    """Return the changes received up to and including *revision*."""
    found = []
    for response in call:
        found += response.changes
        if response.revision >= revision and not response.more:
            call.cancel()
            break
    return found


def is_selected(key: bytes, start: bytes, end: bytes) -> bool:
    return key == start if not end else start <= key and (end == b"\0" or key < end)


def put_or_delete(random_: random.Random, key: bytes) -> RequestOp:
    if random_.random() < 0.3:
        return RequestOp(request_delete_range=RequestOp.DeleteRange(key=key))
    return RequestOp(request_put=RequestOp.Put(key=key, value=random_.randbytes(3)))


def test_each_watcher_receives_changes_of_its_keys(channel: grpc.Channel, table: bytes) -> None:
    random_ = random.Random(5)

    def text(most: int) -> bytes:
        return b"".join(random_.choices(LETTERS, k=random_.randint(1, most)))

    ranges = {(text(3), random_.choice((b"", b"", b"\0", text(2)))) for _ in range(30)}
    ranges |= {(b"a", b"b"), (b"ab", b"ac"), (b"a\xff", b"b"), (b"\xff", b"\0"), (b"b", b"a")}
    calls = {
        key_range: watch(
            channel, table=table, key=key_range[0], range_end=key_range[1], progress_interval_ms=100
        )
        for key_range in sorted(ranges)
    }
    kv, puts, pairs = KV(channel), [], {}
    for _ in range(120):
        operations = [put_or_delete(random_, text(3)) for _ in range(random_.randint(1, 4))]
        start, end = text(2), text(2)
        if random_.random() < 0.1:
            operations.append(
                RequestOp(request_delete_range=RequestOp.DeleteRange(key=start, range_end=end))
            )
        revision = kv.txn(pb.TxnRequest(table=table, success=operations)).header.revision
        for operation in operations:
            if operation.HasField("request_put"):
                pairs[operation.request_put.key] = operation.request_put.value
                puts.append((revision, operation.request_put.key, operation.request_put.value))
            else:
                gone = operation.request_delete_range
                for key in [key for key in pairs if is_selected(key, gone.key, gone.range_end)]:
                    del pairs[key]
    for (start, end), call in calls.items():
        known, seen = {}, []
        for change in until(call, revision):
            if change.HasField("put"):
                seen.append((change.put.mod_revision, change.put.key, change.put.value))
                known[change.put.key] = change.put.value
            else:
                for key in list(known):
                    if is_selected(key, change.deleted, change.range_end):
                        del known[key]
        assert seen == [put for put in puts if is_selected(put[1], start, end)]
        assert known == {key: pairs[key] for key in pairs if is_selected(key, start, end)}


def test_watch_started_during_writes_receives_each_later_change_once(
    channel: grpc.Channel, table: bytes
) -> None:
    kv, is_over = KV(channel), threading.Event()

    def write() -> None:
        while not is_over.is_set():
            kv.put(pb.PutRequest(table=table, key=b"key", value=b"value"))

    stub = channel.unary_stream(
        "/regatta.v1.Watch/Watch",
        request_serializer=pb.WatchRequest.SerializeToString,
        response_deserializer=pb.WatchResponse.FromString,
    )
    with ThreadPoolExecutor(8) as pool:
        writers = [pool.submit(write) for _ in range(8)]
        try:
            for _ in range(200):
                call = stub(pb.WatchRequest(table=table))
                first = next(call).revision
                found = until(call, first + 10)
                revisions = [change.put.mod_revision for change in found]
                assert revisions == list(range(first + 1, first + 1 + len(revisions)))
        finally:
            is_over.set()
    assert not any(writer.exception() for writer in writers)


def test_slow_watcher_receives_every_change_once(channel: grpc.Channel, table: bytes) -> None:
    late, quick = watch(channel, table=table), watch(channel, table=table, keys_only=True)
    kv, value = KV(channel), bytes(100_000)
    revisions = [
        kv.put(pb.PutRequest(table=table, key=b"%d" % number, value=value)).header.revision
        for number in range(200)
    ]
    for call, size in ((quick, 0), (late, len(value))):
        changes = until(call, revisions[-1])
        assert [change.put.mod_revision for change in changes] == revisions
        assert {len(change.put.value) for change in changes} == {size}


def test_lagging_newest_only_watcher_skips_overwritten_values(
    channel: grpc.Channel, table: bytes
) -> None:
    call = watch(channel, table=table, newest_only=True)
    kv, value = KV(channel), bytes(100_000)
    for _ in range(200):
        last = kv.put(pb.PutRequest(table=table, key=b"key", value=value)).header.revision
    revisions = [change.put.mod_revision for change in until(call, last)]
    assert revisions == sorted(set(revisions))
    assert revisions[-1] == last
    assert len(revisions) < 200
