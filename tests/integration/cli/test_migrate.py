"""The commands of docs/importing.md copy the data of real servers, byte for byte."""

import base64
import http.client
import json
import re
import shutil
import socket
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from regatta.cli.exits import SUCCESS, WRONG_USAGE
from regatta_client import Table
from testing.daemon import free_port
from testing.program import Program
from testing.waiting import wait_until
from tests.integration.cli.user import ROOT, Done, User

pytestmark = pytest.mark.long

ALL_BYTES = bytes(range(256))
VALUES = {
    b"empty": b"",
    b"bytes": ALL_BYTES,
    b"lines": b"a\r\nb\n\n",
    b"key": b"true",
    b"value": b"YQ==",
    b"logo_base64": b"YQ==",
    b"-dash": b'"\\x41" \\u0041 \xef\xbb\xbf\xed\xa0\x80',
    b"007": b"1.0",
    b"large": ALL_BYTES * 1024,
}
TEXT_KEYS = {key.encode(): b"text" for key in ("two words", "a\r\nb", "zoë/漢字", "\"'\\$x")}
BINARY_KEYS = {ALL_BYTES: b"all", b"\0": b"zero", b"id:\xff\n": b"line"}
MANY = {b"many/%d" % number: b"%d" % number for number in range(2500)}


def needs(*programs: str) -> pytest.MarkDecorator:
    missing = not all(map(shutil.which, programs))
    return pytest.mark.skipif(missing, reason=f"needs {' and '.join(programs)}")


def recipe(title: str) -> str:
    """Return the commands below the comment that begins with *title*."""
    page = (ROOT / "docs/importing.md").read_text()
    found = re.search(rf"^# {title}[^\n]*\n(.*?)^(#|```)", page, re.MULTILINE | re.DOTALL)
    assert found
    return found[1]


def copy(user: User, table: Table, commands: str) -> Done:
    return user.shell(f"set -o pipefail\n{commands.replace('TABLE', table.name.decode())}")


def assert_copies(user: User, table: Table, commands: str, pairs: Mapping[bytes, bytes]) -> str:
    """Run commands on an emptied table, compare it with *pairs*, and return what they reported."""
    assert user.run("del", table.name.decode(), "--all", "--yes").code == SUCCESS
    done = copy(user, table, commands)
    assert done.code == SUCCESS, done.err
    found = list(table.scan())
    assert {pair.key: pair.value for pair in found} == pairs
    assert not any(pair.deadline_ms for pair in found)
    return done.err


def without_format(commands: str) -> str:
    return re.sub(r" --format=\w+", "", commands)


@contextmanager
def serving(directory: Path, port: int, *command: str) -> Iterator[None]:
    """Run a server, and yield once it listens on *port*."""
    program = Program(directory)
    program.run(command, directory)

    def is_listening() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_until(is_listening, lambda: program.stderr)
        yield
    finally:
        program.kill_9()


def call(port: int, method: str, path: str, body: object = None) -> tuple[int, bytes]:
    """Make an HTTP request with bytes or JSON, and return the status and the response."""
    with closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        connection.request(method, path, body if isinstance(body, bytes) else json.dumps(body))
        response = connection.getresponse()
        return response.status, response.read()


def text(data: bytes) -> str:
    return base64.b64encode(data).decode()


def batches(pairs: Mapping[bytes, bytes]) -> Iterator[list[tuple[bytes, bytes]]]:
    """Yield batches small enough for one etcd or Consul transaction."""
    items = list(pairs.items())
    return (items[start : start + 64] for start in range(0, len(items), 64))


@needs("etcd", "etcdctl")
def test_etcd_is_copied(user: User, users: Table, tmp_path: Path) -> None:
    port = free_port()
    clients, peers = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{free_port()}"
    flags = (
        *(f"--listen-client-urls={clients}", f"--advertise-client-urls={clients}"),
        *(f"--listen-peer-urls={peers}", f"--initial-advertise-peer-urls={peers}"),
        f"--initial-cluster=default={peers}",
    )
    user.variables["ETCDCTL_ENDPOINTS"] = clients
    commands, pairs = recipe("All keys of etcd"), VALUES | TEXT_KEYS | BINARY_KEYS | MANY
    with serving(tmp_path, port, "etcd", *flags):
        wait_until(lambda: b"true" in call(port, "GET", "/health", b"")[1], "etcd has no leader")
        assert_copies(user, users, commands, {})
        for batch in batches(pairs):
            puts = [{"requestPut": {"key": text(k), "value": text(v)}} for k, v in batch]
            assert call(port, "POST", "/v3/kv/txn", {"success": puts})[0] == 200
        assert call(port, "POST", "/v3/lease/grant", {"ID": 7, "TTL": 3600})[0] == 200
        leased = {"key": text(b"007"), "value": text(pairs[b"007"]), "lease": 7}
        assert call(port, "POST", "/v3/kv/put", leased)[0] == 200
        assert "without a TTL: 1 (" in assert_copies(user, users, commands, pairs)
        assert_copies(user, users, without_format(commands), pairs)


