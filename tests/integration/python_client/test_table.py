"""The client's basic operations against a real node."""

import asyncio
import math
from typing import Any

import pytest

from regatta_client import (
    AsyncClient,
    Batch,
    Client,
    Delete,
    DeleteRange,
    FailedPrecondition,
    Get,
    InvalidArgument,
    Key,
    KeyNotFound,
    NotFound,
    Pair,
    Put,
    Scan,
    Table,
)
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S


def keys(table: Table, **which: str) -> list[bytes]:
    return [pair.key for pair in table.scan(**which)]


def write_two(batch: Batch, *names: Any) -> None:
    for name in names:
        batch.put(name, "value")


def test_key_is_written_read_and_deleted(table: Table) -> None:
    first = table.put("key", "Grüße")
    assert table.get("key") == Pair(b"key", "Grüße".encode(), first.revision, first.revision)
    second = table.put(b"key", b"\0\xff", previous=True)
    assert second.previous == Pair(b"key", "Grüße".encode(), first.revision, first.revision)
    assert (table["key"], "key" in table) == (b"\0\xff", True)
    assert table.revision == second.revision > first.revision
    assert (table.delete("key"), table.delete("key")) == (True, False)
    assert (table.get("key"), "key" in table) == (None, False)
    assert table.revision == second.revision + 2


def test_missing_key_raises_key_error(table: Table) -> None:
    with pytest.raises(KeyError, match="key not found: b'none'") as caught:
        table["none"]
    assert isinstance(caught.value, KeyNotFound)
    assert caught.value.code == "NOT_FOUND"


def test_keys_are_selected_by_prefix_or_range(table: Table) -> None:
    table.put(b"\xff\xff", "")
    assert keys(table) == [b"a", b"ab", b"b", b"\xff\xff"]
    assert keys(table, prefix="a") == [b"a", b"ab"]
    assert keys(table, start="ab") == [b"ab", b"b", b"\xff\xff"]
    assert keys(table, end="b") == [b"a", b"ab"]
    assert keys(table, start="ab", end="b") == [b"ab"]
    assert [pair.key for pair in table.scan(prefix=b"\xff")] == [b"\xff\xff"]
    assert [pair.value for pair in table.scan(limit=2, keys_only=True)] == [b"", b""]
    assert (table.count(), table.count(prefix="a"), table.count(start="b", end="c")) == (4, 2, 1)


@pytest.mark.parametrize("which", [{}, {"prefix": ""}, {"start": ""}, {"prefix": "a", "end": "b"}])
def test_delete_range_requires_explicit_range(table: Table, which: dict[str, str]) -> None:
    with pytest.raises(ValueError, match="prefix"):
        table.delete_range(**which)  # type: ignore[arg-type]
    with pytest.raises(ValueError, match="end: must be greater than"):
        table.delete_range(start="a", end="\0")
    assert table.delete_range(prefix="a") == 2
    assert keys(table) == [b"b"]
    assert table.delete_range(everything=True) == 1


def test_scan_spans_pages_and_can_be_abandoned(table: Table) -> None:
    with table.batch() as batch:
        for number in range(20):
            batch.put(f"c{number:02}", b"x" * (1 << 20))
    assert sum(len(pair.value) for pair in table.scan(prefix="c")) == 20 << 20
    for pair in table.scan(prefix="c"):
        assert pair.key == b"c00"
        break


def test_transaction_runs_then_or_otherwise(table: Table) -> None:
    conditions = [Key("a") == "value of a", Key("b") > "value", Key("ab").exists()]
    done = table.txn(
        when=conditions,
        then=[Put("a", "1", previous=True), Get("a"), Scan(prefix="a", limit=1), Delete("b")],
    )
    put, get, scan, delete = done.results
    assert done.succeeded
    assert done.revision == table.revision
    assert put.pair is not None
    assert get.pair is not None
    assert (put.pair.value, get.pair.value) == (b"value of a", b"1")
    assert (scan.pairs, scan.more, delete.pair_count) == ((get.pair,), True, 1)
    other = table.txn(
        when=[Key("a") != "1"], otherwise=[Get("b"), DeleteRange(everything=True, previous=True)]
    )
    assert not other.succeeded
    assert other.results[0].pair is None
    assert [pair.key for pair in other.results[1].pairs] == [b"a", b"ab"]


