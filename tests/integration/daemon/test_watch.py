"""The responses that a node sends to the watchers of a table."""

import re
import threading
import time
from collections.abc import Iterator

import grpc
import pytest

from testing.daemon import FIXED_WINDOWS, KV, Daemon
from testing.waiting import wait_until
from tests.integration.daemon.filling import FLAGS as SHORT_LOGS
from tests.integration.daemon.tables import Table, op_delete, op_put
from tests.integration.daemon.watch_checker import Follower, judge
from tests.integration.daemon.watches import Watch, reported
from tests.integration.daemon.write_log import EVERYTHING, Change, Log, Written

pytestmark = pytest.mark.long


@pytest.fixture
def channel(shared_daemon: Daemon) -> Iterator[grpc.Channel]:
    with shared_daemon.channel() as channel:
        yield channel


def test_watch_on_idle_keys_receives_progress(channel: grpc.Channel, table: Table) -> None:
    begun_s = time.monotonic()
    table.put(b"rests")
    with Watch(channel, table.name, key=b"rests", progress_interval_ms=100) as watch:
        begin = watch.next()
        assert not begin.HasField("lag_ms")
        revision = table.put(b"other").header.revision
        [*earlier, last] = watch.until(revision)
        assert not any(one.changes for one in (*earlier, last))
        assert last.revision == revision
        assert last.lag_ms <= 1000 * (time.monotonic() - begun_s)


@pytest.mark.smoke
def test_all_changes_of_revision_arrive_together(channel: grpc.Channel, table: Table) -> None:
    table.put_all(b"a", b"b", b"c")
    with Watch(channel, table.name) as watch:
        watch.next()
        operations = op_put(b"d", b"1"), op_delete(b"a", b"c"), op_put(b"e", b"2")
        revision = table.txn(success=operations).header.revision
        response = watch.next()
        assert (response.revision, response.more) == (revision, False)
        assert [reported(change) for change in response.changes] == [
            (revision, b"d", b"1"),
            (revision, b"a", None),
            (revision, b"b", None),
            (revision, b"e", b"2"),
        ]


def test_large_revision_is_split_across_responses(channel: grpc.Channel, table: Table) -> None:
    before = table.put(b"key").header.revision
    values = {b"%d" % number: b"%d" % number * 500_000 for number in range(5)}
    large = table.txn(success=[op_put(*pair) for pair in values.items()]).header.revision
    last = table.put(b"last").header.revision
    with Watch(channel, table.name, since_revision=before) as watch:
        [_, *parts, _] = responses = watch.until(last)
    changes = [change.put for response in responses for change in response.changes]
    assert {pair.key: pair.value for pair in changes} == {**values, b"last": b""}
    assert [part.more for part in parts] == [True] * (len(parts) - 1) + [False]
    assert {part.revision for part in parts} == {large}


@pytest.mark.smoke
def test_initial_state_is_exact_during_writes(channel: grpc.Channel, table: Table) -> None:
    """The state spans several responses, and the writer changes both sent and unsent keys."""
    keys, large = [b"%02d" % number for number in range(60)], bytes(50_000)
    written = Written()
    first = table.txn(success=[op_put(key, large) for key in keys])
    written.note(first.header.revision, *(Change(key, large) for key in keys))
    done = threading.Event()

    def write() -> None:
        for number in range(100):
            key = keys[number * 7 % len(keys)]
            value = None if number % 5 == 0 else b"%d" % number
            response = table.delete(key) if value is None else table.put(key, value)
            written.note(response.header.revision, Change(key, value))
        done.set()

    follower = Follower("a watcher", EVERYTHING, state=True)
    follower.next_request(written.newest)
    writer = threading.Thread(target=write)
    writer.start()
    with Watch(channel, table.name, state=True, progress_interval_ms=10) as watch:
        while not done.is_set() or follower.end < written.newest:
            follower.take(watch.next())
    writer.join()
    assert judge(Log([written]), [follower]) == []


def test_change_after_many_unrelated_changes_is_delivered(
    channel: grpc.Channel, table: Table
) -> None:
    """There are more unrelated changes than the node scans in one step."""
    first = table.put(b"key").header.revision
    for number in range(40):
        table.put(b"other", b"%d" % number * 50_000)
    middle = table.put(b"key", b"middle").header.revision
    for number in range(40):
        table.put(b"other", b"%d" % number * 50_000)
    with Watch(channel, table.name, key=b"key", since_revision=first) as watch:
        last = table.put(b"key", b"last").header.revision
        assert watch.changes(last) == [(middle, b"key", b"middle"), (last, b"key", b"last")]


