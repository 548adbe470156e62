"""Reads of the past, lists of changes, rollbacks and retention."""

import asyncio
import math
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from regatta_client import (
    Aborted,
    AsyncClient,
    Client,
    Compacted,
    FailedPrecondition,
    Get,
    Key,
    NotFound,
    OutOfRange,
    Put,
    Scan,
    Snapshot,
    Table,
)
from regatta_client.blocking import history as history_module, table as table_module
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.reads import READS, Read
from tests.integration.python_client.shared_node import options

FIRST = {b"a": b"value of a", b"ab": b"value of ab", b"b": b"value of b"}
STAGED_COUNT = 10_001  # more keys than a transaction may have


def spoil(table: Table) -> int:
    """Change, delete and create a key. Return the revision before that."""
    good = table.revision
    table.put("a", "bad")
    table.delete("ab")
    table.put_many({"c": "new", "d": "new"})
    return good


def fill(table: Table, count: int, value: str) -> None:
    with table.batch(max_pending=5000) as batch:
        for number in range(count):
            batch.put(f"n/{number:05}", value)


def values(one: Any) -> tuple[bytes, bytes | None, bytes | None]:
    return one.key, one.before and one.before.value, one.after and one.after.value


@pytest.mark.parametrize("read", READS.values(), ids=READS)
@pytest.mark.quick_cases(2)
def test_read_sees_earlier_revision(table: Table, read: Read) -> None:
    snapshot = Snapshot()
    before = read(table, snapshot)
    assert before == read(table, None)
    good = spoil(table)
    assert snapshot.revision == good
    assert read(table, good) == read(table, snapshot) == before != read(table, None)


@pytest.mark.parametrize("read", READS.values(), ids=READS)
@pytest.mark.quick_cases(2)
def test_read_of_compacted_or_future_revision_fails(table: Table, read: Read) -> None:
    good = spoil(table)
    oldest = table.compact()
    with pytest.raises(Compacted) as caught:
        read(table, good)
    assert caught.value.oldest_revision == caught.value.oldest == oldest > good
    with pytest.raises(Compacted):
        read(table, datetime(2001, 1, 1, tzinfo=UTC))
    with pytest.raises(OutOfRange, match="future") as caught:
        read(table, oldest + 1000)
    assert type(caught.value) is OutOfRange
    with pytest.raises(OutOfRange, match="future"):
        read(table, datetime.now(UTC) + timedelta(hours=1))


@pytest.mark.long
def test_time_selects_revision(table: Table) -> None:
    then = datetime.now(UTC) + timedelta(seconds=1)
    wait_until(lambda: time.time() > then.timestamp() + 1, "the next seconds")
    before = {name: read(table, None) for name, read in READS.items()}
    good = spoil(table)
    for name, read in READS.items():
        snapshot = Snapshot(then.astimezone().replace(tzinfo=None))
        assert read(table, then) == read(table, snapshot) == before[name]
        assert snapshot.revision == good
    assert len(list(table.history(since=then))) == len(list(table.diff(then))) == 4
    assert len(list(table.history(until=then))) == 3
    assert table.rollback(then).to_revision == good
    assert table.compact(then) == good


def test_watch_continues_list(table: Table) -> None:
    snapshot = Snapshot()
    assert list(table.scan(prefix="c", at=snapshot)) == []
    spoil(table)
    with table.watch(prefix="c", since=snapshot.revision) as watch:
        assert next(watch).key == b"c"


def test_threads_that_share_snapshot_read_one_revision(table: Table) -> None:
    def read(snapshot: Snapshot) -> int:
        table.increment("n")
        return table.get("n", at=snapshot).mod_revision

    with ThreadPoolExecutor(4) as pool:
        for snapshot in [Snapshot() for _ in range(20)]:
            assert set(pool.map(read, [snapshot] * 4)) == {snapshot.revision}


def test_transaction_compares_at_revision(table: Table) -> None:
    good = spoil(table)
    done = table.txn(when=[Key("a") == "value of a", Key("c").mod_revision == 0], at=good)
    assert (done.succeeded, done.revision) == (True, 0)
    with pytest.raises(ValueError, match=r"at: .* only Get and Scan"):
        table.txn(then=[Get("a"), Scan()], otherwise=Put("a", "1"), at=good)


@pytest.mark.parametrize("retention_s", [None, 0])
def test_pages_have_one_revision(
    table: Table, monkeypatch: pytest.MonkeyPatch, retention_s: int | None
) -> None:
    monkeypatch.setattr(table_module, "page_pairs", 1)
    table.set_retention(retention_s)
    items = table.items(at=Snapshot())
    first = next(items)
    spoil(table)
    assert dict([first, *items]) == FIRST


