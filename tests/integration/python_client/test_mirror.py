"""The Python client's mirrors: in-memory copies of tables that follow all changes."""

import asyncio
import gc
import logging
import math
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path

import pytest

from regatta_client import (
    AsyncClient,
    Client,
    DeadlineExceeded,
    Delete,
    DeleteRange,
    InvalidArgument,
    Key,
    KeyNotFound,
    NoConnection,
    NotFound,
    Put,
    Table,
    compiled,
    mirrored,
)
from testing import virtual_time
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options, stopped


@pytest.fixture
def db(node: Daemon) -> Iterator[Client]:
    """A client with read_your_writes."""
    ca = node.certificate.certificate_path
    with Client(
        f"localhost:{node.port}", ca=ca, read_your_writes=True, timeout_s=TIMEOUT_S
    ) as client:
        yield client


def test_mirror_has_all_keys_and_every_write_of_its_client(table: Table) -> None:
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


def test_range_mirror_omits_other_keys(table: Table) -> None:
    with table.mirror(prefix="a") as by_prefix, table.mirror(start="ab") as from_start:
        table.put("aa", "")
        table.put("c", "")
        assert list(by_prefix) == [b"a", b"ab", b"aa"]
        assert list(from_start) == [b"ab", b"b", b"c"]


def test_mirror_supports_dict_reads(table: Table) -> None:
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
        for key, _ in mirror.items():  # a snapshot, which the deletes do not affect
            table.delete(key)
        assert (len(mirror), list(mirror.keys()), list(mirror.values())) == (0, [], [])


def test_mirror_waits_for_revision_and_reports_age(table: Table, node: Daemon) -> None:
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


def test_mirror_age_is_updated_while_changes_arrive(table: Table) -> None:
    with table.mirror() as mirror:

        def is_renewed(since_s: float) -> bool:
            table.put("a", "new")
            return time.monotonic() - mirror.age_s > since_s

        for _ in range(2):
            wait_until(partial(is_renewed, time.monotonic()), "a progress report")


def test_on_change_may_raise_and_write(table: Table, caplog: pytest.LogCaptureFixture) -> None:
    def copy(key: bytes, value: bytes | None) -> None:
        if key == b"a":
            table.put("copy", value)
            raise ValueError("no more")

    with table.mirror(on_change=copy) as mirror, caplog.at_level(logging.ERROR):
        for value in (b"1", b"2"):
            table.put("a", value)
            wait_until(lambda value=value: mirror.get("copy") == value, "the copy")
    assert caplog.text.count("ValueError: no more") == 2


def test_mirror_fails_if_table_cannot_be_read(db: Client, node: Daemon) -> None:
    with pytest.raises(NotFound, match="table not found"):
        db.table("nowhere").mirror()
    lost = Client("http://localhost:1", timeout_s=TIMEOUT_S)
    with virtual_time.frozen(), lost, pytest.raises(NoConnection):
        lost.table("table").mirror(timeout_s=math.inf)
    db.table("table").put("a", "")
    with stopped(node), pytest.raises(DeadlineExceeded, match="within 0 s"):
        db.table("table").mirror(timeout_s=0)


@pytest.mark.long
def test_restored_state_appears_atomically(table: Table, tmp_path: Path, db: Client) -> None:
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


def test_mirror_keeps_contents_until_deleted_table_is_recreated(db: Client) -> None:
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


@pytest.fixture
def forkable() -> None:
    if not compiled.is_used:
        pytest.skip("the gRPC library may crash in a child if a thread was using it at the fork")


def in_child(check: Callable[[], bool]) -> bool:
    """Run *check* in a forked process, and return its result."""
    gc.disable()  # in the child, it would wait for threads of other tests' clients
    child = os.fork()
    if child == 0:
        is_right = False
        try:
            is_right = check()
        finally:
            os._exit(0 if is_right else 1)  # otherwise the child would continue with the tests
    gc.enable()
    return os.waitpid(child, 0)[1] == 0


