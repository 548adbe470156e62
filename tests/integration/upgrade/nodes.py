"""Starts, upgrades and compares nodes of any version, with raw gRPC calls."""

import itertools
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import grpc

from regatta.pb import regatta_pb2 as pb
from regatta.pb.maintenance_pb2 import BackupRequest, RestoreInfo, RestoreMessage, RestoreResponse
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.storage import META_GROUP
from testing.daemon import KV, Daemon, unary
from testing.nodes import set_members
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.tables import ZERO, Table
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.releases import (
    NEW,
    PROPERTIES,
    executable,
    has_current_format,
    install,
    version_of,
)


class Record(NamedTuple):
    """Everything that a replica stores for a key."""

    value: bytes
    create_revision: int
    mod_revision: int
    deadline_ms: int


Records = dict[bytes, Record]
SCRATCH = "scratch"  # a table that is created and deleted to fill the catalogue's log


def start_node(site: Site, name: str, version: str, *flags: str) -> Daemon:
    """Start a single node."""
    install(version, node := site.node(name, *flags))
    node.start()
    return node


def start_cluster(site: Site, versions: Sequence[str], *flags: str) -> list[Daemon]:
    """Start a cluster with one node for each of *versions*."""
    nodes = [site.node(f"node-{number}", *flags) for number in range(1, len(versions) + 1)]
    set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
    for node, version in zip(nodes, versions, strict=True):
        install(version, node)
    site.start(*nodes)
    return nodes


def shut_down(node: Daemon, shutdown: str) -> None:
    """Shut a node down; *shutdown* is "stop" or "kill_9"."""
    if shutdown == "stop":
        assert node.stop() == 0, node.stderr
    else:
        node.kill_9()


def upgrade(node: Daemon, shutdown: str = "stop") -> None:
    """Restart a node with the version under test."""
    shut_down(node, shutdown)
    install(NEW, node)
    node.start()


def downgrade(node: Daemon, release: str) -> bool:
    """Start a stopped node with a release, and return whether it runs.

    Asserts that a release of the current format serves, and that any other rejects the directories.
    """
    install(release, node)
    logged = len(node.stderr)
    node.launch()
    wait_until(lambda: not node.is_running() or node._is_serving(), "the node to serve or exit")
    assert node.is_running() == has_current_format(release), node.stderr[logged:]
    if node.is_running():
        return True
    assert node.wait_for_end() != 0
    assert "newer version" in node.stderr[logged:]
    return False


def call(node: Daemon, method: str, request: Any, response: type) -> Any:
    """Call a unary method of the package regatta.v1, such as "Tables/Create"."""
    with node.channel() as channel:
        stub = unary(channel, *f"regatta.v1.{method}".split("/"), response)
        return stub(request, timeout=TIMEOUT_S)


@contextmanager
def table_at(node: Daemon, name: bytes) -> Iterator["RawTable"]:
    """Connect to one table of a node."""
    with node.channel() as channel:
        yield RawTable(channel, name)


class RawTable(Table):
    """Adds the methods that 0.6 lacks to the raw calls on a table."""

    def __init__(self, channel: grpc.Channel, name: bytes) -> None:
        super().__init__(KV(channel), name)
        self._increment = unary(channel, "regatta.v1.KV", "Increment", pb.IncrementResponse)

    def touch(self, key: bytes, range_end: bytes = b"", **options: Any) -> pb.TouchResponse:
        request = pb.TouchRequest(table=self.name, key=key, range_end=range_end, **options)
        return self.calls.touch(request, timeout=TIMEOUT_S)

    def increment(self, key: bytes) -> pb.IncrementResponse:
        request = pb.IncrementRequest(table=self.name, key=key, by=1)
        return self._increment(request, timeout=TIMEOUT_S)


def records(node: Daemon, name: bytes) -> Records | None:
    """Read a node's replica linearizably. Return None if the table does not exist."""
    found: Records | None = None
    errors = []

    def read() -> bool:
        nonlocal found
        try:
            with table_at(node, name) as table:
                pages = table.pages(ZERO, ZERO, linearizable=True)
        except grpc.RpcError as error:
            if error.code() == grpc.StatusCode.NOT_FOUND:
                return True
            if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
                raise
            errors.append(error.details())
            return False
        found = {
            kv.key: Record(kv.value, kv.create_revision, kv.mod_revision, kv.deadline_ms)
            for page in pages
            for kv in page.kvs
        }
        return True

    wait_until(read, lambda: f"a read at {node.directory.name}: {errors[-1]}")
    return found


def equal_records(nodes: Sequence[Daemon], name: bytes) -> Records | None:
    """Assert that all replicas of a table are equal, and return their records."""
    replicas = [records(node, name) for node in nodes]
    assert len({replica is None for replica in replicas}) == 1, f"some nodes lack {name!r}"
    for key in sorted({key for replica in replicas for key in replica or ()}):
        versions = [replica.get(key) for replica in replicas]
        assert len(set(versions)) == 1, f"replicas differ in {key!r}: {versions!r:.500}"
    return replicas[0]


