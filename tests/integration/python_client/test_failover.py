"""A client of three nodes keeps working when one of them fails."""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path

import pytest

from regatta.cli.exits import NO_RESPONSE
from regatta_client import Client, DeadlineExceeded, Table, Unavailable
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.long
CALL_S = 20.0  # enough for an election on a busy machine


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Daemon]]:
    with cluster(tmp_path) as nodes:
        yield nodes


def client(nodes: list[Daemon], *, linearizable: bool = True, timeout_s: float = CALL_S) -> Client:
    return Client(
        [f"https://localhost:{node.port}" for node in nodes],
        ca=nodes[0].certificate.certificate_path,
        timeout_s=timeout_s,
        linearizable=linearizable,
        read_your_writes=True,
    )


def test_reads_continue_and_no_write_is_duplicated_when_leader_is_killed(
    nodes: list[Daemon],
) -> None:
    written: dict[bytes, bool] = {}  # whether each write was acknowledged
    is_over = threading.Event()

    def write(db: Client, name: int) -> None:
        number = 0
        while not is_over.is_set():
            key, number = b"%d/%06d" % (name, number), number + 1
            try:
                db.table("table").put(key, "value")
                written[key] = True
            except (Unavailable, DeadlineExceeded):
                written[key] = False

    with client(nodes) as db:
        table = db.table("table")
        table.put("first", "value")
        writers = [threading.Thread(target=write, args=(db, name)) for name in range(4)]
        for writer in writers:
            writer.start()
        try:
            wait_until(lambda: len(written) > 100, "some writes")
            nodes[int(db.status().tables["table"].leader) - 1].kill_9()
            count = len(written)
            while len(written) < count + 200:
                assert table["first"] == b"value"
        finally:
            is_over.set()
            for writer in writers:
                writer.join()
        found = {pair.key: pair for pair in table.scan() if pair.key != b"first"}
    assert {key for key, is_reported in written.items() if is_reported} <= found.keys()
    assert list(written.values()).count(False) <= len(writers)
    # A duplicated write would have a mod_revision above its create_revision.
    assert all(pair.create_revision == pair.mod_revision for pair in found.values())


def test_reads_continue_while_one_node_is_paused(nodes: list[Daemon]) -> None:
    with client(nodes, linearizable=False) as db:
        table = db.table("table")
        table.put("key", "value")
        for _ in nodes:
            assert table["key"] == b"value"  # connects to each node
        os.kill(nodes[2].process_id, signal.SIGSTOP)
        for _ in range(30):
            assert table["key"] == b"value"


def test_client_reads_its_writes_on_other_nodes(nodes: list[Daemon]) -> None:
    with client(nodes, linearizable=False) as db:
        table = db.table("table")
        for number in range(200):
            table.put("key", str(number))
            assert table["key"] == b"%d" % number  # served by the next node
            assert [pair.value for pair in table.scan()] == [b"%d" % number]
            table.put("key", "many")
            assert table.get_many(["key"])[0].value == b"many"


def test_max_age_read_fails_on_possibly_stale_node(nodes: list[Daemon]) -> None:
    with client(nodes[:1]) as db:
        db.table("table").put("key", "value")
        assert db.table("table").get("key", max_age_s=5) is not None
    for node in nodes[1:]:
        node.kill_9()
    with client(nodes[:1], timeout_s=2.0) as db:
        table = db.table("table")
        for read in (
            lambda: table.get("key", max_age_s=0.01),
            lambda: table.get_many(["key"], max_age_s=0.01),
            lambda: table.count(max_age_s=0.01),
            lambda: list(table.scan(max_age_s=0.01, timeout_s=2.0)),
        ):
            with pytest.raises(
                Unavailable, match=r"may be missing writes .* more than 0\.01 s ago"
            ):
                read()
        for age_s in (None, 3600):
            assert [pair.value for pair in table.scan(linearizable=False, max_age_s=age_s)]
            assert all(table.get_many(["key"], linearizable=False, max_age_s=age_s))
        with pytest.raises((Unavailable, DeadlineExceeded)):
            table.get_many(["key"])
    for command in ["get", "table", "key"], ["scan", "table", "--count"]:
        asked = nodes[0].asking(*command, "--max-age=10ms", "--timeout=2")
        done = subprocess.run(asked, capture_output=True, text=True, check=False)
        assert done.returncode == NO_RESPONSE
        assert "may be missing writes to the table made more than 0.01 s ago" in done.stderr
    asked = nodes[0].asking("get", "table", "key", "--max-age=1h")
    assert subprocess.check_output(asked) == b"value"


def put(table: Table, key: str | bytes, value: str) -> None:
    """Store a key, retrying through node failures. The write may be applied twice."""
    while True:
        try:
            table.put(key, value)
            return
        except (Unavailable, DeadlineExceeded):
            continue


def test_watches_and_mirrors_miss_nothing_during_rolling_restart(nodes: list[Daemon]) -> None:
    found: list[list[tuple[int, bytes, bytes | None]]] = [[] for _ in range(3)]
    is_over = threading.Event()

    def write(table: Table) -> None:
        number = 0
        while not is_over.is_set():
            put(table, f"{number % 100}", f"{number}")
            number += 1
        put(table, b"last", "")

    with client(nodes) as db, client(nodes) as other:
        table = db.table("table")
        put(table, "first", "")
        watches = [table.watch().__enter__() for _ in found]
        threads = [threading.Thread(target=write, args=(other.table("table"),))]
        for watch, changes in zip(watches, found, strict=True):

            def listen(watch=watch, changes=changes) -> None:
                for change in takewhile(lambda change: change.key != b"last", watch):
                    changes.append((change.revision, change.key, change.value))

            threads.append(threading.Thread(target=listen))
        mirror = table.mirror()
        for thread in threads:
            thread.start()
        for node in nodes:
            node.restart()
        is_over.set()
        for thread in threads:
            thread.join(TIMEOUT_S)
            assert not thread.is_alive()
        mirror.wait_for(table.get(b"last").mod_revision, timeout_s=TIMEOUT_S)
        assert dict(mirror) == dict(table.items())
    revisions = [revision for revision, _, _ in found[0]]
    assert revisions == sorted(set(revisions))
    assert found == [found[0]] * 3
    values = [int(value) for _, _, value in found[0]]
    # A write that was retried after an error may appear twice, with different revisions.
    assert list(dict.fromkeys(values)) == list(range(max(values) + 1))
