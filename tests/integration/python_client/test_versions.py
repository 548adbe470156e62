"""The client never lets an old node ignore a field, and fails over if a node lacks a feature."""

import asyncio
import random
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from regatta.cli.client.connection import explained
from regatta_client import (
    AsyncClient,
    Client,
    Get,
    Key,
    NoConnection,
    PermissionDenied,
    Put,
    Table,
    Unimplemented,
)
from regatta_client.errors import error_for
from regatta_client.pb.mvcc_pb2 import Command
from regatta_client.records import records_in
from testing.daemon import Certificate, Daemon, free_port
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.python_client.old_node import OldNode, old_node

Write = Callable[[Table], object]
# Writes with fields of version 0.7, and the field that the error names.
WRITES: list[tuple[Write, str]] = [
    (lambda table: table.put("k", "v", ttl_s=60), "ttl_ms"),
    (lambda table: table.put("k", "v", keep_ttl=True), "keep_ttl"),
    (lambda table: table.put("k", "v", if_revision=0), "mod_revision"),
    (lambda table: table.put_if_absent("k", "v", ttl_s=60), "ttl_ms"),
    (lambda table: table.txn(then=[Put("a", "v"), Put("k", "v", ttl_s=60)]), "ttl_ms"),
    (lambda table: table.txn(when=Key("k").create_revision > 0, then=Get("k")), "create_revision"),
]


@pytest.fixture
def old(certificate: Certificate) -> Iterator[OldNode]:
    with old_node(certificate) as node:
        yield node


def client(certificate: Certificate, *nodes: OldNode | Daemon, token: str | None = None) -> Client:
    addresses = [
        node.address if isinstance(node, OldNode) else f"https://127.0.0.1:{node.port}"
        for node in nodes
    ]
    return Client(addresses, ca=certificate.certificate_path, token=token, timeout_s=TIMEOUT_S)


@pytest.mark.parametrize("passes_probes", [False, True])
@pytest.mark.parametrize(("write", "field"), WRITES)
@pytest.mark.quick_cases(2)
def test_old_node_does_not_apply_write_with_new_field(
    certificate: Certificate, old: OldNode, write: Write, field: str, passes_probes: bool
) -> None:
    old.passes_probes = passes_probes
    with client(certificate, old) as db, pytest.raises(Unimplemented, match=f"{field}.*Upgrade"):
        write(db.table("table"))
    assert old.writes == []


def test_asyncio_client_rejects_ttl_and_lock_at_old_node(
    certificate: Certificate, old: OldNode
) -> None:
    async def write() -> None:
        async with AsyncClient(
            old.address, ca=certificate.certificate_path, timeout_s=TIMEOUT_S
        ) as db:
            with pytest.raises(Unimplemented, match="ttl_ms"):
                await db.table("table").put("k", "v", ttl_s=60)
            with pytest.raises(Unimplemented, match="ttl_ms"):
                await db.lock("name").acquire()

    asyncio.run(write())
    assert old.writes == []


def test_ordinary_calls_are_not_probed(certificate: Certificate, old: OldNode) -> None:
    with client(certificate, old) as db:
        db.table("table").put("k", "v")
        db.table("table").get("k")
        db.table("table").txn(when=Key("k") == "v", then=Put("k", "w"))
    assert [path.rpartition("/")[2] for path in old.paths] == ["Put", "Range", "Txn"]


@pytest.mark.long
def test_calls_skip_old_node(certificate: Certificate, old: OldNode, node: Daemon) -> None:
    def table() -> Table:  # from a new client, which tries the old node first
        clients.append(client(certificate, old, node))
        return clients[-1].table("mixed")

    clients: list[Client] = []
    first = table().put("a", "1", ttl_s=600)
    assert table().put("a", "2", keep_ttl=True, previous=True).previous.value == b"1"
    assert table().touch("a", 900)
    assert table().increment("a") == 3
    assert table().get("a", max_age_s=5).deadline_ms > 0
    assert [pair.value for pair in table().scan(max_age_s=5)] == [b"3"]
    with table().mirror() as mirror:
        assert dict(mirror) == {b"a": b"3"}
    with table().watch(since=first.revision) as watch:
        assert next(watch).value == b"2"
    assert old.writes == []
    for db in clients:
        db.close()


def test_each_node_is_tried_once_for_method_that_all_lack(
    certificate: Certificate, old: OldNode
) -> None:
    with old_node(certificate) as other, client(certificate, old, other) as db:
        for call in (db.replication, lambda: db.table("t").increment("k"), db.table("t").mirror):
            with pytest.raises(Unimplemented):
                call()
        assert old.paths == other.paths
        assert len(old.paths) == 3


