"""After a compaction, no call gives the dropped values to a subject that may only read."""

import json
import os
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from hashlib import sha256
from itertools import count
from pathlib import Path
from typing import Any

import grpc
import pytest
from google.protobuf.message import Message

from regatta.pb.following_pb2 import CopyRequest, FollowRequest, FollowResponse, TablePosition
from regatta.pb.maintenance_pb2 import BackupRequest
from regatta.pb.regatta_pb2 import ChangesRequest, DiffRequest, RangeRequest, WatchRequest
from regatta.pb.replication_pb2 import ReplicateRequest, SnapshotChunk
from regatta_client import OutOfRange, Table
from testing import fixtures
from testing.daemon import Certificate, Daemon
from testing.unknown_groups import GROUPS, put_with
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.etcd.calls import COMPACTED, changes, get, next_events, refusal, watching
from tests.integration.etcd.nodes import EtcdSite, etcd_site
from tests.integration.positions.streams import stream, values_until
from tests.integration.replication.clusters import wait_until_equal, wait_until_followed

pytestmark = pytest.mark.long
certificate = fixtures.certificate
numbers = count()
SECRET, LAST = b"Zq8#secret-K2w", b"the last value"
PERMISSIONS = {"reader": ["read"], "admin": ["read", "write", "admin"]}
READER = (("authorization", "Bearer reader"),)
BACKUP, FOLLOW = "maintenance.v1.Maintenance/Backup", "regatta.following.v1.Leader/Follow"
COPY, REPLICATE = "regatta.following.v1.Leader/Copy", "replication.v1.Log/Replicate"


