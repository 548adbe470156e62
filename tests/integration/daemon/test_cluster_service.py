"""Cluster membership and table status, as reported by a single node and by three nodes."""

import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from google.protobuf.message import Message

from regatta import __version__
from regatta.pb import regatta_pb2 as pb
from testing.daemon import Certificate, Daemon, unary
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until


class Calls:
    """Unary RPCs to one node, by method name: calls("KV/Put", request)."""

    def __init__(self, node: Daemon) -> None:
        self.node = node
        self.channel = node.channel()

    def __call__(self, method: str, request: Message) -> Any:
        service, _, name = method.partition("/")
        kind = pb.DESCRIPTOR.services_by_name[service].methods_by_name[name].output_type
        call = unary(self.channel, f"regatta.v1.{service}", name, getattr(pb, kind.name))
        return call(request, timeout=TIMEOUT_S)


def refusal(calls: Calls, method: str, request: Message) -> tuple[str, str]:
    """Return the status code and message of a failing RPC."""
    with pytest.raises(grpc.RpcError) as caught:
        calls(method, request)
    return caught.value.code().name, caught.value.details() or ""


@pytest.fixture(scope="module")
def alone(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Calls]:
    """A standalone node."""
    with Daemon(tmp_path_factory.mktemp("alone"), certificate) as node:
        yield Calls(node)


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Calls]]:
    """Three nodes with automatic table creation disabled."""
    directory = tmp_path_factory.mktemp("three")
    with cluster(directory, 3, "--tables.auto-create=false") as nodes:
        yield [Calls(node) for node in nodes]


@pytest.mark.long
def test_standalone_node_is_only_member_of_its_cluster(alone: Calls) -> None:
    response = alone("Cluster/MemberList", pb.MemberListRequest())
    (member,) = response.members
    assert (response.cluster, member.id) == ("default", "1")
    assert member.clientURLs == [f"https://127.0.0.1:{alone.node.port}"]
    (listed,) = alone("Members/List", pb.ListMembersRequest()).members
    assert (listed.id, listed.role, listed.is_there) == (1, "voter", True)
    code, text = refusal(alone, "Members/Add", pb.AddMemberRequest(id=2, address="b:1"))
    assert (code, "--raft.initial-members" in text) == ("FAILED_PRECONDITION", True)


@pytest.mark.long
def test_status_lists_tables_and_includes_config_on_request(alone: Calls) -> None:
    alone("KV/Put", pb.PutRequest(table=b"table", key=b"key", value=b"value"))
    status = alone("Cluster/Status", pb.StatusRequest())
    assert (status.id, status.version) == ("1", __version__)
    assert not status.HasField("config")
    assert not status.errors
    table = status.tables["table"]
    assert (table.leader, table.raftIndex, table.raftAppliedIndex) == ("1", 2, 2)
    assert table.dbSize > 0
    config = alone("Cluster/Status", pb.StatusRequest(config=True)).config
    assert config["api.address"] == f"127.0.0.1:{alone.node.port}"
    assert config["tables.auto-create"] == "true"


def test_version_is_recent_enough_for_clients() -> None:
    major, minor = __version__.split(".")[:2]
    assert (int(major), int(minor)) >= (0, 5)


@pytest.mark.long
def test_every_node_reports_same_members(three: list[Calls]) -> None:
    urls = [[f"https://127.0.0.1:{calls.node.port}"] for calls in three]
    ports = [[f"127.0.0.1:{calls.node.raft_port}"] for calls in three]

    def seen(calls: Calls) -> list[tuple[str, list[str], list[str]]]:
        members = calls("Cluster/MemberList", pb.MemberListRequest()).members
        return [(member.id, list(member.peerURLs), list(member.clientURLs)) for member in members]

    expected = list(zip("123", ports, urls, strict=True))
    for calls in three:
        # Each node publishes its own client URL after it starts.
        wait_until(lambda calls=calls: seen(calls) == expected, "all members")
        listed = calls("Members/List", pb.ListMembersRequest()).members
        assert [(one.id, one.role) for one in listed] == [(1, "voter"), (2, "voter"), (3, "voter")]


@pytest.mark.long
def test_every_node_reports_same_leader_and_applied_index(three: list[Calls]) -> None:
    three[0]("Tables/Create", pb.CreateTableRequest(name="indexes"))
    written = three[1]("KV/Put", pb.PutRequest(table=b"indexes", key=b"key"))

    def state(calls: Calls) -> tuple[str, int]:
        table = calls("Cluster/Status", pb.StatusRequest()).tables["indexes"]
        return table.leader, table.raftAppliedIndex

    expected = str(written.header.raft_leader_id), written.header.revision
    for calls in three:
        wait_until(lambda calls=calls: state(calls) == expected, "the write on every node")


