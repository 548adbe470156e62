"""Resume tokens, exact states and progress responses, from native code and from Python."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import grpc
import pytest

from regatta.pb.regatta_pb2 import WatchResponse
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.tables import Table, op_delete, op_put
from tests.integration.daemon.watches import Reported, Watch, reported

pytestmark = pytest.mark.long
# An RPC with a timeout is handled in Python.
on_both_paths = pytest.mark.parametrize("timeout", [None, TIMEOUT_S], ids=["native", "python"])


@pytest.fixture
def channel(shared_daemon: Daemon) -> Iterator[grpc.Channel]:
    with shared_daemon.channel() as channel:
        yield channel


def changes_in(responses: list[WatchResponse]) -> list[Reported]:
    return [reported(change) for response in responses for change in response.changes]


def one_by_one(
    channel: grpc.Channel, table: Table, token: str, last: int, **fields: Any
) -> list[WatchResponse]:
    """Return the responses up to revision *last*, resuming with a new RPC for each."""
    found: list[WatchResponse] = []
    while not found or found[-1].more or found[-1].revision < last:
        with Watch(channel, table.name, resume_token=token, **fields) as watch:
            found.append(watch.next())
        assert found[-1].resume_token not in ("", token)
        assert found[-1].incarnation
        assert found[-1].HasField("clock_ms")
        token = found[-1].resume_token
    return found


@on_both_paths
def test_every_token_resumes_without_loss_or_repetition(
    channel: grpc.Channel, table: Table, timeout: float | None
) -> None:
    table.put_all(b"in/old1", b"in/old2")
    fields = {"key": b"in/", "range_end": b"in0", "timeout": timeout}
    with Watch(channel, table.name, **fields) as watch:
        head = watch.next()
        assert head.resume_token == f"{head.revision}-{head.incarnation.hex()}"
        puts = [op_put(b"in/%d" % (n % 700), b"%04d" % n * 300) for n in range(2400)]
        others = op_put(b"out", b""), op_delete(b"in/old", b"in/p")
        table.txn(success=[*puts[:100], *others, *puts[100:]])
        last = table.put(b"in/last").header.revision
        live = [head, *watch.until(last)]
    assert sum(one.more for one in live) == 2
    assert len(changes_in(live)) == 2403
    for number, response in enumerate(live[:-1], 1):
        resumed = one_by_one(channel, table, response.resume_token, last, **fields)
        assert changes_in(resumed) == changes_in(live[number:])


def test_token_takes_precedence_and_is_validated(channel: grpc.Channel, table: Table) -> None:
    first = table.put(b"a").header.revision
    table.put(b"b")
    with Watch(channel, table.name) as watch:
        token = watch.next().resume_token
    last = table.put(b"c").header.revision
    fields = {"since_revision": first, "incarnation": bytes(16), "state": True}
    assert changes_in(one_by_one(channel, table, token, last, **fields)) == [(last, b"c", b"")]
    with Watch(channel, table.name, resume_token=token + "x") as watch:
        code, text = watch.first_error()
    assert (code, text.split()[0]) == ("INVALID_ARGUMENT", "resume_token")


@on_both_paths
def test_last_write_must_match_to_resume(channel, table, timeout):
    table.put(b"a")
    with Watch(channel, table.name, timeout=timeout) as watch:
        head = watch.next()
        (live,) = watch.until(table.put(b"b").header.revision)
    last = table.put(b"c").header.revision
    assert 0 < head.written_ms <= live.written_ms
    token, revision = live.resume_token, live.revision
    for written_ms, code in ((live.written_ms, ""), (live.written_ms - 1, "OUT_OF_RANGE")):
        in_fields = {"resume_token": token, "written_revision": revision, "written_ms": written_ms}
        in_token = {"resume_token": f"{token}@{revision}.{written_ms}"}  # a client's position
        for fields in (in_fields, in_token):
            with Watch(channel, table.name, timeout=timeout, **fields) as watch:
                if code:
                    assert watch.first_error()[0] == code
                else:
                    assert watch.changes(last) == [(last, b"c", b"")]


@pytest.mark.parametrize("token", ["", f"2-{'0' * 32}"], ids=["first", "later"])
def test_token_from_incomplete_state_restarts_state(
    channel: grpc.Channel, table: Table, token: str
) -> None:
    for number in range(6):
        last = table.put(b"%d" % number, bytes(1_000_000)).header.revision
    with Watch(channel, table.name, state=True, resume_token=token) as watch:
        *parts, end = watch.until(last)
    assert len(parts) > 1
    (incomplete,) = {part.resume_token for part in parts}
    assert incomplete
    for resumed, restarts in ((incomplete, True), (end.resume_token, False)):
        with Watch(channel, table.name, state=True, resume_token=resumed) as watch:
            assert watch.next().state_begin == restarts


@contextmanager
def writing(table: Table, keys: list[bytes], size: int) -> Iterator[list[Reported]]:
    """Put and delete keys continuously in the background; yield the list of changes."""
    written: list[Reported] = []
    is_over = threading.Event()

    def write() -> None:
        while not is_over.is_set():
            key = keys[len(written) * 7 % len(keys)]
            value = None if len(written) % 11 == 10 else b"%08d" % len(written) * (size // 8)
            response = table.delete(key) if value is None else table.put(key, value)
            written.append((response.header.revision, key, value))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield written
    finally:
        is_over.set()
        writer.join()


@pytest.mark.parametrize("newest_only", [False, True])
def test_state_and_all_later_responses_are_exact(
    channel: grpc.Channel, table: Table, newest_only: bool
) -> None:
    keys, large = [b"%02d" % number for number in range(60)], bytes(100_000)
    for key in keys:
        table.put(key, large)
    known: dict[bytes, bytes | None] = {}
    seen: dict[int, dict[bytes, bytes | None]] = {}
    with (
        writing(table, keys, 100_000) as written,
        Watch(channel, table.name, state=True, newest_only=newest_only) as watch,
    ):
        while len(seen) < 20:
            response = watch.next()
            assert response.resume_token
            known.update((pair.key, pair.value) for pair in response.pairs)
            known.update(reported(change)[1:] for change in response.changes)
            if seen or response.state_end:
                seen[response.revision] = {key: value for key, value in known.items() if value}
    for revision, found in seen.items():
        expected = dict.fromkeys(keys, large) | {k: v for at, k, v in written if at <= revision}
        assert found == {key: value for key, value in expected.items() if value}


@on_both_paths
def test_newest_only_skips_old_values_for_lagging_watcher(
    channel: grpc.Channel, table: Table, timeout: float | None
) -> None:
    first = table.put(b"first").header.revision
    for number in range(30):
        last = table.put(b"%d" % (number % 3), bytes(500_000)).header.revision
    fields = {"since_revision": first, "newest_only": True, "timeout": timeout}
    with Watch(channel, table.name, **fields) as watch:
        assert len(watch.changes(last)) <= 6


@on_both_paths
@pytest.mark.parametrize("size", [8, 300_000])
def test_busy_stream_reports_lag_and_consistent_clock(
    channel: grpc.Channel, table: Table, timeout: float | None, size: int
) -> None:
    """Large values make a watcher switch constantly between native code and Python."""
    table.put(b"key")
    with (
        writing(table, [b"key"], size),
        Watch(channel, table.name, progress_interval_ms=100, timeout=timeout) as watch,
    ):
        clocks = [watch.next().clock_ms]
        while len(clocks) < 4:
            response = watch.next()
            assert response.resume_token.startswith(f"{response.revision}-")
            assert response.HasField("clock_ms") == response.HasField("lag_ms")
            clocks += [response.clock_ms] if response.HasField("lag_ms") else []
    assert 0 < clocks[0] <= clocks[1] - 99 <= clocks[2] - 198 <= clocks[3] - 297


def test_long_progress_interval_does_not_delay_short_one(
    channel: grpc.Channel, table: Table
) -> None:
    table.put(b"key")
    with Watch(channel, table.name, progress_interval_ms=3_600_000) as slow:
        slow.next()
        slow.until(table.put(b"key").header.revision)
        with Watch(channel, table.name, progress_interval_ms=100) as quick:
            quick.next()
            assert quick.next().HasField("lag_ms")
