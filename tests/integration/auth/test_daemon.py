"""A node with authorization: ACL reloads, audit logging, and service tokens."""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest
from grpc_health.v1 import health_pb2

from regatta.pb import regatta_pb2 as pb
from testing.daemon import KV, Certificate, Daemon, unary
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.auth import files
from tests.integration.auth.files import bearer, subject
from tests.integration.auth.transports import by_grpc
from tests.integration.daemon.raw_http2 import H2, frame
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long
PUT = pb.PutRequest(table=b"orders", key=b"k", value=b"v")
RANGE = pb.RangeRequest(table=b"orders", key=b"k")
READ_ONE = [{"rights": "read", "table": "orders"}]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return files.write_all(tmp_path / "access.yaml")


@pytest.fixture
def guarded(tmp_path: Path, file: Path, certificate: Certificate) -> Iterator[Node]:
    """A node with an ACL file and a reader process."""
    node = Node(tmp_path, certificate, f"--api.access-filename={file}", "--api.workers=1")
    node.start()
    node.wait_for_workers(1)
    yield node
    node.kill_9()


def metadata(token: str) -> list[tuple[str, str]]:
    return [("authorization", f"Bearer {token}")]


def test_changed_acl_file_is_reloaded_and_invalid_one_is_ignored(guarded: Node, file: Path) -> None:
    asked = [by_grpc(connection) for connection in guarded.connections().values()]

    def outcomes(token: str) -> set[str]:
        return {ask("/regatta.v1.KV/Range", RANGE, bearer(token))[0] for ask in asked}

    assert asked[0]("/regatta.v1.KV/Put", PUT, bearer("operator"))[0] == "allowed"
    assert (outcomes("reader"), outcomes("new")) == ({"denied"}, {"unknown"})
    files.write(file, {"new": subject(READ_ONE, "new")})
    wait_until(lambda: outcomes("new") == {"allowed"}, "the new permissions")
    wait_until(lambda: outcomes("operator") == {"unknown"}, "the old permissions to be revoked")
    file.write_text("new: {grants: []}")
    guarded.wait_for_line("keeping the previous permissions: invalid ACL file")
    # A process that finds no valid file forwards everything to the node, which has the old ACL.
    [old] = guarded.worker_pids
    os.kill(old, 9)
    guarded.wait_for_workers(1, other_than=(old,))
    asked = [by_grpc(connection) for connection in guarded.connections().values()]
    assert (outcomes("new"), outcomes("operator")) == ({"allowed"}, {"unknown"})
    file.unlink()
    time.sleep(1.5)
    assert outcomes("new") == {"allowed"}
    files.write(file, {"other": subject(READ_ONE, "other")})
    wait_until(lambda: outcomes("other") == {"allowed"}, "the recreated file to be loaded")


def test_listings_show_only_permitted_tables(guarded: Node) -> None:
    with guarded.channel() as channel:
        kv = KV(channel)
        for table in (b"orders", b"users"):
            kv.put(pb.PutRequest(table=table, key=b"k"), metadata=metadata("operator"))
        tables = unary(channel, "regatta.v1.Tables", "List", pb.ListTablesResponse)
        status = unary(channel, "regatta.v1.Cluster", "Status", pb.StatusResponse)
        seen = {}
        for token in files.TOKENS:
            listed = tables(pb.ListTablesRequest(), metadata=metadata(token))
            reported = status(pb.StatusRequest(config=True), metadata=metadata(token))
            names = [table.name for table in listed.tables]
            assert set(names) == set(reported.tables)
            seen[token] = names, bool(reported.config)
        assert seen == {
            "reader": (["orders"], False),
            "writer": (["orders"], False),
            "keeper": ([], False),
            "operator": (["orders", "users"], True),
        }
        check = unary(channel, "grpc.health.v1.Health", "Check", health_pb2.HealthCheckResponse)
        assert check(health_pb2.HealthCheckRequest()).status == 1  # without a token


def test_denied_and_administrative_requests_are_logged_without_keys(guarded: Node) -> None:
    ask = by_grpc(H2(guarded))
    secret = pb.PutRequest(table=b"orders", key=b"secret", value=b"secret")
    for _ in range(100):
        code, text = ask("/regatta.v1.KV/Put", secret, bearer("reader"))
        assert code == "denied"
        assert text == (
            "reader may not write this key, or read it with prev_kv: the node's ACL file does not "
            "grant it"
        )
    ask("/regatta.v1.Tables/Create", pb.CreateTableRequest(name="tmp 1"), bearer("keeper"))
    guarded.wait_for_line("keeper (127.0.0.1")
    lines = [line for line in guarded.stderr.splitlines() if "\taccess\t" in line]
    denied = [
        line for line in lines if "is denied regatta.v1.KV/Put on table orders: reader" in line
    ]
    assert len(denied) == 10, lines
    assert any('calls regatta.v1.Tables/Create name: "tmp 1"' in line for line in lines)
    assert "secret" not in guarded.stderr