@pytest.mark.long
def test_transfer_moves_table_leadership(three: list[Calls]) -> None:
    three[0]("Tables/Create", pb.CreateTableRequest(name="given"))
    put = pb.PutRequest(table=b"given", key=b"key")
    leader = three[0]("KV/Put", put).header.raft_leader_id
    wanted = leader % 3 + 1
    request = pb.TransferRequest(table="given", id=wanted)
    assert three[0]("Members/Transfer", request).table_count == 1
    wait_until(lambda: three[0]("KV/Put", put).header.raft_leader_id == wanted, "the new leader")
    assert refusal(three[0], "Members/Transfer", pb.TransferRequest(id=7))[0] == "NOT_FOUND"


def table_ids(calls: Calls, name: str) -> list[int]:
    tables = calls("Tables/List", pb.ListTablesRequest()).tables
    return [int(table.id) for table in tables if table.name == name]


FIRST_USES: dict[str, Callable[[str], Message]] = {
    "KV/Range": lambda name: pb.RangeRequest(table=name.encode(), key=b"key", linearizable=True),
    "KV/Put": lambda name: pb.PutRequest(table=name.encode(), key=b"key"),
    "KV/DeleteRange": lambda name: pb.DeleteRangeRequest(table=name.encode(), key=b"key"),
    "KV/Txn": lambda name: pb.TxnRequest(table=name.encode()),
    "Tables/Delete": lambda name: pb.DeleteTableRequest(name=name),
}


@pytest.mark.long
@pytest.mark.parametrize("method", FIRST_USES)
def test_lagging_node_finds_new_table(three: list[Calls], method: str) -> None:
    name, maker, behind = method.replace("/", " "), three[0], three[1]
    behind.node.process.send_signal(signal.SIGSTOP)
    try:
        maker("Tables/Create", pb.CreateTableRequest(name=name))
        (table_id,) = table_ids(maker, name)
    finally:
        behind.node.process.send_signal(signal.SIGCONT)
    response = behind(method, FIRST_USES[method](name))
    if method == "Tables/Delete":
        assert table_ids(maker, name) == []
        return
    assert (response.header.shard_id, table_ids(maker, name)) == (table_id, [table_id])
    assert response.header.replica_id == 2
    stored = maker("KV/Range", FIRST_USES["KV/Range"](name)).kvs
    written = [(b"key", response.header.revision)] if method == "KV/Put" else []
    assert [(pair.key, pair.mod_revision) for pair in stored] == written


@pytest.mark.long
def test_stale_reads_find_new_table(three: list[Calls]) -> None:
    for number in range(6):
        three[number % 3]("Tables/Create", pb.CreateTableRequest(name=f"read {number}"))
        request = pb.RangeRequest(table=b"read %d" % number, key=b"\0", range_end=b"\0")
        assert three[(number + 1) % 3]("KV/Range", request).count == 0


@pytest.mark.long
def test_every_node_lists_created_and_deleted_tables_consistently(three: list[Calls]) -> None:
    def names(calls: Calls) -> set[str]:
        return {table.name for table in calls("Tables/List", pb.ListTablesRequest()).tables}

    for number in range(6):
        name, calls, other = f"listed {number}", three[number % 3], three[(number + 1) % 3]
        calls("Tables/Create", pb.CreateTableRequest(name=name))
        assert name in names(other)
        code, text = refusal(other, "Tables/Create", pb.CreateTableRequest(name=name))
        assert (code, text) == ("INVALID_ARGUMENT", "table already exists")
        calls("Tables/Delete", pb.DeleteTableRequest(name=name))
        assert name not in names(other)


@pytest.mark.long
def test_node_without_majority_still_serves_local_state(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        calls = Calls(nodes[0])
        calls("Tables/Create", pb.CreateTableRequest(name="known"))
        for node in nodes[1:]:
            node.kill_9()
        (table,) = calls("Tables/List", pb.ListTablesRequest()).tables
        assert table.name == "known"
        assert calls("KV/Range", pb.RangeRequest(table=b"known", key=b"key")).count == 0
        missing = refusal(calls, "KV/Range", pb.RangeRequest(table=b"unknown", key=b"key"))
        assert missing == ("NOT_FOUND", "table not found")
        assert len(calls("Cluster/MemberList", pb.MemberListRequest()).members) == 3
        assert "known" in calls("Cluster/Status", pb.StatusRequest()).tables
