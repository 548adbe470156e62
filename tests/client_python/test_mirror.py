"""Mirrors of the Python client: tables in the memory of a program, which follow all changes."""

import asyncio
import gc
import logging
import math
import os
import signal
import threading
import time
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path

import pytest

from regatta_client import AsyncClient
from regatta_client import Client
from regatta_client import DeadlineExceeded
from regatta_client import Delete
from regatta_client import Key
from regatta_client import KeyNotFound
from regatta_client import NoConnection
from regatta_client import NotFound
from regatta_client import Put
from regatta_client import Table
from testing import virtual_time
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S
from testing.waiting import wait_until
from tests.client_python.shared_node import stopped


@pytest.fixture
def db(node: Daemon) -> Iterator[Client]:
    """A client that reads what it has written."""
    ca = node.certificate.certificate_path
    with Client(
        f"localhost:{node.port}", ca=ca, read_your_writes=True, timeout_s=TIMEOUT_S
    ) as client:
        yield client


def test_a_mirror_has_all_pairs_and_each_write_of_its_client(table: Table) -> None:
    changes: list[tuple[bytes, bytes | None]] = []
    with table.mirror(on_change=lambda *change: changes.append(change)) as mirror:
        assert dict(mirror) == dict(table.items()) == {b"a": b"value of a", **mirror}
        table.put("a", "1")
        assert mirror["a"] == b"1"
        table.txn(then=[Delete("ab"), Put("c", "2"), Put("c", "3")])
        assert dict(mirror) == {b"a": b"1", b"b": b"value of b", b"c": b"3"}
        # These write nothing. If they waited for the mirror, the test would time out.
        for _ in range(10):
            table.txn(when=Key("a") == "2", then=Put("a", "4"))
            table.txn(then=Delete("none"))
            table.delete("none")
        table.delete_range(prefix="b")
        table.delete_range(everything=True)
        assert not mirror
        assert changes[:4] == [(b"a", b"1"), (b"ab", None), (b"c", b"2"), (b"c", b"3")]
        assert changes[4:] == [(b"b", None), (b"a", None), (b"c", None)]


def test_a_mirror_of_a_range_leaves_out_other_keys(table: Table) -> None:
    with table.mirror(prefix="a") as by_prefix, table.mirror(start="ab") as from_start:
        table.put("aa", "")
        table.put("c", "")
        assert list(by_prefix) == [b"a", b"ab", b"aa"]
        assert list(from_start) == [b"ab", b"b", b"c"]


def test_a_mirror_is_read_like_a_dict(table: Table) -> None:
    with table.mirror() as mirror:
        assert isinstance(mirror, Mapping)
        assert mirror["a"] == mirror[b"a"] == mirror[bytearray(b"a")] == mirror.get("a")
        assert (mirror.get("none"), mirror.get(b"none", 5)) == (None, 5)
        assert ("a" in mirror, b"none" in mirror, len(mirror)) == (True, False, 3)
        for key in (b"none", "none"):
            with pytest.raises(KeyNotFound, match="key not found: b'none'"):
                mirror[key]
        with pytest.raises(TypeError, match="key"):
            mirror[5]
        for key, _ in mirror.items():  # what is read stays as it is
            table.delete(key)
        assert (len(mirror), list(mirror.keys()), list(mirror.values())) == (0, [], [])


def test_a_mirror_waits_for_a_revision_and_tells_its_age(table: Table, node: Daemon) -> None:
    ca = node.certificate.certificate_path
    begun_s = time.monotonic()
    with (
        table.mirror() as mirror,
        Client(f"localhost:{node.port}", ca=ca, timeout_s=TIMEOUT_S) as other,
    ):
        written = other.table(table.name).put("a", "new")
        mirror.wait_for(written.revision, TIMEOUT_S)
        assert mirror["a"] == b"new"
        with pytest.raises(DeadlineExceeded, match=f"not {written.revision + 1}"):
            mirror.wait_for(written.revision + 1, timeout_s=0.01)
        assert 0 < mirror.age_s < time.monotonic() - begun_s
        mirror.close()
        age_s = mirror.age_s
        time.sleep(0.1)
        assert mirror.age_s >= age_s + 0.1
        assert mirror["a"] == b"new"


def test_a_mirror_tells_its_age_also_while_changes_come(table: Table) -> None:
    with table.mirror() as mirror:

        def is_renewed(since_s: float) -> bool:
            table.put("a", "new")
            return time.monotonic() - mirror.age_s > since_s

        for _ in range(2):
            wait_until(partial(is_renewed, time.monotonic()), "a progress report")