def call_errors(daemon: Daemon, service: str, method: str, request: object) -> dict[str, str]:
    """Return the status and text for each authorization header."""
    found = {}
    path = f"/{service}/{method}"
    connection = H2(daemon)
    for header in ("", "Basic x", "secret", "Bearer wrong", "bEaReR s e"):
        more = [(b"authorization", header.encode())] if header else []
        body = frame(request.SerializeToString())  # type: ignore[attr-defined]
        response, _ = connection.ask(path, body, more=more)
        found[header] = f"{response['grpc-status']} {response.get('grpc-message', '')}".strip()
    return found


def test_service_tokens_guard_services_with_compatible_errors(
    tmp_path: Path, certificate: Certificate
) -> None:
    (tmp_path / "token").write_text("s e\n")
    flags = "--tables.token=s e", f"--maintenance.token-filename={tmp_path / 'token'}"
    with Daemon(tmp_path, certificate, *flags) as daemon:
        expected = {
            "": "16 Request unauthenticated with bearer",
            "Basic x": "16 Request unauthenticated with bearer",
            "secret": "16 Bad authorization string",
            "Bearer wrong": "16 Invalid token",
            "bEaReR s e": "0",
        }
        for service, method, request in (
            ("regatta.v1.Tables", "List", pb.ListTablesRequest()),
            ("regatta.v1.Maintenance", "Hash", pb.HashRequest()),
            ("regatta.v1.Members", "List", pb.ListMembersRequest()),
        ):
            assert call_errors(daemon, service, method, request) == expected, service
        for service, method, request in (
            ("regatta.v1.Cluster", "Status", pb.StatusRequest(config=True)),
            ("regatta.v1.KV", "Put", PUT),
        ):
            assert set(call_errors(daemon, service, method, request).values()) == {"0"}, service
        with daemon.channel() as channel:
            status = unary(channel, "regatta.v1.Cluster", "Status", pb.StatusResponse)
            reported = status(pb.StatusRequest(config=True)).config
            assert reported["tables.token"] == "*" * 10
        assert "s e" not in daemon.stderr
        # A command sends its token, and fails without one.
        environment = os.environ | {"REGATTA_CLIENT_TOKEN": "s e"}
        for variables, code in ((environment, 0), (os.environ, 6)):
            done = subprocess.run(
                daemon.asking("members", "list"),
                env=variables,
                capture_output=True,
                text=True,
                check=False,
            )
            assert done.returncode == code, done
        assert "Request unauthenticated with bearer" in done.stderr


def test_invalid_acl_file_prevents_startup(stopped_daemon: Daemon, tmp_path: Path) -> None:
    file = tmp_path / "access.yaml"
    for content, mode, problem in (
        (None, 0, "cannot read the ACL file"),
        ("a: {cn: a}", 0o600, f"invalid ACL file {file}: a: grants must be a list"),
        (json.dumps({"a": subject(READ_ONE, "a")}), 0o666, "another user can write to the ACL"),
        ("#" * (1 << 20) + "\n", 0o600, "is larger than 1 MiB"),
    ):
        if content is not None:
            file.write_text(content)
            file.chmod(mode)
        stopped_daemon.flags = (f"--api.access-filename={file}",)
        stopped_daemon.launch()
        wait_until(lambda: not stopped_daemon.is_running(), "the node to exit")
        first, second = stopped_daemon.stderr.splitlines()[-2:]
        assert first.startswith("regatta: ")
        assert problem in first
        assert second
        stopped_daemon.kill_9()


def test_unauthenticated_http_request_gets_www_authenticate_header(guarded: Node) -> None:
    for connection in guarded.connections().values():
        headers, _ = connection.ask("/v1/kv/range", b'{"table_text":"t","key_text":"k"}', None)
        assert (headers[":status"], headers["www-authenticate"]) == ("401", "Bearer")


def test_denial_does_not_reveal_whether_table_exists(guarded: Node) -> None:
    with guarded.channel() as channel:
        kv = KV(channel)
        kv.put(PUT, metadata=metadata("operator"))
        texts = set()
        for table in (b"orders", b"none"):
            with pytest.raises(grpc.RpcError) as caught:
                kv.range(pb.RangeRequest(table=table, key=b"k"), metadata=metadata("keeper"))
            texts.add((caught.value.code(), caught.value.details()))
        assert len(texts) == 1


def test_bench_reuses_token_read_from_pipe(guarded: Node) -> None:
    """A pipe can be read only once; without the token, the measured requests would be rejected."""
    command = guarded.asking("bench", "read", "--duration=300ms", "--keys=100", "-o", "json")
    done = subprocess.run(
        [*command, "--token-file=/dev/stdin"],
        input="operator",
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=True,
    )
    assert json.loads(done.stdout)["failures"] == {}