@pytest.mark.usefixtures("forkable")
def test_mirror_follows_in_both_child_and_parent(table: Table) -> None:
    changes = []

    def check() -> bool:
        table.put("a", "child")
        is_right = mirror["a"] == b"child" and changes == [(b"a", b"child")]
        mirror.close()
        return is_right

    with table.mirror(on_change=lambda *change: changes.append(change)) as mirror:
        assert in_child(check)
        table.put("b", "parent")
        assert changes == [(b"a", b"child"), (b"b", b"parent")]
    assert in_child(lambda: mirror.is_closed)


@pytest.mark.usefixtures("forkable")
def test_child_gets_callbacks_pending_at_fork(table: Table, node) -> None:
    parent, entered, release, seen = os.getpid(), threading.Event(), threading.Event(), []

    def on_change(key: bytes, _: bytes | None) -> None:
        if os.getpid() == parent:
            entered.set()
            release.wait(TIMEOUT_S)
        seen.append(key)

    def check() -> bool:
        mirror.wait_for(revision, TIMEOUT_S)
        return seen == [b"x", b"y"]

    with table.mirror(on_change=on_change) as mirror, Client(**options(node)) as other:
        revision = other.table(table.name).put_many({"x": "", "y": ""})
        assert entered.wait(TIMEOUT_S)
        assert in_child(check)
        release.set()


@pytest.mark.usefixtures("forkable")
def test_child_forked_by_callback_gets_no_callbacks(table: Table) -> None:
    keys, results = [], []

    def check() -> bool:
        mirror.wait_for(table.put("b", "child").revision, TIMEOUT_S)
        return keys == [b"a"]

    def on_change(key: bytes, _: bytes | None) -> None:
        keys.append(key)
        if key == b"a":
            results.append(in_child(check))

    with table.mirror(on_change=on_change) as mirror:
        table.put("a", "new")
        assert results == [True]


def test_callback_sees_whole_transaction(table: Table) -> None:
    seen = []
    with table.mirror(on_change=lambda *_: seen.append(mirror.snapshot())) as mirror:
        revision = table.txn(then=[Put("a", "1"), Delete("ab"), Put("b", "2")]).revision
    assert seen == [(revision, {b"a": b"1", b"b": b"2"})] * 3


@pytest.mark.parametrize("in_place_max", [10**6, 10], ids=["in place", "in a copy"])
def test_large_delete_appears_atomically(table: Table, in_place_max: int, monkeypatch) -> None:
    monkeypatch.setattr(mirrored, "deleted_in_place_max", in_place_max)
    table.put_many({f"c{number}": "" for number in range(5000)})
    sizes = set()
    with table.mirror(on_change=lambda *_: sizes.add(len(mirror))) as mirror:
        writes = [DeleteRange(prefix="c"), Put("c1", "again")]
        (writer := threading.Thread(target=table.txn, kwargs={"then": writes})).start()
        while writer.is_alive():
            sizes.add(len(mirror))
        assert sizes - {5003} == {4}
        table.delete_range(start="ab")
        assert list(mirror) == [b"a"]


def test_optional_mirror_starts_before_table_exists(db: Client) -> None:
    table, changes = db.table("not yet"), {}
    with table.mirror(required=False, on_change=changes.__setitem__) as mirror:
        assert isinstance(mirror.error, NotFound)
        assert (mirror.is_loaded, mirror.revision, mirror.age_s) == (False, 0, math.inf)
        assert (len(mirror), mirror.get("a"), mirror.wait_until_loaded(0)) == (0, None, False)
        table.put("a", "1")
        assert mirror.wait_until_loaded(TIMEOUT_S)
        assert (dict(mirror), changes, mirror.error) == ({b"a": b"1"}, {b"a": b"1"}, None)
    assert table.mirror(required=False).is_loaded


def test_optional_mirror_starts_without_node(table: Table, node: Daemon) -> None:
    with Client("http://localhost:1") as lost, lost.table("t").mirror(required=False) as mirror:
        assert isinstance(mirror.error, NoConnection)
        assert not mirror.is_loaded
    with stopped(node):
        mirror = table.mirror(required=False, timeout_s=0.01)
        assert not mirror.is_loaded
    assert mirror.wait_until_loaded(TIMEOUT_S)
    assert mirror["a"] == b"value of a"