def test_a_listener_may_fail_and_write(table: Table, caplog: pytest.LogCaptureFixture) -> None:
    def copy(key: bytes, value: bytes | None) -> None:
        if key == b"a":
            table.put("copy", value)
            raise ValueError("no more")

    with table.mirror(on_change=copy) as mirror, caplog.at_level(logging.ERROR):
        for value in (b"1", b"2"):
            table.put("a", value)
            wait_until(lambda value=value: mirror.get("copy") == value, "the copy")
    assert caplog.text.count("ValueError: no more") == 2


def test_there_is_no_mirror_of_what_can_not_be_read(db: Client, node: Daemon) -> None:
    with pytest.raises(NotFound, match="table not found"):
        db.table("nowhere").mirror()
    lost = Client("http://localhost:1", timeout_s=TIMEOUT_S)
    with virtual_time.frozen(), lost, pytest.raises(NoConnection):
        lost.table("table").mirror(timeout_s=math.inf)
    db.table("table").put("a", "")
    with stopped(node), pytest.raises(DeadlineExceeded, match="within 0 s"):
        db.table("table").mirror(timeout_s=0)


def test_another_state_is_seen_at_once(table: Table, tmp_path: Path, db: Client) -> None:
    keys = [f"{number:05}" for number in range(5000)]
    table.delete_range(everything=True)
    table.update({key: "old" for key in keys})
    db.backup(tmp_path, tables=[table.name.decode()])
    table.delete(keys[0])
    table.update({key: "new" for key in [*keys[1:], "more"]})
    changes: dict[bytes, bytes | None] = {}
    seen = set()
    with table.mirror(on_change=changes.__setitem__) as mirror:
        restorer = threading.Thread(target=db.restore, args=(tmp_path,))
        restorer.start()
        while len(seen) < 2:
            pairs = mirror.items()
            seen.add((len(pairs), frozenset(value for _, value in pairs)))
        restorer.join()
        assert seen == {(5000, frozenset([b"new"])), (5000, frozenset([b"old"]))}
        table.put("a", "last")
        assert mirror["a"] == b"last"
        assert changes == {b"more": None, b"a": b"last"} | {key.encode(): b"old" for key in keys}


def test_a_mirror_keeps_its_pairs_until_a_deleted_table_is_made_anew(db: Client) -> None:
    table = db.table("comes back")
    table.put("old", "")
    with table.mirror() as mirror:
        db.tables.delete("comes back")
        wait_until(lambda: mirror.error, "the error")
        assert isinstance(mirror.error, NotFound)
        assert list(mirror) == [b"old"]
        table.put("new", "")
        wait_until(lambda: list(mirror) == [b"new"], "the new table")
        assert mirror.error is None


def test_a_forked_process_reads_what_was_there(table: Table) -> None:
    with table.mirror() as mirror:
        gc.disable()  # in the fork it would wait for threads of other tests' clients
        child = os.fork()
        if child == 0:
            is_right = False
            try:
                age_s = mirror.age_s
                time.sleep(0.01)
                is_right = mirror["a"] == b"value of a" and len(mirror) == 3
                is_right = is_right and mirror.age_s > age_s
            finally:
                os._exit(0 if is_right else 1)  # else it would go on with the tests
        gc.enable()
        assert os.waitpid(child, 0)[1] == 0
        table.put("a", "new")
        assert mirror["a"] == b"new"


def test_tasks_have_mirrors(node: Daemon) -> None:
    async def main() -> None:
        ca = node.certificate.certificate_path
        async with AsyncClient(
            f"localhost:{node.port}", ca=ca, read_your_writes=True, timeout_s=TIMEOUT_S
        ) as db:
            table = db.table("tasks")
            await table.put("a", "1")
            async with await table.mirror() as mirror:
                for number in range(10):
                    await table.put("a", str(number))
                    assert mirror["a"] == str(number).encode()
            assert mirror.is_closed
            other = await table.mirror()
            with pytest.raises(DeadlineExceeded):
                await other.wait_for(table.revision + 1, timeout_s=0.01)
        assert other.is_closed
        assert dict(other) == {b"a": b"9"}

    asyncio.run(main())


@pytest.mark.long
def test_a_mirror_leaves_a_node_that_stands_still(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        addresses = [f"localhost:{node.port}" for node in nodes]
        ca = nodes[0].certificate.certificate_path
        with Client(addresses, ca=ca, timeout_s=3.0) as db, Client(addresses[1], ca=ca) as other:
            table = other.table("table")
            table.put("key", "0")
            mirror = db.table("table").mirror()  # the first node has the first turn
            os.kill(nodes[0].process_id, signal.SIGSTOP)
            stopped_s = time.monotonic()
            # Its error lasts only until the next node answers, which may be too short to see.
            wait_until(lambda: time.monotonic() - mirror.age_s > stopped_s + 1.0, "another node")
            assert time.monotonic() - stopped_s > 2.0, "it was not at the node that stands still"
            mirror.wait_for(table.put("key", "1").revision, TIMEOUT_S)
            assert (mirror["key"], mirror.error) == (b"1", None)