@needs("consul")
def test_consul_is_copied(user: User, users: Table, tmp_path: Path) -> None:
    port = free_port()
    ports = {"http": port, "server": free_port(), "serf_lan": free_port()}
    closed = dict.fromkeys(("dns", "grpc", "serf_wan"), -1)
    settings = {"ports": ports | closed, "disable_update_check": True}
    (tmp_path / "consul.json").write_text(json.dumps(settings))
    flags = ("-dev", "-bind=127.0.0.1", "-client=127.0.0.1", "-config-file=consul.json")
    user.variables["CONSUL_HTTP_ADDR"] = f"127.0.0.1:{port}"
    commands, pairs = recipe("All keys of Consul"), VALUES | TEXT_KEYS | MANY | {b"folder/": b""}
    with serving(tmp_path, port, "consul", "agent", *flags):
        wait_until(lambda: call(port, "GET", "/v1/kv/a", b"")[0] == 404, "Consul has no leader")
        assert_copies(user, users, commands, {})
        for batch in batches(pairs):
            puts = [{"KV": {"Verb": "set", "Key": k.decode(), "Value": text(v)}} for k, v in batch]
            assert call(port, "PUT", "/v1/txn", puts)[0] == 200
        assert call(port, "PUT", "/v1/kv/007?flags=42", pairs[b"007"])[0] == 200
        said = assert_copies(user, users, commands, pairs)
        assert "Consul flags are ignored: 1 (" in said
        assert_copies(user, users, without_format(commands), pairs)
        # Consul loses these bytes, so the user must at least be warned.
        assert call(port, "PUT", "/v1/kv/id%FF", b"1")[0] == 200
        changed = pairs | {"id\ufffd".encode(): b"1"}
        assert "U+FFFD" in assert_copies(user, users, commands, changed)


@pytest.fixture
def redis(tmp_path: Path) -> Iterator[int]:
    """The port of an empty Redis server."""
    port = free_port()
    with serving(tmp_path, port, "redis-server", "--bind", "127.0.0.1", "--port", str(port)):
        yield port


def send(port: int, *words: bytes) -> None:
    """Run a Redis command."""
    request = b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(b"*%d\r\n%s" % (len(words), request))
        assert connection.recv(1) in (b"+", b":")


def redis_recipe(title: str, port: int) -> str:
    return recipe(title).replace("redis-cli", f"redis-cli -p {port}")


@needs("redis-server", "redis-cli")
def test_redis_hash_is_copied(user: User, users: Table, redis: int) -> None:
    commands = redis_recipe("All fields of a Redis hash", redis)
    assert_copies(user, users, commands, {})
    pairs = VALUES | TEXT_KEYS | BINARY_KEYS | MANY
    send(redis, b"HSET", b"HASH", *(word for pair in pairs.items() for word in pair))
    assert_copies(user, users, commands, pairs)
    send(redis, b"SET", b"HASH", b"a string")
    assert copy(user, users, commands).code == WRONG_USAGE


@needs("redis-server", "redis-cli")
def test_redis_strings_are_copied(user: User, users: Table, redis: int) -> None:
    commands = redis_recipe("All strings of a Redis", redis)
    assert_copies(user, users, commands, {})
    pairs = VALUES | TEXT_KEYS | BINARY_KEYS | MANY
    send(redis, b"MSET", *(word for pair in pairs.items() for word in pair))
    send(redis, b"EXPIRE", b"007", b"3600")
    send(redis, b"RPUSH", b"list", b"a")
    send(redis, b"HSET", b"hash", b"a", b"1")
    send(redis, b"ZADD", b"sorted", b"1", b"a")
    assert_copies(user, users, commands, pairs)


@needs("nats-server", "nats")
def test_nats_bucket_is_copied(user: User, users: Table, tmp_path: Path) -> None:
    port = free_port()
    flags = ("--jetstream", "--addr=127.0.0.1", f"--port={port}", f"--store_dir={tmp_path}")
    user.variables["NATS_URL"] = f"nats://127.0.0.1:{port}"
    commands, pairs = recipe("All keys of a NATS bucket"), VALUES | {b"a.b/c=d": b"1"}
    with serving(tmp_path, port, "nats-server", *flags):
        assert copy(user, users, commands).code != SUCCESS  # there is no such bucket
        assert user.shell("nats kv add BUCKET --history=5 --ttl=1h").code == SUCCESS
        assert_copies(user, users, commands, {})
        for key, value in [(b"007", b"old"), (b"gone", b"1"), *pairs.items()]:
            (tmp_path / "value").write_bytes(value)
            assert user.shell(f"nats kv put -- BUCKET {key.decode()} <value").code == SUCCESS
        assert user.shell("nats kv del --force BUCKET gone").code == SUCCESS
        assert_copies(user, users, commands, pairs)
