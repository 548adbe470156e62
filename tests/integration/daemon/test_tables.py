"""Creating, deleting and listing tables."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from regatta.pb import regatta_pb2 as pb
from testing.daemon import KV, Certificate, Daemon, unary
from testing.prerequisites import needs_curl
from testing.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.long


class Tables:
    """The RPCs of regatta.v1.Tables, plus Put and Range, by table name."""

    def __init__(self, channel: grpc.Channel) -> None:
        service = "regatta.v1.Tables"
        self._create = unary(channel, service, "Create", pb.CreateTableResponse)
        self._delete = unary(channel, service, "Delete", pb.DeleteTableResponse)
        self._list = unary(channel, service, "List", pb.ListTablesResponse)
        self._kv = KV(channel)

    def create(self, name: str) -> str:
        response: pb.CreateTableResponse = self._create(
            pb.CreateTableRequest(name=name), timeout=TIMEOUT_S
        )
        return response.id

    def delete(self, name: str) -> None:
        self._delete(pb.DeleteTableRequest(name=name), timeout=TIMEOUT_S)

    def names(self) -> list[str]:
        return [
            table.name for table in self._list(pb.ListTablesRequest(), timeout=TIMEOUT_S).tables
        ]

    def put(self, name: str, key: bytes) -> int:
        """Write a key and return its revision."""
        request = pb.PutRequest(table=name.encode(), key=key, value=b"value")
        return int(self._kv.put(request, timeout=TIMEOUT_S).header.revision)

    def keys(self, name: str) -> list[bytes]:
        request = pb.RangeRequest(table=name.encode(), key=b"\0", range_end=b"\0")
        return [pair.key for pair in self._kv.range(request, timeout=TIMEOUT_S).kvs]


@pytest.fixture
def tables(tmp_path: Path, certificate: Certificate) -> Iterator[Tables]:
    with Daemon(tmp_path, certificate) as daemon, daemon.channel() as channel:
        yield Tables(channel)


def refusal(call: object, *arguments: object) -> tuple[grpc.StatusCode, str]:
    """Return the status code and message of a failing RPC."""
    assert callable(call)
    with pytest.raises(grpc.RpcError) as caught:
        call(*arguments)
    return caught.value.code(), caught.value.details()


@pytest.mark.smoke
def test_new_table_is_usable_immediately(tables: Tables) -> None:
    group = tables.create("users")
    assert int(group) > 10_000
    assert tables.keys("users") == []
    tables.put("users", b"key")
    tables.put("another", b"key")
    assert tables.names() == ["another", "users"]


def test_recreated_table_is_empty_and_has_higher_revisions(tables: Tables) -> None:
    first = tables.create("users")
    last = [tables.put("users", b"%d" % number) for number in range(20)][-1]
    tables.delete("users")
    assert tables.names() == []
    assert refusal(tables.keys, "users") == (grpc.StatusCode.NOT_FOUND, "table not found")
    assert tables.create("users") != first
    assert tables.keys("users") == []
    assert tables.put("users", b"key") > last


def test_invalid_table_name_is_rejected_with_reason(tables: Tables) -> None:
    tables.create("users")
    wrong = grpc.StatusCode.INVALID_ARGUMENT
    assert refusal(tables.create, "") == (wrong, "name must be set")
    assert refusal(tables.delete, "") == (wrong, "name must be set")
    assert refusal(tables.create, "users") == (wrong, "table already exists")
    assert refusal(tables.delete, "others") == (wrong, "table not found")
    assert refusal(tables.create, "a/b")[0] == wrong
    assert refusal(tables.create, "n" * 256)[0] == wrong
    assert tables.names() == ["users"]


def test_topic_table_cannot_be_deleted(tmp_path: Path, certificate: Certificate) -> None:
    flags = "--kafka.topics=orders", "--kafka.brokers=127.0.0.1:1"
    with Daemon(tmp_path, certificate, *flags) as daemon, daemon.channel() as channel:
        tables = Tables(channel)
        response = refusal(tables.delete, "orders")
    assert response == (grpc.StatusCode.INVALID_ARGUMENT, "table is read-only")


def test_put_does_not_create_table_without_auto_create(
    tmp_path: Path, certificate: Certificate
) -> None:
    with (
        Daemon(tmp_path, certificate, "--tables.auto-create=false") as daemon,
        daemon.channel() as channel,
    ):
        tables = Tables(channel)
        missing = grpc.StatusCode.NOT_FOUND, "table not found"
        assert refusal(tables.put, "users", b"key") == missing
        tables.create("users")
        tables.put("users", b"key")
        assert tables.keys("users") == [b"key"]


def test_created_and_deleted_tables_survive_kill_9(
    tmp_path: Path, certificate: Certificate
) -> None:
    with Daemon(tmp_path, certificate) as daemon:
        with daemon.channel() as channel:
            tables = Tables(channel)
            for number in range(10):
                tables.create(f"table {number}")
                tables.put(f"table {number}", b"key")
            for number in range(0, 10, 2):
                tables.delete(f"table {number}")
        daemon.kill_9()
        daemon.start()
        with daemon.channel() as channel:
            tables = Tables(channel)
            assert tables.names() == [f"table {number}" for number in range(1, 10, 2)]
            assert tables.keys("table 1") == [b"key"]


@needs_curl
def test_rest_creates_lists_and_deletes_tables(tmp_path: Path, certificate: Certificate) -> None:
    with Daemon(tmp_path, certificate) as daemon:

        def post(path: str, body: object) -> object:
            url = f"https://localhost:{daemon.port}/v1/tables/{path}"
            command = ["curl", "-sk", url, "-d", json.dumps(body)]
            done = subprocess.run(command, capture_output=True, check=True, timeout=TIMEOUT_S)
            return json.loads(done.stdout)

        made = post("create", {"name": "users", "config": {"any": ["thing", 1]}})
        assert post("list", {}) == {"tables": [{"name": "users", **made}]}  # type: ignore[dict-item]
        assert post("delete", {"name": "users"}) == {}
        assert post("list", {}) == {}


def test_startup_creates_more_tables_than_rate_limit_burst(
    stopped_daemon: Daemon,
) -> None:
    names = [f"table-{number:02}" for number in range(60)]
    stopped_daemon.flags = (f"--tables.names={','.join(names)}", "--tables.max-made-per-second=5")
    stopped_daemon.start()
    with stopped_daemon.channel() as channel:
        tables = Tables(channel)
        wait_until(lambda: tables.names() == names, "all tables")


def test_tables_deleted_at_startup_do_not_count_towards_limit(
    stopped_daemon: Daemon,
) -> None:
    for names in (("--tables.names=a,b",), ("--tables.names=c,d", "--tables.delete=a,b")):
        stopped_daemon.flags = (*names, "--tables.max=2")
        stopped_daemon.start()
        with stopped_daemon.channel() as channel:
            found = Tables(channel).names()
        stopped_daemon.kill_9()
    assert found == ["c", "d"]