def elect(nodes: Sequence[Daemon], leader: Daemon, name: bytes) -> None:
    """Transfer the Raft leadership of all tables, and wait until all nodes see it for *name*."""
    node_id = nodes.index(leader) + 1

    def leads() -> bool:
        with suppress(grpc.RpcError):
            call(leader, "Members/Transfer", pb.TransferRequest(id=node_id), pb.TransferResponse)
            seen = {status(node, name).leader for node in nodes if node.is_running()}
            return seen == {str(node_id)}
        return False

    wait_until(leads, f"node {node_id} as the leader")


def stages(nodes: list[Daemon], name: bytes) -> Iterator[Daemon]:
    """Upgrade one node after the other. Yield a Raft leader of each version at each stage."""
    for node in nodes:
        upgrade(node)
        for leader in dict.fromkeys([nodes[-1], node]):
            # No RPC transfers the catalogue's leadership, but a stopping node hands it over. So an
            # old node leads it while one node is upgraded, and a new one after this restart.
            if leader is nodes[1]:
                assert nodes[2].restart() == 0
            elect(nodes, leader, name)
            yield leader


def status(node: Daemon, name: bytes) -> pb.TableStatus:
    """Return the Raft status of a node's replica."""
    return call(node, "Cluster/Status", pb.StatusRequest(), pb.StatusResponse).tables[name.decode()]


def create_table(node: Daemon, name: str) -> None:
    call(node, "Tables/Create", pb.CreateTableRequest(name=name), pb.CreateTableResponse)


def delete_table(node: Daemon, name: str) -> None:
    call(node, "Tables/Delete", pb.DeleteTableRequest(name=name), pb.DeleteTableResponse)


def backup(node: Daemon, name: bytes, since: SnapshotChunk | None = None) -> list[SnapshotChunk]:
    """Return a full backup, or an incremental one *since* the last chunk of another."""
    request = BackupRequest(table=name)
    if since is not None:
        request.since_index, request.incarnation = since.index, since.incarnation
    with node.channel() as channel:
        stub = channel.unary_stream(
            "/maintenance.v1.Maintenance/Backup",
            request_serializer=BackupRequest.SerializeToString,
            response_deserializer=SnapshotChunk.FromString,
        )
        return list(stub(request, timeout=TIMEOUT_S))


def restore(node: Daemon, name: bytes, chunks: list[SnapshotChunk]) -> None:
    """Replace a table with a backup."""
    info = RestoreInfo(table=name, key_count=chunks[-1].key_count, taken_ms=chunks[-1].taken_ms)
    messages = [RestoreMessage(info=info), *(RestoreMessage(chunk=chunk) for chunk in chunks)]
    with node.channel() as channel:
        stub = channel.stream_unary(
            "/maintenance.v1.Maintenance/Restore",
            request_serializer=RestoreMessage.SerializeToString,
            response_deserializer=RestoreResponse.FromString,
        )
        stub(iter(messages), timeout=TIMEOUT_S)


def run_command(version: str, command: str, node: Daemon, directory: Path, *more: str) -> None:
    """Run `backup` or `restore` of a version against a node."""
    flags = f"--address=https://localhost:{node.port}", f"--ca={node.certificate.certificate_path}"
    words = [*executable(version), command, *flags, f"--dir={directory}", *more]
    done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == 0, done.stderr


def compact(nodes: Sequence[Daemon], name: bytes, writer: Daemon) -> None:
    """Write until *nodes* have compacted the current entries of a table and of the catalogue."""
    for _ in range(20):
        create_table(writer, SCRATCH)
        delete_table(writer, SCRATCH)
    for node in nodes:
        records(node, name)  # makes the node apply all entries
    ends = [backup(node, name)[-1] for node in nodes]
    counter = itertools.count()

    def is_compacted(node: Daemon, end: SnapshotChunk) -> bool:
        try:
            backup(node, name, since=end)
        except grpc.RpcError as error:
            return error.code() == grpc.StatusCode.FAILED_PRECONDITION
        return False

    def write_more() -> bool:
        with table_at(writer, name) as table, suppress(grpc.RpcError):
            for _ in range(30):
                table.put(b"filler", b"%d" % next(counter))
        return all(map(is_compacted, nodes, ends))

    wait_until(write_more, "log compaction")


def has_copied_again(node: Daemon) -> bool:
    """Return whether a follower of any version has logged that it copies a table again."""
    return any(words in node.stderr for words in ("again because", "is copied anew"))


def start_from_snapshot(node: Daemon, group: int) -> None:
    """Start a node, and wait until it has installed snapshots of the catalogue and a table."""
    line = PROPERTIES[version_of(node)].snapshot_line
    lines = [line.format(one) for one in (META_GROUP, group)]
    logged = len(node.stderr)
    node.start()
    wait_until(
        lambda: all(line in node.stderr[logged:] for line in lines),
        lambda: f"two snapshots:\n{node.stderr[logged:]}",
    )


def group_of(node: Daemon, name: bytes) -> int:
    """Return the id of a table's Raft group."""
    tables = call(node, "Tables/List", pb.ListTablesRequest(), pb.ListTablesResponse).tables
    return next(int(table.id) for table in tables if table.name == name.decode())