def test_optional_mirror_still_rejects_invalid_request(db: Client) -> None:
    with pytest.raises(InvalidArgument, match="table must be set"):
        db.table("").mirror(required=False)


def test_async_callback_is_awaited_by_asyncio_client_and_rejected_by_blocking_client(
    table: Table, node: Daemon
) -> None:
    seen = []

    async def on_change(key: bytes, _: bytes | None) -> None:
        await asyncio.sleep(0)
        seen.append(key)

    async def main() -> None:
        async with AsyncClient(**options(node)) as db:
            mirror = await db.table(table.name).mirror(on_change=on_change)
            await mirror.wait_for(table.put_many({"x": "", "y": ""}), TIMEOUT_S)
            assert seen == [b"x", b"y"]
            db._nodes.after_fork()  # the gRPC library may crash in a real child of an event loop
            assert mirror.is_closed
            assert "fork" in str(mirror.error)

    asyncio.run(main())
    with pytest.raises(TypeError, match="needs AsyncClient"):
        table.mirror(on_change=on_change)


def test_async_callback_may_cancel_and_await_tasks_that_write(table: Table, node) -> None:
    async def main() -> None:
        async def on_change(key: bytes, _: bytes | None) -> None:
            if key == b"x":
                await asyncio.gather(own.put("copy", ""))
                (job := asyncio.create_task(asyncio.sleep(TIMEOUT_S))).cancel()
                await job

        async with AsyncClient(**options(node, math.inf), read_your_writes=True) as db:
            own = db.table(table.name)
            mirror = await own.mirror(on_change=on_change)
            await own.put("x", "")
            await own.put("y", "")
            assert (list(mirror)[-3:], mirror.error) == ([b"x", b"copy", b"y"], None)

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize("kind", ["lock", "session"])
def test_key_is_renewed_while_its_write_waits_for_mirror(db: Client, table, kind: str) -> None:
    lock, session = db.lock("key", table=table.name, ttl_s=6), db.session(ttl_s=6)

    def on_change(key: bytes, value: bytes | None) -> None:
        if key == b"key" and value is not None:
            first_ms = table.get("key").deadline_ms
            wait_until(lambda: table.get("key").deadline_ms > first_ms + 1000, "a renewal")
            renewed.append(key)

    renewed = []
    with table.mirror(on_change=on_change), session:
        assert lock.acquire() if kind == "lock" else session.put(table, "key", "")
        assert renewed == [b"key"]
        lock.release()


@pytest.mark.long
def test_mirror_age_includes_time_in_buffers(table: Table, node: Daemon) -> None:
    ages = []

    def on_change(key: bytes, _: bytes | None) -> None:
        if key == b"slow":
            time.sleep(2.5)  # progress reports queue up
        else:
            ages.append(mirror.age_s - (time.monotonic() - written_s))

    with table.mirror(on_change=on_change) as mirror, Client(**options(node)) as other:
        other.table(table.name).put("slow", "")
        time.sleep(1.2)
        other.table(table.name).put("next", "")
        written_s = time.monotonic()
        wait_until(lambda: ages, "the second change")
    assert ages[0] > -0.5  # the report before the write is still older than the write


def test_asyncio_client_supports_mirrors(node: Daemon) -> None:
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
def test_mirror_fails_over_from_paused_node(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        addresses = [f"localhost:{node.port}" for node in nodes]
        ca = nodes[0].certificate.certificate_path
        with Client(addresses, ca=ca, timeout_s=3.0) as db, Client(addresses[1], ca=ca) as other:
            table = other.table("table")
            table.put("key", "0")
            mirror = db.table("table").mirror()  # connects to the first node
            os.kill(nodes[0].process_id, signal.SIGSTOP)
            stopped_s = time.monotonic()
            # Its error lasts only until the next node responds, which may be too short to see.
            wait_until(lambda: time.monotonic() - mirror.age_s > stopped_s + 1.0, "another node")
            assert time.monotonic() - stopped_s > 2.0, "the mirror was not at the paused node"
            mirror.wait_for(table.put("key", "1").revision, TIMEOUT_S)
            assert (mirror["key"], mirror.error) == (b"1", None)
