"""Reads and writes of many keys in one request."""

import asyncio

import pytest

from regatta.base import limits
from regatta_client import AsyncClient, Client, InvalidArgument, NotFound, ResourceExhausted, Table
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S


@pytest.mark.parametrize("linearizable", [True, False])
def test_get_many_returns_pairs_in_request_order(table: Table, linearizable: bool) -> None:
    table.put("ends", "", ttl_s=3600)
    keys = ["b", b"none", bytearray(b"a"), "b", "ends"]
    found = table.get_many(iter(keys), linearizable=linearizable)
    assert found == [table.get(key) for key in keys]
    assert [pair and pair.value for pair in found[:3]] == [b"value of b", None, b"value of a"]
    assert found[4].deadline_ms == table.get("ends").deadline_ms > 0


def test_put_many_and_delete_many_are_atomic(table: Table) -> None:
    revision = table.put_many({"a": "1", "c": ""})
    assert [pair.mod_revision for pair in table.get_many(["a", "c"])] == [revision] * 2
    assert table.revision == revision
    assert table.delete_many(["a", "none", "c", "a"]) == 2
    assert list(table) == [b"ab", b"b"]
    with pytest.raises(InvalidArgument):
        table.put_many([("d", "1"), ("", "2")])
    assert "d" not in table


def test_empty_key_list_sends_no_request() -> None:
    table = Client("localhost:1").table("table")
    assert (table.get_many([]), table.put_many({}), table.delete_many(())) == ([], 0, 0)


def test_keys_argument_must_be_list_of_keys(table: Table) -> None:
    for call in table.get_many, table.delete_many:
        with pytest.raises(TypeError, match=r"`keys` must be a list of keys, not str: write \["):
            call("ab")
        with pytest.raises(TypeError, match="`keys` must be a list of keys, not None"):
            call(None)
        with pytest.raises(TypeError, match="`key` must be bytes or text, not int"):
            call(["a", 1])


def test_get_many_has_transaction_limits(db: Client, table: Table) -> None:
    assert all(table.get_many(["a"] * limits.txn_operations_max))
    with pytest.raises(InvalidArgument, match=r"--txn\.max-operations"):
        table.get_many(["a"] * (limits.txn_operations_max + 1))
    table["large"] = bytes(limits.value_bytes_max)
    with pytest.raises(ResourceExhausted):
        table.get_many(["large"] * 9)
    with pytest.raises(NotFound):
        db.table("none").get_many(["a"])


def test_get_many_reads_from_one_snapshot(node: Daemon) -> None:
    keys = [f"{number}" for number in range(50)]

    async def use() -> None:
        ca = node.certificate.certificate_path
        async with AsyncClient(f"localhost:{node.port}", ca=ca, timeout_s=TIMEOUT_S) as db:
            table = db.table("moment")
            await table.put_many(dict.fromkeys(keys, ""))
            for _ in range(20):
                write = asyncio.create_task(table.put_many(dict.fromkeys(keys, "")))
                while not write.done():
                    assert len({pair.mod_revision for pair in await table.get_many(keys)}) == 1
                await write

    asyncio.run(use())