def test_slow_watch_does_not_delay_others_on_same_connection(
    channel: grpc.Channel, table: Table
) -> None:
    large = {b"large %d" % number: bytes(2_000_000) for number in range(5)}
    for pair in large.items():
        table.put(*pair)
    with (
        Watch(channel, table.name, state=True) as slow,
        Watch(channel, table.name, key=b"small") as quick,
    ):
        quick.next()
        slow.next()
        written = []
        for number in range(50):
            revision = table.put(b"small", b"%d" % number).header.revision
            written.append((revision, b"small", b"%d" % number))
            assert quick.changes(revision) == written[-1:]
        pairs: dict[bytes, bytes | None] = {}
        for response in slow.until(revision):
            pairs.update((pair.key, pair.value) for pair in response.pairs)
            pairs.update(reported(change)[1:] for change in response.changes)
        assert pairs == {**large, b"small": b"49"}


@pytest.fixture
def forgetful(stopped_daemon: Daemon) -> Daemon:
    """A node that retains only its latest log entries."""
    stopped_daemon.flags = SHORT_LOGS
    stopped_daemon.start()
    return stopped_daemon


def first_known(channel: grpc.Channel, table: Table) -> int:
    """Return the oldest revision that can still be watched, taken from the error message."""
    with Watch(channel, table.name, since_revision=1) as watch:
        code, text = watch.first_error()
    assert code in ("", "OUT_OF_RANGE")
    found = re.search(r"after 1 are no longer known, the oldest is (\d+): read the table", text)
    return int(found[1]) if found else 0


def test_oldest_retained_revision_can_be_watched_in_full(forgetful: Daemon) -> None:
    with forgetful.channel() as channel:
        table, written = Table(KV(channel), b"table"), []

        def write_more() -> int:
            for number in range(30):
                key = b"%d" % (number // 2)
                value = None if number % 2 else key * 5000
                response = table.delete(key) if value is None else table.put(key, value)
                written.append((response.header.revision, key, value))
            return first_known(channel, table)

        def are_notified() -> bool:
            """Watch from the oldest revision, which compaction may advance meanwhile."""
            first = first_known(channel, table)
            with (
                Watch(channel, table.name, since_revision=first - 1) as watch,
                Watch(channel, table.name, since_revision=first - 2) as late,
            ):
                if watch.first_error() != ("", ""):
                    return False
                try:
                    changes = watch.changes(written[-1][0])
                except grpc.RpcError:
                    assert first_known(channel, table) > first
                    return False
                assert changes == [one for one in written if one[0] >= first]
                assert late.end()[0] == "OUT_OF_RANGE"
            return True

        wait_until(write_more, "log compaction")
        wait_until(are_notified, "a watch from the oldest revision")


def test_slow_watcher_receives_state_again(forgetful: Daemon) -> None:
    """A watcher that did not request the state gets an error with a remedy instead."""
    with forgetful.channel(options=FIXED_WINDOWS) as channel:
        table = Table(KV(channel), b"table")
        table.put(b"gone")
        with (
            Watch(channel, table.name, state=True) as slow,
            Watch(channel, table.name) as other,
        ):
            begin = [slow.next(), slow.next(), other.next()]
            assert [one.state_begin for one in begin] == [True, False, False]
            table.delete(b"gone")
            for number in range(100):
                last = table.put(b"%d" % (number % 8), b"%d" % number * 100_000).header.revision
            wait_until(lambda: first_known(channel, table) > last - 50, "log compaction")
            pairs: dict[bytes, bytes | None] = {b"gone": b""}
            count = 0
            for response in slow.until(last):
                if response.state_begin:
                    pairs, count = {}, count + 1
                pairs.update((pair.key, pair.value) for pair in response.pairs)
                pairs.update(reported(change)[1:] for change in response.changes)
            assert count
            assert {key: value for key, value in pairs.items() if value is not None} == (
                table.pairs()
            )
            code, text = other.end()
            assert code == "OUT_OF_RANGE"
            assert text.endswith("read the table again, with state set")
