"""Nodes compress large tables by themselves, and report their sizes."""

import json
import re
import subprocess
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import TxnRequest
from regatta_client import Client, DataLoss, Key, Put, ResourceExhausted, TableSize
from testing.daemon import KV, Certificate, Daemon
from testing.nodes import hash_of, make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.console.requests import ask
from tests.integration.daemon.backup_commands import run
from tests.integration.daemon.maintenance import Maintenance
from tests.integration.daemon.scrape import scrape
from tests.unit.storage.compressing import documents
from tests.unit.storage.storage import damage, dump

OFF = "--storage.compression=false"
VALUES = list(documents(500, 3000).values())
PAIRS = {b"%05d" % at: VALUES[at % 500] for at in range(6000)}  # just above the threshold


@pytest.fixture(autouse=True)
def _nothing_forced(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("REGATTA_TEST_COMPRESSES_ALL", raising=False)


def connect(node: Daemon) -> Client:
    ca = node.certificate.certificate_path
    return Client(f"https://localhost:{node.port}", ca=ca, timeout_s=TIMEOUT_S)


def write(node: Daemon, table: bytes, pairs: dict[bytes, bytes]) -> None:
    puts = [RequestOp(request_put={"key": key, "value": value}) for key, value in pairs.items()]
    with node.channel() as channel:
        for at in range(0, len(puts), 250):
            KV(channel).txn(TxnRequest(table=table, success=puts[at : at + 250]), timeout=TIMEOUT_S)


def size_of(node: Daemon, table: str = "large") -> TableSize:
    with connect(node) as client:
        return client.tables.sizes()[table]


def is_compressed(node: Daemon, table: str = "large") -> bool:
    size = size_of(node, table)
    return 2 * size.stored_bytes < size.logical_bytes


def read_all(node: Daemon) -> dict[bytes, bytes]:
    with connect(node) as client:
        return {pair.key: pair.value for pair in client.table("large").scan()}


@pytest.mark.smoke
def test_only_large_tables_that_shrink_are_compressed(
    tmp_path: Path, certificate: Certificate
) -> None:
    chance = Random(1)
    with Daemon(tmp_path, certificate) as node:
        write(node, b"small", dict(list(PAIRS.items())[:5000]))
        write(node, b"random", {key: chance.randbytes(3000) for key in PAIRS})
        write(node, b"large", PAIRS)
        node.wait_for_line("table large is compressed to")
        assert read_all(node) == PAIRS
        for table in ("small", "random"):
            assert size_of(node, table).stored_bytes >= size_of(node, table).logical_bytes
        assert is_compressed(node)

        size = size_of(node)
        listed = subprocess.check_output(node.asking("tables", "-o", "json"), text=True)
        (row,) = (row for row in json.loads(listed) if row["name"] == "large")
        assert size._asdict().items() <= row.items()
        shown = subprocess.check_output(node.asking("tables", "-o", "table"), text=True)
        assert " ".join(shown.split()[:8]) == "NAME ID RETENTION HISTORY SINCE KEYS SIZE STORED"
        assert "6,000" in shown.split()
        labels = {"table": "large", "shard_id": row["id"]}
        assert scrape(node)("regatta_table_stored_bytes", **labels) == size.stored_bytes
        tables = ask(node, "tables").fields["tables"]
        assert any(size._asdict().items() <= table.items() for table in tables)


@pytest.mark.long
def test_flag_converts_tables_both_ways_despite_kills(
    tmp_path: Path, certificate: Certificate
) -> None:
    with Daemon(tmp_path, certificate, OFF) as node:
        write(node, b"large", PAIRS)
        plain, expected = size_of(node), hash_of(node)
        for flags in ((), (OFF,), ()):
            before = size_of(node)
            node.kill_9()
            node.flags = flags
            node.start()
            wait_until(lambda before=before: size_of(node) != before)
            assert hash_of(node) == expected
            node.kill_9()  # usually during the conversion
            node.start()
            wait_until(lambda flags=flags: size_of(node) == plain if flags else is_compressed(node))
            assert (hash_of(node), read_all(node)) == (expected, PAIRS)
        assert node.stop() == 0


@pytest.mark.long
def test_replicas_with_and_without_compression_agree(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path, 3)
    compressed, _, plain = nodes
    plain.flags = (*plain.flags, OFF)
    with running(nodes), connect(compressed) as client:
        write(plain, b"large", PAIRS)
        compressed.wait_for_line("table large is compressed to")
        assert not is_compressed(plain)

        used_bytes = size_of(plain).logical_bytes
        client.tables.set_quota("large", max_bytes=used_bytes + 4000)
        client.table("large").put("fits", VALUES[0])
        with pytest.raises(ResourceExhausted, match="quota"):
            client.table("large").put("exceeds", VALUES[0])
        wait_until(lambda: len({hash_of(node) for node in nodes}) == 1)
        quotas, backups = [], []
        for node in (compressed, plain):
            with connect(node) as own:
                quotas.append(own.tables.quotas())
            directory = node.directory / "backup"
            assert run("backup", node, directory)[0] == 0
            backups.append([path.read_bytes() for path in directory.glob("large*")])
        assert quotas[0] == quotas[1]
        assert backups[0] == backups[1] != []

        # Snapshots go both ways between the two kinds of node.
        expected = hash_of(plain)
        for node in (plain, compressed):
            with node.channel() as channel:
                Maintenance(channel).reset(table=b"large")
            assert hash_of(node) == expected
        wait_until(lambda: is_compressed(compressed))
        assert not is_compressed(plain)


@pytest.mark.long
def test_cluster_repairs_a_damaged_dictionary(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path, 3)
    node = nodes[2]
    with running(nodes):
        write(node, b"large", PAIRS)
        node.wait_for_line("table large is compressed to")
        assert node.stop() == 0
        data = node.environments()[1]
        (dictionary,) = (value for key, value in dump(data)[1].items() if key.startswith(b"z"))
        damage(data, dictionary[:1000])
        command = [*node.executable, "check", *node.environments()]
        checked = subprocess.run(command, capture_output=True, text=True)
        assert checked.returncode == 1
        assert re.search(r"table large +DAMAGED .*compression dictionary", checked.stdout)
        node.start()

        def is_repaired() -> bool:
            try:
                assert read_all(node) == PAIRS
            except DataLoss:
                return False
            return True

        wait_until(is_repaired)
        node.wait_for_line("compression dictionary")
        node.wait_for_line("table large is damaged")


@pytest.mark.long
@pytest.mark.parametrize("place", ["dictionary", "value"])
def test_replica_that_cannot_apply_an_entry_is_repaired(tmp_path: Path, place: str) -> None:
    nodes = make_nodes(tmp_path, 3, "--scrub.max-bytes-per-second=0")
    node, key = nodes[2], b"00007"
    with running(nodes), connect(nodes[0]) as client:
        write(node, b"large", PAIRS)
        node.wait_for_line("table large is compressed to")
        assert node.stop() == 0
        records, meta = dump(data := node.environments()[1])
        stored = {
            "dictionary": next(value for name, value in meta.items() if name.startswith(b"z")),
            "value": next(value for name, value in records.items() if name[8:] == key),
        }
        damage(data, stored[place][:100])
        table = client.table("large")
        assert table.txn(when=[Key(key) == PAIRS[key]], then=[Put(b"won", b"1")]).succeeded
        node.start()

        def is_repaired() -> bool:
            with connect(node) as own, suppress(DataLoss):
                assert own.table("large").get("won", linearizable=True) is not None
                return True
            return False

        wait_until(is_repaired)
        assert read_all(node) == PAIRS | {b"won": b"1"}
