"""A table behaves like a Python dict, and reports arguments of the wrong type."""

import asyncio
import datetime
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from regatta_client import AsyncClient, Client, Key, KeyNotFound, Table
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S

pytestmark = pytest.mark.long
VALUES = [b"value of a", b"value of ab", b"value of b"]


def test_table_supports_dict_operations(table: Table) -> None:
    table["c"] = "new"
    assert (table["c"], "c" in table, len(table)) == (b"new", True, 4)
    del table["c"]
    assert "c" not in table
    with pytest.raises(KeyError, match="key not found: b'c'"):
        del table["c"]
    assert list(table) == list(table.keys()) == [b"a", b"ab", b"b"]
    assert list(table.values()) == VALUES
    assert dict(table.items()) == dict(table) == {key: table[key] for key in table}
    assert sorted(table, reverse=True)[0] == max(table) == b"b"
    table.update({"b": "1", "d": "2"})
    table.update([(b"e", b"3")])
    assert [table.pop(key) for key in ("b", "d", "e")] == [b"1", b"2", b"3"]
    assert table.pop("b", None) is None
    with pytest.raises(KeyNotFound):
        table.pop("b")


def test_empty_table_is_truthy(db: Client) -> None:
    db.tables.create("empty")
    empty = db.table("empty")
    assert (bool(empty), len(empty), list(empty)) == (True, 0, [])


def test_get_returns_default_for_missing_key(table: Table) -> None:
    assert table.get("none", "default") == "default"
    assert table.get("none", default=5, linearizable=False) == 5
    found = table.get("a", b"default")
    assert not isinstance(found, bytes)
    assert found.value == b"value of a"


def test_put_if_absent_and_setdefault_store_only_new_keys(table: Table) -> None:
    assert (table.put_if_absent("a", "other"), table["a"]) == (False, b"value of a")
    assert (table.put_if_absent("new", "first"), table["new"]) == (True, b"first")
    assert table.setdefault("new", "second") == b"first"
    assert table.setdefault("newer", "second") == table["newer"] == b"second"


def test_iteration_reads_keys_page_by_page(table: Table) -> None:
    """The loop may read and write the table meanwhile, and may take any amount of time."""
    longest = [b"k" * 1024, b"k" * 1023 + b"\xff", b"\xff" * 1024]
    table.update([(f"c{number:05}", "") for number in range(9000)])
    table.update([(key, "") for key in longest])
    found = []
    for key in table:
        if key == b"a":
            del table["c08999"]
            table["d"] = table["b"]
        found.append(key)
    assert found[3:] == [*(b"c%05d" % number for number in range(8999)), b"d", *longest]


@pytest.mark.parametrize("kind", [bytes, bytearray, memoryview])
def test_all_bytes_like_types_are_accepted(table: Table, kind: Callable[[bytes], bytes]) -> None:
    table[kind(b"key")] = kind(b"\0\xff")
    assert table[kind(b"key")] == b"\0\xff"
    assert table.txn(when=Key(kind(b"key")) == kind(b"\0\xff")).succeeded
    assert [pair.key for pair in table.scan(prefix=kind(b"k"))] == [b"key"]


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        (None, "None"),
        (5, r"int: convert it with str\(value\)"),
        (datetime.datetime(2026, 1, 1), r"datetime: convert it with str\(value\)"),
        (Path("file"), r"PosixPath: convert it with str\(value\)"),
        ({"a": 1}, r"dict: convert it with json\.dumps\(value\)"),
        (Key("a"), "Key"),
    ],
)
def test_type_error_names_accepted_types(table: Table, wrong: Any, said: str) -> None:
    """Protobuf would treat None as an empty value, and a comparison with None as `exists`."""
    for name, call in (("value", lambda: table.put("a", wrong)), ("key", lambda: table.get(wrong))):
        expected = f"`{name}` must be bytes or text, not {said.replace('value', name)}"
        with pytest.raises(TypeError, match=expected):
            call()
    assert table["a"] == b"value of a"


@pytest.mark.parametrize("name", ["prefix", "start", "end"])
def test_range_bound_of_wrong_type_is_rejected(table: Table, name: str) -> None:
    for call in (table.count, table.delete_range):
        with pytest.raises(TypeError, match=f"`{name}` must be bytes or text, not int"):
            call(**{name: 0})  # type: ignore[arg-type]
    assert len(table) == 3


def test_pair_as_value_and_slice_as_key_are_rejected_with_hint(table: Table) -> None:
    with pytest.raises(TypeError, match=r"not Pair: write value\.value"):
        table["b"] = table.get("a")  # type: ignore[assignment]
    with pytest.raises(TypeError, match=r"not slice: use scan\(start=…, end=…\) to read"):
        table["a":"b"]  # type: ignore[misc]


def test_asyncio_table_supports_only_awaitable_dict_operations(node: Daemon) -> None:
    async def use() -> None:
        address, ca = f"https://localhost:{node.port}", node.certificate.certificate_path
        async with AsyncClient(address, ca=ca, timeout_s=TIMEOUT_S) as db:
            table = db.table("habits")
            await table.update({"a": "1", "b": "2"})
            assert [key async for key in table] == [b"a", b"b"]
            assert {key: value async for key, value in table.items()} == {b"a": b"1", b"b": b"2"}
            assert await table.get("none", "default") == "default"
            assert await table.setdefault("a", "2") == await table.pop("a") == b"1"
            assert table
            with pytest.raises(TypeError, match=r"`await table\.exists\(key\)`"):
                "b" in table  # type: ignore[operator]  # noqa: B015
            with pytest.raises(TypeError, match=r"`await table\.put\(key, value\)`"):
                table["b"] = "3"  # type: ignore[operator]
            with pytest.raises(TypeError, match=r"`await table\.delete\(key\)`"):
                del table["b"]  # type: ignore[operator]
            with pytest.raises(TypeError, match=r"`await table\.count\(\)`"):
                len(table)  # type: ignore[arg-type]
            with pytest.raises(TypeError, match="`async for key in table`"):
                list(table)  # type: ignore[call-overload]
            value = table["b"]
            with pytest.raises(TypeError, match="not coroutine: await it first"):
                await table.put("c", value)  # type: ignore[arg-type]
            assert await value == b"2"

    asyncio.run(use())


INTERRUPTED = """
import sys, threading
from regatta_client import Client

def interrupt(thread, start=threading.Thread.start):
    threading.Thread.start = start
    raise KeyboardInterrupt

try:
    with Client(sys.argv[1], ca=sys.argv[2], timeout_s=3600) as db:
        threading.Thread.start = interrupt  # gRPC starts one for a stream
        list(db.table("table").scan())
except KeyboardInterrupt:
    print("ended")
"""


def test_ctrl_c_ends_program_while_call_is_starting(node: Daemon) -> None:
    target = f"localhost:{node.port}", node.certificate.certificate_path
    command = sys.executable, "-c", INTERRUPTED, *target
    assert subprocess.check_output(command, timeout=TIMEOUT_S) == b"ended\n"
