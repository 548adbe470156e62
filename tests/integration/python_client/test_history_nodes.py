"""History with several nodes: old ones, ones with a shorter history, and ones that fail."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from itertools import islice, permutations

import pytest

from regatta_client import (
    Client,
    Compacted,
    DeadlineExceeded,
    ResourceExhausted,
    Snapshot,
    Table,
    Unavailable,
    Unimplemented,
)
from regatta_client.blocking import history as history_module, table as table_module
from testing.daemon import Certificate, Daemon, free_port
from testing.network import Line, Network
from testing.nodes import make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.old_node import OldNode, old_node
from tests.integration.python_client.reads import READS, Read
from tests.integration.python_client.shared_node import options, stopped

pytestmark = pytest.mark.long
LARGE = {b"%02d" % number: bytes([number]) * (1 << 20) for number in range(48)}


@pytest.fixture
def old(certificate: Certificate) -> Iterator[OldNode]:
    with old_node(certificate) as node:
        yield node


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory, way: None) -> Iterator[list[Daemon]]:
    """A cluster in which only the last node keeps a history."""
    nodes = make_nodes(tmp_path_factory.mktemp("cluster"), 3)
    for node in nodes[:2]:
        node.flags = *node.flags, "--history.retention=0"
    with running(nodes):
        yield nodes


def client(node: Daemon, *ports: int) -> Client:
    """Return a client that trusts *node*, and tries *ports* in order."""
    return Client(**options(node) | {"address": [f"127.0.0.1:{port}" for port in ports]})


def port_of(old: OldNode) -> int:
    return int(old.address.rpartition(":")[2])


@pytest.mark.parametrize("read", READS.values(), ids=READS)
@pytest.mark.quick_cases(2)
def test_old_node_does_not_serve_read_at_revision(
    old: OldNode, node: Daemon, table: Table, read: Read
) -> None:
    good, expected = table.revision, read(table, None)
    table.put("a", "changed")
    for at in good, Snapshot():
        with client(node, port_of(old)) as db, pytest.raises(Unimplemented, match=r"\(at\)"):
            read(db.table(table.name), at)
    with client(node, port_of(old), node.port) as db:
        assert read(db.table(table.name), good) == expected


def test_old_node_serves_scans_of_the_present(old: OldNode, node: Daemon) -> None:
    with client(node, port_of(old)) as db:
        table = db.table("table")
        assert list(table.keys()) == [pair.key for pair in table.scan()] == [b"a"]


@pytest.mark.parametrize("option", ["previous", "every_key"])
def test_old_node_does_not_serve_watch_with_history(
    old: OldNode, node: Daemon, table: Table, option: str
) -> None:
    old.has_watches = True
    good = table.revision
    table.put("a", "changed")
    with client(node, port_of(old)) as db, pytest.raises(Unimplemented, match=option):
        next(db.table(table.name).watch(since=good, **{option: True}))
    with client(node, port_of(old), node.port) as db:
        assert next(db.table(table.name).watch(since=good, **{option: True})).value == b"changed"


def test_compaction_is_reported_although_other_nodes_fail(
    old: OldNode, node: Daemon, table: Table
) -> None:
    good = table.revision
    table.put("a", "changed")
    oldest = table.compact()
    with client(node, node.port, free_port(), port_of(old)) as db:
        for read in READS.values():
            with pytest.raises(Compacted) as caught:
                read(db.table(table.name), good)
            assert caught.value.oldest_revision == oldest


def test_compacted_revision_is_read_at_another_node(nodes: list[Daemon]) -> None:
    def table() -> Table:  # from a new client, which tries the last node last
        clients.append(client(nodes[0], *(node.port for node in nodes)))
        return clients[-1].table("uneven")

    clients: list[Client] = []
    good = table().put_many({"a": "1", "ab": "2"})
    expected = {name: read(table(), None) for name, read in READS.items()}
    table().put("a", "3")
    with client(nodes[0], nodes[0].port) as db, pytest.raises(Compacted):
        db.table("uneven").get("a", at=good)
    assert {name: read(table(), good) for name, read in READS.items()} == expected
    assert [difference.key for difference in table().diff(good)] == [b"a"]
    assert table().rollback(good).changed == 1
    table().compact(good + 1)
    with pytest.raises(Compacted) as caught:
        table().get("a", at=good)
    assert caught.value.oldest_revision == good + 1
    for db in clients:
        db.close()


def test_history_is_complete_in_any_order_of_nodes(nodes: list[Daemon]) -> None:
    with client(nodes[2], nodes[2].port) as db:
        table = db.table("listed")
        first, *_, last = (table.put_many({"a": value, "b": value}) for value in "1234")
        table.set_retention(3600)  # the other nodes begin their history here
        table.put_many({"a": "5", "b": "5"})
        expected, status = list(table.history()), table.history_status()
    assert len(expected) == 10
    for order in permutations(node.port for node in nodes):
        for arguments, wanted in (
            ({}, expected),
            ({"limit": 1}, expected[:1]),
            ({"limit": 5}, expected[:5]),
            ({"key": "a"}, expected[::2]),
            ({"since": first}, expected[:-2]),
            ({"since": datetime(2001, 1, 1, tzinfo=UTC)}, expected),
            ({"until": last - 1}, expected[4:]),
        ):
            with client(nodes[0], *order) as db:
                changes = db.table("listed").history(**arguments)
                assert list(changes) == wanted
                assert changes.status().oldest_revision == status.oldest_revision
    with client(nodes[0], nodes[0].port, free_port(), nodes[1].port) as db:
        changes = db.table("listed").history()
        assert list(changes) == expected[:2]
        assert changes.status().oldest_revision >= last
        with pytest.raises(Compacted):
            next(db.table("listed").history(since=first))


def test_history_returns_to_node_that_has_rest_of_revision(
    nodes: list[Daemon], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(history_module, "page_changes", 2)
    node = nodes[2]
    with closing(Network({})) as network, client(node, node.port) as writer:
        since = writer.table("interrupted").put("old", "").revision
        writer.table("interrupted").put_many(dict.fromkeys("abcde", ""))
        port = network.add_line(0, 1, node.port, 0.0)
        with client(node, port, nodes[0].port, node.port) as db:
            changes = db.table("interrupted").history(since=since)
            first = next(changes)
            network.do(Line.block)
            network.do(Line.cut)
            assert b"".join(one.key for one in (first, *changes)) == b"abcde"


def test_history_includes_write_to_another_node(nodes: list[Daemon]) -> None:
    with client(nodes[0], nodes[0].port) as writer, client(nodes[2], nodes[2].port) as reader:
        for number in range(50):
            revision = writer.table("fresh").put("a", str(number)).revision
            assert next(reader.table("fresh").history(limit=1)).revision == revision


def test_scan_fails_if_its_revision_is_compacted(db: Client) -> None:
    table = db.table("compacted")
    table.update(LARGE)
    plain, strict = table.scan(), table.scan(at=Snapshot())
    assert next(plain) == next(strict)
    table.put("47", "changed")
    table.compact()
    with pytest.raises(ResourceExhausted, match="snapshot expired"):
        list(plain)
    with pytest.raises(Compacted):
        list(strict)


def test_pages_stay_at_node_that_holds_revision(
    nodes: list[Daemon], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(table_module, "page_pairs", 1)
    with client(nodes[0], nodes[0].port, nodes[1].port) as db:
        table = db.table("paged")
        table.put_many(dict.fromkeys("abcdef", "old"))
        for value in table.values(at=Snapshot()):
            assert value == b"old"
            table.put_many(dict.fromkeys("abcdef", "new"))


@pytest.mark.parametrize("limit", [0, 40])
@pytest.mark.parametrize("number", [0, 2], ids=["history off", "history on"])
def test_broken_scan_resumes_at_same_revision(nodes: list[Daemon], number: int, limit: int) -> None:
    node = nodes[number]
    with closing(Network({})) as network, client(node, node.port) as db:
        table = db.table(f"broken-{number}-{limit}")
        table.update(LARGE)
        with client(node, network.add_line(0, 1, node.port, 0.0)) as reader:
            scan, found = reader.table(table.name).scan(limit=limit), []
            while pairs := list(islice(scan, 10)):
                found += [(pair.key, pair.value) for pair in pairs]
                table.put_many({"39": "changed", "47": "changed", "99": "new"})
                network.do(Line.cut)
    assert [key for key, value in found if LARGE[key] == value] == list(LARGE)[: limit or None]
    assert len(found) == (limit or len(LARGE))


def test_scan_resumes_at_node_that_has_revision(nodes: list[Daemon]) -> None:
    with client(nodes[0], *(node.port for node in nodes)) as db:
        db.table("moved").update(LARGE)
    with client(nodes[0], *(node.port for node in nodes)) as db:
        scan = db.table("moved").scan()
        first = next(scan)
        db.table("moved").delete("47")
        nodes[0].kill_9()
        try:
            assert [pair.key for pair in (first, *scan)] == list(LARGE)
        finally:
            nodes[0].start()


def test_rollback_is_not_sent_again_after_lost_response(node: Daemon, table: Table) -> None:
    good = table.revision
    table.put("a", "changed")
    with closing(Network({})) as network, ThreadPoolExecutor() as pool:
        port = network.add_line(0, 1, node.port, 0.0)
        with client(node, port) as db:
            same = db.table(table.name)
            same.get("a")
            with stopped(node), pytest.raises(DeadlineExceeded, match="may still take effect"):
                same.rollback(good, key="b", timeout_s=0.2)
            same.get("a")
            network.lines[0, 1].delay_s = 2.0
            rolling = pool.submit(same.rollback, good)
            wait_until(lambda: table["a"] != b"changed", "the rollback")
            network.do(Line.block)
            network.do(Line.cut)
            network.heal()
            with pytest.raises(Unavailable, match="may still take effect"):
                rolling.result(TIMEOUT_S)