def test_pages_outlast_compaction_unless_revision_was_requested(
    table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(table_module, "page_pairs", 1)
    plain, strict = table.keys(), table.keys(at=Snapshot())
    assert next(plain) == next(strict) == b"a"
    spoil(table)
    table.compact()
    assert list(plain) == [b"b", b"c", b"d"]
    with pytest.raises(Compacted):
        next(strict)


def test_history_lists_changes(table: Table, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(history_module, "page_changes", 2)
    good = spoil(table)
    changes = list(table.history())
    assert len(changes) == 7
    assert [(change.revision - good, change.kind, *values(change)) for change in changes[2:5]] == [
        (2, "delete", b"ab", b"value of ab", None),
        (1, "put", b"a", b"value of a", b"bad"),
        (0, "put", b"b", None, b"value of b"),
    ]
    assert all(other.time_ms > 0 for other in changes)
    assert list(table.history(limit=3)) == changes[:3]
    assert list(table.history(since=0)) == changes
    assert list(table.history(since=good, until=good + 2)) == changes[2:4]
    assert list(table.history(start="c")) == changes[:2]
    assert [change.key for change in table.history(prefix="a")] == [b"ab", b"a", b"ab", b"a"]
    assert values(next(table.history("a", keys_only=True))) == (b"a", b"", b"")
    table.delete_range(everything=True)
    assert values(next(table.history("a"))) == (b"a", b"bad", None)


def test_history_since_compacted_revision_fails(table: Table) -> None:
    good = spoil(table)
    oldest = table.compact(good + 1)
    with pytest.raises(Compacted) as caught:
        next(table.history(since=good))
    assert caught.value.oldest_revision == oldest
    for since in None, oldest, datetime(2001, 1, 1, tzinfo=UTC):
        changes = table.history(since=since)
        assert [change.key for change in changes] == [b"c", b"d", b"ab"]
        earlier, later = changes.status(), table.history_status()
        assert 0 < later.used_bytes <= earlier.used_bytes  # the trimmer runs in the background
        assert earlier._replace(used_bytes=later.used_bytes) == later


def test_history_notices_compaction_between_pages(
    table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(history_module, "page_changes", 1)
    good = spoil(table)
    plain, strict = table.history(), table.history(since=good)
    assert next(plain) == next(strict)
    oldest = table.compact(good + 1)
    assert [one.key for one in plain] == [b"d", b"ab"]
    assert plain.status().oldest_revision == oldest
    with pytest.raises(Compacted):
        list(strict)


def test_added_ttl_is_listed_and_undone(table: Table) -> None:
    table.touch("a", 600, add_ttl=True)
    change = next(table.history())
    assert (change.kind, *values(change)) == ("ttl-added", b"a", FIRST[b"a"], FIRST[b"a"])
    assert change.before.deadline_ms == 0 < change.after.deadline_ms
    assert table.rollback(change.revision - 1).changed == 1
    assert table.get("a").deadline_ms == 0


def test_diff_lists_differences(table: Table) -> None:
    good, now = spoil(table), Snapshot()
    assert [values(difference) for difference in table.diff(good, now)] == [
        (b"a", b"value of a", b"bad"),
        (b"ab", b"value of ab", None),
        (b"c", None, b"new"),
        (b"d", None, b"new"),
    ]
    assert now.revision == table.revision
    assert [difference.key for difference in table.diff(good, good + 1)] == [b"a"]
    assert [difference.key for difference in table.diff(good, prefix="a")] == [b"a", b"ab"]
    assert [values(difference) for difference in table.diff(good, key="c", keys_only=True)] == [
        (b"c", None, b"")
    ]


@pytest.mark.long
def test_pages_of_diff_have_one_revision(table: Table) -> None:
    good, keys = table.revision, [b"n/%d" % number for number in range(10)]
    for key in keys:
        table.put(key, bytes(1 << 20))
    differences = table.diff(good)
    first = next(differences)
    table.delete(keys[-1])
    assert [one.key for one in (first, *differences)] == keys


def test_rollback_previews_and_writes(table: Table) -> None:
    good = spoil(table)
    preview = table.rollback(good, dry_run=True)
    assert preview[:7] == (good, table.revision, 0, 1, 1, 2, 0)
    assert values(preview.differences[0]) == (b"a", b"bad", b"value of a")
    assert table["a"] == b"bad"
    assert table.rollback(good, key="c").deleted == 1
    with pytest.raises(Aborted):
        table.rollback(good, unchanged_since=preview.revision)
    done = table.rollback(good, prefix="a", unchanged_since=preview.revision)
    assert done.written_revision == table.revision > preview.revision
    assert dict(table.items()) == FIRST | {b"d": b"new"}
    assert table.rollback(good, prefix="a").written_revision == 0


@pytest.mark.parametrize("count", [1, pytest.param(STAGED_COUNT, marks=pytest.mark.long)])
def test_mirror_and_watch_follow_rollback(node: Daemon, table: Table, count: int) -> None:
    good, heard = spoil(table), {}
    fill(table, count, "new")
    with (
        Client(**options(node), read_your_writes=True) as db,
        db.table(table.name).mirror(on_change=heard.__setitem__) as mirror,
        table.watch("a", state=True) as watch,
    ):
        assert next(watch).value == b"bad"
        done = db.table(table.name).rollback(good)
        assert (done.is_staged, done.drops_history) == (count == STAGED_COUNT, False)
        assert mirror.snapshot() == (done.written_revision, FIRST)
        assert len(heard) == count + 4
        assert (heard[b"a"], heard[b"c"]) == (b"value of a", None)
        assert next(change for change in watch if change.value).value == b"value of a"
        mirror.wait_for(table.put("a", "later").revision, TIMEOUT_S)
        assert mirror["a"] == next(watch).value == b"later"


@pytest.mark.long
@pytest.mark.parametrize("count", [1, STAGED_COUNT])
def test_lock_outlasts_rollback_of_other_keys(
    node: Daemon, db: Client, table: Table, count: int
) -> None:
    good = table.revision
    fill(table, count, "new")
    with Client(**options(node)) as other, ThreadPoolExecutor() as pool:
        holder, waiter = (one.lock("job", table=table.name, ttl_s=600) for one in (db, other))
        with holder:
            token, key_count = holder.token, len(table)
            waiting = pool.submit(waiter.acquire, TIMEOUT_S)
            wait_until(lambda: len(table) > key_count, "the waiter's key")
            assert table.rollback(good, prefix="n/").is_staged == (count == STAGED_COUNT)
            assert not holder.wait_until_lost(0.5)
            assert holder.holder().create_revision == token
            assert not waiting.done()
        assert waiting.result()
        assert waiter.token > token
        waiter.release()


@pytest.mark.long
@pytest.mark.parametrize("count", [1, STAGED_COUNT])
def test_lock_passes_on_if_rollback_deletes_it(
    node: Daemon, db: Client, table: Table, count: int
) -> None:
    good = table.revision
    fill(table, count, "new")
    with Client(**options(node)) as other, ThreadPoolExecutor() as pool:
        holder, waiter = (one.lock("job", table=table.name, ttl_s=600) for one in (db, other))
        with holder:
            token, key_count = holder.token, len(table)
            waiting = pool.submit(waiter.acquire, TIMEOUT_S)
            wait_until(lambda: len(table) > key_count, "the waiter's key")
            assert table.rollback(good).is_staged == (count == STAGED_COUNT)
            assert holder.wait_until_lost(TIMEOUT_S)
            assert waiting.result()
        assert waiter.is_held
        assert waiter.holder().create_revision == waiter.token > token
        waiter.release()


@pytest.mark.long
@pytest.mark.parametrize("count", [1, STAGED_COUNT])
def test_rollback_to_earlier_holder_never_lowers_token(
    db: Client, table: Table, count: int
) -> None:
    lock = db.lock("job", table=table.name, ttl_s=600)
    with lock:
        good = table.get("job").mod_revision
    fill(table, count, "new")
    with lock:
        token = lock.token
        table.rollback(good)
        assert lock.holder().create_revision >= token
        if lock.holder().create_revision != token:
            assert lock.wait_until_lost(TIMEOUT_S)


@pytest.mark.long
def test_leader_steps_down_if_rollback_returns_to_earlier_leader(
    node: Daemon, db: Client, table: Table
) -> None:
    election = db.election("E", table=table.name, ttl_s=600)
    with election.campaign("hostA"):
        good = table.get("E").mod_revision
    with Client(**options(node)) as other:
        leader = other.election("E", table=table.name, ttl_s=600).campaign("hostB")
        with leader:
            table.rollback(good)
            assert election.leader().value == b"hostA"
            assert leader.wait_until_lost(TIMEOUT_S)
            assert not leader.is_held


def test_watch_has_previous_values(table: Table) -> None:
    good = spoil(table)
    with table.watch(since=good, previous=True) as watch, table.watch(since=good) as plain:
        changes = [next(watch) for _ in range(3)]
        others = [next(plain) for _ in range(3)]
    assert [change.previous and change.previous.value for change in changes] == [
        *(b"value of a", b"value of ab", None)
    ]
    assert changes == others
    assert others[0].previous is None
    table.compact()
    with pytest.raises(Compacted):
        next(table.watch(since=good, previous=True))


@pytest.mark.long
def test_watch_lists_every_key_of_large_delete(table: Table) -> None:
    fill(table, 20_000, "old")
    with table.watch(every_key=True, previous=True) as watch:
        table.delete_range(prefix="n/")
        changes = [next(watch) for _ in range(20_000)]
    assert [change.key for change in changes] == [b"n/%05d" % number for number in range(20_000)]
    assert {(other.value, other.range_end, other.previous.value) for other in changes} == {
        (None, None, b"old")
    }


def test_retention_is_set_and_reported(db: Client, table: Table) -> None:
    def retention() -> tuple[float, bool]:
        status = table.history_status()
        return status.retention_s, status.is_default

    assert retention() == (24 * 3600, True)
    table.set_retention(3600.5)
    assert retention() == (3600.5, False)
    table.set_retention(0)
    assert retention() == (0, False)
    with pytest.raises(FailedPrecondition):
        next(table.watch(previous=True))
    table.set_retention(None)
    assert retention() == (24 * 3600, True)
    good = spoil(table)
    assert table.compact(good + 1) == table.history_status().oldest_revision == good + 1
    status = db.history_status()
    assert table.name.decode() in [other.name for other in status.tables]
    assert status.max_bytes > status.used_bytes > 0
    with pytest.raises(NotFound):
        db.table("missing").history_status()


def test_deleted_table_comes_back(db: Client, table: Table) -> None:
    name = table.name.decode()
    db.tables.delete(name)
    assert table.history_status().deleted_time_ms > 0
    done = db.undelete_table(name)
    assert done == (table.revision, 3)
    assert dict(table.items()) == FIRST
    assert "table-deleted" in [change.kind for change in table.history()]
    with pytest.raises(NotFound):
        db.undelete_table("missing")


def test_asyncio_client_has_history(node: Daemon, table: Table) -> None:
    good = spoil(table)

    async def use() -> None:
        async with AsyncClient(**options(node)) as db:
            same, snapshot = db.table(table.name), Snapshot(good)
            assert (await same.get("a", at=snapshot)).value == b"value of a"
            assert {pair.key: pair.value async for pair in same.scan(at=snapshot)} == FIRST
            assert len([change async for change in same.history()]) == 7
            assert len([difference async for difference in same.diff(snapshot)]) == 4
            async with same.watch("a", previous=True) as watch:
                await same.rollback(snapshot)
                assert (await anext(watch)).previous.value == b"bad"
            assert dict([one async for one in same.items()]) == FIRST

    asyncio.run(use())


@pytest.mark.parametrize(
    ("call", "error", "text"),
    [
        (lambda table: table.get("a", at=0), ValueError, "at: must be a revision between"),
        (lambda table: table.get("a", at=1 << 64), ValueError, "at: must be a revision between"),
        (lambda table: table.get("a", at="12"), TypeError, "`at` must be a revision or a datetime"),
        (lambda table: table.count(at=time.time()), TypeError, "not float"),
        (lambda table: table.count(at=True), TypeError, "not bool"),
        (lambda table: table.count(at=timedelta(1)), TypeError, r"datetime.now\(\) - at"),
        (lambda table: table.count(at=datetime.fromtimestamp(0, UTC)), ValueError, "1970"),
        (lambda table: table.rollback(None), ValueError, "to: must be a revision"),
        (lambda table: table.rollback(1, key=""), ValueError, "key: must not be empty"),
        (lambda table: table.rollback(1, key="a", prefix="a"), ValueError, "either a key"),
        (lambda table: table.compact(Snapshot()), ValueError, "before: must be a revision"),
        (lambda table: table.compact(0), ValueError, "before: must be a revision"),
        (lambda table: next(table.diff(-1)), ValueError, "since: must be a revision"),
        (lambda table: next(table.history(limit=-1)), ValueError, "limit: must not be negative"),
        (lambda table: table.set_retention(-1), ValueError, "retention_s"),
        (lambda table: table.set_retention(math.inf), ValueError, "retention_s"),
        (lambda table: table.set_retention(timedelta(1)), TypeError, "total_seconds"),
    ],
)
def test_invalid_argument_is_named(db: Client, call: Any, error: type, text: str) -> None:
    with pytest.raises(error, match=text):
        call(db.table("table"))


def test_snapshot_belongs_to_one_table(db: Client, table: Table) -> None:
    snapshot = Snapshot()
    table.get("a", at=snapshot)
    with pytest.raises(ValueError, match="another table"):
        db.table("other").get("a", at=snapshot)