def test_batch_writes_in_order_and_discards_pending_writes_on_error(table: Table) -> None:
    with table.batch(max_pending=10) as batch:
        for number in range(25):
            batch.put("same", str(number))
        assert batch.count == 20
        batch.delete("a")
    assert (batch.count, table["same"], "a" in table) == (26, b"24", False)
    for key, error in (("k" * 2000, FailedPrecondition), (None, TypeError)):
        with pytest.raises(error), table.batch() as batch:
            write_two(batch, "never", key)
        assert (batch.count, "never" in table) == (0, False)


def test_batch_counts_size_of_non_ascii_text_in_bytes(table: Table) -> None:
    with table.batch() as batch:
        for number in range(6):
            batch.put(f"text {number}", "\N{CHRISTMAS TREE}" * 300_000)
    assert table.count(prefix="text") == 6


def test_timeout_may_be_infinite(table: Table) -> None:
    assert table.delete_range(prefix="a", timeout_s=math.inf) == 2


def test_tables_are_created_listed_and_deleted(db: Client) -> None:
    number = db.tables.create("made")
    assert ("made", number) in db.tables.list()
    with pytest.raises(InvalidArgument, match="table already exists"):
        db.tables.create("made")
    db.tables.delete("made")
    with pytest.raises(NotFound, match="table not found") as caught:
        db.table("made").get("key")
    assert caught.value.address.startswith("https://localhost:")


def test_client_reports_members_status_and_hash(db: Client, node: Daemon, table: Table) -> None:
    (member,) = db.members()
    assert member.client_urls == [f"https://127.0.0.1:{node.port}"]
    status = db.status()
    assert status.id == member.id
    (listed,) = db.membership.list()
    assert (listed.id, listed.is_there, listed.unfinished) == (int(member.id), True, [])
    with pytest.raises(FailedPrecondition, match="this node runs standalone"):
        db.membership.remove(listed.id)
    assert status.tables[table.name.decode()].applied_index == table.revision
    before = db.hash(table.name)
    table.put("other", "")
    assert db.hash(table.name) != before


def test_asyncio_client_has_same_methods(node: Daemon) -> None:
    async def use() -> None:
        address, ca = f"https://localhost:{node.port}", node.certificate.certificate_path
        async with AsyncClient(address, ca=ca, compression="gzip", timeout_s=TIMEOUT_S) as db:
            table = db.table("asyncio")
            await asyncio.gather(*(table.put(f"{number:02}", "x" * 9000) for number in range(50)))
            found = [pair.key async for pair in table.scan()]
            assert found == [b"%02d" % number for number in range(50)]
            async for _ in table.scan():
                break
            assert await table["07"] == b"x" * 9000
            with pytest.raises(KeyError):
                await table["none"]
            async with table.batch() as batch:
                await batch.delete("07")
            assert not await table.exists("07")
            done = await table.txn(when=[Key("08").exists()], then=[Put("08", "")])
            assert done.revision == table.revision
            assert (await db.status()).tables["asyncio"].applied_index == table.revision

    asyncio.run(use())


def test_asyncio_client_iterates_table_in_pages(
    node: Daemon, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("regatta_client.aio.table.page_pairs", 2)
    pairs = {b"key %d" % number: b"value %d" % number for number in range(5)}
    table.delete_range(everything=True)
    table.txn(then=[Put(key, value) for key, value in pairs.items()])

    async def read() -> None:
        address, ca = f"https://localhost:{node.port}", node.certificate.certificate_path
        async with AsyncClient(address, ca=ca, timeout_s=TIMEOUT_S) as db:
            same = db.table(table.name)
            assert [key async for key in same.keys()] == list(pairs)  # noqa: SIM118
            assert [value async for value in same.values()] == list(pairs.values())
            assert [item async for item in same.items()] == list(pairs.items())
            assert await same.count(start="key 2") == 3

    asyncio.run(read())


def test_missing_table_fails_reads_but_not_deletes(db: Client) -> None:
    table = db.table("never written")
    reads = table.get, table.__getitem__, table.__contains__, lambda key: table.get(key, b"")
    for read in reads:
        with pytest.raises(NotFound) as caught:
            read("key")
        assert caught.value.reason == "TABLE_NOT_FOUND"
    assert table.pop("key", None) is None
    assert not table.delete("key")
    assert not table.touch("key", 60)