@pytest.fixture(scope="module")
def nodes(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[list[Daemon]]:
    """A leader cluster, and a follower that may only read."""
    with etcd_site(tmp_path_factory.mktemp("nodes"), certificate) as site:
        subjects = {
            name: {
                "token-sha256": sha256(name.encode()).hexdigest(),
                "grants": [{"rights": permission}],
            }
            for name, permission in PERMISSIONS.items()
        }
        (path := site.directory / "acl.json").write_text(json.dumps(subjects))
        leader = site.started("leader", acl := f"--api.access-filename={path}")
        yield [
            leader,
            site.started("follower", acl, "--replication.token=reader", leaders=(leader,)),
        ]


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[EtcdSite]:
    with etcd_site(tmp_path, certificate) as made:
        yield made


@pytest.fixture
def table(site: EtcdSite, nodes: list[Daemon]) -> Table:
    table = site.client(nodes[0], token="admin").table(name := f"table-{next(numbers)}")
    table.put("first", "1")
    wait_until_followed(site.client(nodes[1], token="admin"), name)
    return table


def settle(site: EtcdSite, nodes: list[Daemon], table: Table) -> None:
    table.put("last", LAST)
    leader, follower = (site.client(node, token="admin") for node in nodes)
    wait_until_equal(leader, follower, table.name.decode())


def responses_to(node: Daemon, path: str, request: Message, token: str = "reader") -> Iterator[Any]:
    with node.channel() as channel:
        metadata = [("authorization", f"Bearer {token}")]
        call = channel.unary_stream(f"/{path}")
        yield from call(request.SerializeToString(), timeout=TIMEOUT_S, metadata=metadata)


def reveals(node: Daemon, path: str, request: Message, token: str) -> bool:
    with suppress(grpc.RpcError):
        for response in responses_to(node, path, request, token):
            has_ended = path == FOLLOW and FollowResponse.FromString(response).ends
            if SECRET in response or LAST in response or has_ended:
                return SECRET in response
    return False


def readers_of_log(site: EtcdSite, node: Daemon, name: bytes) -> list[tuple[str, Message]]:
    """Return a request of each kind for the changes from now on."""
    now = next(stream(site, node, metadata=READER, table=name))
    position = TablePosition(table=name, incarnation=now.incarnation, revision=now.revision)
    end = SnapshotChunk.FromString(list(responses_to(node, BACKUP, BackupRequest(table=name)))[-1])
    origin = FollowResponse.FromString(next(responses_to(node, FOLLOW, FollowRequest()))).path[0]
    return [
        ("regatta.v1.Watch/Watch", WatchRequest(table=name, since_revision=now.revision)),
        (
            "regatta.v1.Watch/Watch",
            WatchRequest(table=name, resume_token=now.resume_token, state=True),
        ),
        (BACKUP, BackupRequest(table=name, since_index=end.index, incarnation=end.incarnation)),
        (FOLLOW, FollowRequest(positions=[position], origin=origin)),
        (COPY, CopyRequest(position=position, origin=origin, last_key=b"z")),
        (REPLICATE, ReplicateRequest(table=name, leader_index=now.revision + 1)),
    ]


def readers_of_history(name: bytes, revision: int) -> list[tuple[str, Message]]:
    """Return a request of each kind for the values at a revision."""
    held = RangeRequest(table=name, key=b"\0", range_end=b"\0", revision=revision, hold=True)
    return [
        ("regatta.v1.Watch/Watch", WatchRequest(table=name, since_revision=revision, prev_kv=True)),
        ("regatta.v1.KV/Range", RangeRequest(table=name, key=b"password", revision=revision)),
        ("regatta.v1.KV/IterateRange", held),
        ("regatta.v1.History/Changes", ChangesRequest(table=name)),
        ("regatta.v1.History/Changes", ChangesRequest(table=name, key=b"password")),
        ("regatta.v1.History/Diff", DiffRequest(table=name, from_revision=revision)),
    ]


@pytest.mark.parametrize("place", [0, 1], ids=["leader", "follower"])
@pytest.mark.parametrize("has_history", [True, False])
def test_only_administrators_replicate_compacted_changes(
    site: EtcdSite, nodes: list[Daemon], table: Table, place: int, has_history: bool
) -> None:
    def revealing(token: str) -> list[str]:
        return [path for path, request in calls if reveals(node, path, request, token)]

    table.set_retention(None if has_history else 0)
    calls = readers_of_log(site, node := nodes[place], table.name)
    revision = table.put("password", SECRET).revision
    calls += readers_of_history(table.name, revision) * has_history
    table.delete("password")
    settle(site, nodes, table)
    assert revealing("reader") == [path for path, _ in calls]
    table.compact()
    settle(site, nodes, table)
    assert revealing("reader") == []
    node.restart()
    wait_until_followed(site.client(nodes[1], token="admin"), table.name.decode())
    assert revealing("reader") == []
    assert revealing("admin") == [BACKUP, FOLLOW, COPY, REPLICATE]
    assert f"{table.name.decode()} again" not in nodes[1].stderr


@pytest.mark.parametrize("is_undeleted", [False, True])
def test_deleted_table_is_compacted(
    site: EtcdSite, nodes: list[Daemon], table: Table, is_undeleted: bool
) -> None:
    client, calls = site.client(nodes[0], token="admin"), readers_of_log(site, nodes[0], table.name)
    calls += readers_of_history(table.name, table.put("password", SECRET).revision)
    table.delete("password")
    client.tables.delete(table.name.decode())
    if is_undeleted:
        client.undelete_table(table.name.decode())
    table.compact()
    table.put("last", LAST)
    assert not [path for path, request in calls if reveals(nodes[0], path, request, "reader")]


def test_readers_that_lack_no_dropped_change_continue(
    site: EtcdSite, nodes: list[Daemon], table: Table
) -> None:
    fields: dict[str, Any] = {"metadata": READER, "table": table.name}
    running = [
        stream(site, node, wait_s, **fields) for node in nodes for wait_s in (None, TIMEOUT_S)
    ]
    first, *_ = map(next, running)
    table.put("other", "1")
    calls = readers_of_log(site, nodes[0], table.name)
    table.compact()
    table.compact()
    table.put("password", SECRET)
    assert all(values_until(responses, SECRET) == [b"1", SECRET] for responses in running)
    assert all(reveals(nodes[0], path, request, "reader") for path, request in calls)
    assert next(table.watch("password", since=first.revision)).value == SECRET


def test_stalled_watch_is_ended(site: EtcdSite, nodes: list[Daemon], table: Table) -> None:
    next(responses := stream(site, nodes[0], metadata=READER, table=table.name))
    for _ in range(24):
        table.put("password", os.urandom(1 << 20))
    table.put("password", SECRET)
    table.delete("password")
    table.compact()
    assert refusal(values_until, responses, SECRET)[0] == "OUT_OF_RANGE"


def test_compaction_by_time_hides_log_of_table_without_history(table: Table) -> None:
    since = table.put("password", SECRET).revision - 1
    kept = table.put("password", "kept").revision
    moment = datetime.fromtimestamp((next(iter(table.history())).time_ms + 1) / 1000, UTC)
    table.set_retention(0)
    wait_until(lambda: (datetime.now(UTC) - moment).total_seconds() > 0.1, "a later time")
    table.put("password", LAST)
    table.compact(moment)
    with pytest.raises(OutOfRange):
        next(table.watch(since=since))
    assert next(table.watch(since=kept)).value == LAST


def test_etcd_api_hides_compacted_values(site: EtcdSite) -> None:
    client = site.etcd(node := site.started("node"))
    revision = client.put(key=b"password", value=SECRET).header.revision
    client.delete_range(key=b"password")
    with watching(client, key=b"password") as running:
        site.table(node).compact()
        assert refusal(get, client, b"password", revision=revision) == COMPACTED
        with watching(client, key=b"password", start_revision=revision) as late:
            assert late.receive().compact_revision == revision + 1
        with watching(client, key=b"password", start_revision=revision + 1, prev_kv=True) as last:
            client.put(key=b"password", value=LAST)
            assert [(event.prev_kv.value, event.kv.value) for event in next_events(last)] == [
                (b"", LAST)
            ]
        assert changes(next_events(running)) == [(b"password", LAST)]


@pytest.mark.parametrize("name", GROUPS)
def test_transaction_that_protobuf_rejects_is_compacted(
    site: EtcdSite, nodes: list[Daemon], table: Table, name: str
) -> None:
    calls = readers_of_log(site, nodes[0], table.name)
    put_with(GROUPS[name], nodes[0], table.name, "admin")
    table.put("password", SECRET)
    table.delete("password")
    table.compact()
    table.put("last", LAST)
    assert not [path for path, request in calls if reveals(nodes[0], path, request, "reader")]
    assert "DecodeError" not in nodes[0].stderr