@pytest.mark.parametrize("step", [1, -1])
def test_unreachable_node_is_reported_if_others_lack_method(
    certificate: Certificate, old: OldNode, step: int
) -> None:
    addresses = [old.address, f"https://127.0.0.1:{free_port()}"][::step]
    with Client(addresses, ca=certificate.certificate_path, timeout_s=TIMEOUT_S) as db:
        for call in (db.replication, lambda: db.table("t").increment("k")):
            with pytest.raises(NoConnection):
                call()
    assert len(old.paths) == 2


def test_max_age_read_is_linearizable_at_old_node(certificate: Certificate, old: OldNode) -> None:
    with client(certificate, old) as db:
        table = db.table("table")
        assert table.get("a", linearizable=False).value == b"stale"
        assert table.get("a", max_age_s=5).value == b"fresh"
        assert [pair.value for pair in table.scan(max_age_s=5)] == [b"fresh"]


@pytest.mark.parametrize("has_max_age", [False, True])
def test_old_node_serves_no_end_to_end_read(
    certificate: Certificate, old: OldNode, node: Daemon, db: Client, has_max_age: bool
) -> None:
    old.passes_probes = old.has_watches = has_max_age
    db.table("bounded").put("a", "new")
    for read in (
        lambda table, **age: table.get("a", **age),
        lambda table, **age: list(table.scan(**age)),
        lambda table, **age: table.get_many(["a"], linearizable=True, **age),
    ):
        with client(certificate, old) as older, pytest.raises(Unimplemented, match="end-to-end"):
            read(older.table("bounded"), max_age_s=5, end_to_end=True)
        with client(certificate, old, node) as mixed:
            found = read(mixed.table("bounded"), max_age_s=5, end_to_end=True)
        assert found == read(db.table("bounded"))


@pytest.mark.parametrize("max_age_s", [None, -1, float("nan")])
def test_invalid_end_to_end_age_is_not_blamed_on_node(db: Client, max_age_s: float | None) -> None:
    with pytest.raises(ValueError, match="max_age_s"):
        db.table("bounded").get("a", max_age_s=max_age_s, end_to_end=True)


def test_old_follower_refers_to_leader_cluster() -> None:
    error = error_for("UNIMPLEMENTED", "method Create not implemented for follower", "")
    assert isinstance(error, Unimplemented)
    assert explained(error).remedy == "Create and delete tables on the leader cluster."


def test_old_node_restores_only_backups_without_ttls(
    certificate: Certificate, old: OldNode, db: Client, tmp_path: Path
) -> None:
    chance = random.Random(1)
    pairs = {
        b"%03d" % number: chance.randbytes(number * 3) * number + b"\xa0\x06"
        for number in range(120)
    }
    db.table("saved").update(pairs)
    (saved,) = db.backup(tmp_path, tables=["saved"])
    puts = map(Command.FromString, records_in(list(tmp_path.glob("*.bak"))))
    assert {put.kv.key: put.kv.value for put in puts if put.kv.key} == pairs
    with client(certificate, old) as older:
        older.restore(tmp_path)
        assert old.writes
        old.writes.clear()
        db.table(saved.name).put("session", "v", ttl_s=600)
        db.backup(tmp_path, tables=["saved"], incremental=True)
        with pytest.raises(Unimplemented, match="TTLs of the keys in this backup"):
            older.restore(tmp_path)
    assert old.writes == []


@pytest.mark.long
def test_ttl_write_needs_no_read_permission_and_no_spare_operation(
    certificate: Certificate, tmp_path: Path
) -> None:
    permissions = files.write_all(tmp_path / "access.yaml")
    flags = f"--api.access-filename={permissions}", "--txn.max-operations=2"
    with (
        Daemon(tmp_path, certificate, *flags) as node,
        client(certificate, node, token="operator") as operator,
        client(certificate, node, token="writer") as writer,
    ):
        operator.table("orders").txn(then=[Put(key, "v", ttl_s=600) for key in "ab"])
        writer.table("orders").put("c", "v", ttl_s=600)
        writer.table("orders").txn(then=Put("d", "v", ttl_s=600))
        assert [pair.deadline_ms > 0 for pair in operator.table("orders").scan()] == [True] * 4
        with pytest.raises(PermissionDenied):
            writer.table("other").put("a", "v", ttl_s=600)
