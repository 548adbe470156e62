"""The REST routes of a running daemon, over HTTP/1.1 (http.client) and HTTP/2 (curl)."""

import json
import shutil
import subprocess
from collections.abc import Mapping
from typing import Any

import pytest

from regatta.base.errors import Reason
from regatta.base.limits import MIB
from regatta.server.api.rest import USE_POST, no_such_path
from regatta.server.api.rest_routes import ROUTES
from testing.daemon import KV, Daemon
from testing.selection import mostly_long
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.rest import DELETE, PUT, RANGE, Client, Response, encoded, send_http1
from tests.integration.daemon.tables import Table, op_put, refusal

HASH, RESET = "/v1/maintenance/hash", "/v1/maintenance/reset"


def send_http2(
    daemon: Daemon, method: str, path: str, headers: Mapping[str, str], body: bytes
) -> Response:
    """Send one request over HTTP/2."""
    command = ["curl", "--silent", "--show-error", "--http2", "--include", "--request", method]
    command += ["--max-time", str(TIMEOUT_S)]
    command += ["--cacert", str(daemon.certificate.certificate_path), "--data-binary", "@-"]
    for name, value in headers.items():
        command += ["--header", f"{name}: {value}"]
    command.append(f"https://localhost:{daemon.port}{path}")
    output = subprocess.run(
        command, input=body, check=True, capture_output=True, timeout=TIMEOUT_S
    ).stdout
    head, _, response = output.partition(b"\r\n\r\n")
    status, *lines = head.decode().split("\r\n")
    version, number = status.split()[:2]
    assert version == "HTTP/2"
    found = dict(line.split(": ", 1) for line in lines)
    return Response(int(number), found, response)


@pytest.fixture(params=mostly_long(["HTTP/1.1", "HTTP/2"]))
def client(request: pytest.FixtureRequest, shared_daemon: Daemon) -> Client:
    """A REST client for each HTTP version."""
    if request.param == "HTTP/1.1":
        return Client(shared_daemon, send_http1)
    if shutil.which("curl") is None:
        pytest.skip("needs curl")
    return Client(shared_daemon, send_http2)


def error_body(text: str, code: int, reason: str) -> bytes:
    """Return the exact body of an error response."""
    details = f'"reason":"{reason}","outcome":"NOT_APPLIED"'
    return f'{{"error":"{text}","code":{code},"message":"{text}",{details}}}'.encode()


def header_of(table: Table) -> str:
    """Return the exact JSON header of a response to a read of *table*."""
    header = table.range(b"any").header
    return (
        f'{{"cluster_id":"{header.shard_id}","member_id":"1",'
        f'"raft_term":"{header.raft_term}","raft_leader_id":"1"}}'
    )


# The routes.


def test_put_returns_header_with_revision(client: Client, table: Table) -> None:
    first = table.put(b"key").header
    response = client.post(PUT, table=table.name, key=b"key", value=b"value")
    assert response.status == 200
    assert response.headers["content-type"] == "application/json"
    assert response.body.decode() == (
        f'{{"header":{{"cluster_id":"{first.shard_id}","member_id":"1",'
        f'"revision":"{first.revision + 1}",'
        f'"raft_term":"{first.raft_term}","raft_leader_id":"1"}}}}'
    )
    assert table.pairs() == {b"key": b"value"}


def test_range_returns_keys_with_revisions(client: Client, table: Table) -> None:
    first = table.put(b"key_1", b"1").header.revision
    second = table.put(b"key_1", b"table_1value_1").header.revision
    response = client.post(RANGE, table=table.name, key=b"key_1")
    assert response.status == 200
    assert response.headers["content-type"] == "application/json"
    assert response.body.decode() == (
        f'{{"header":{header_of(table)},"kvs":[{{"key":"a2V5XzE=",'
        f'"create_revision":"{first}","mod_revision":"{second}",'
        f'"value":"dGFibGVfMXZhbHVlXzE="}}],"count":"1","revision":"{second}"}}'
    )


def test_json_has_more_as_boolean_and_omits_empty_value(client: Client, table: Table) -> None:
    revision = table.txn(success=[op_put(b"a"), op_put(b"b")]).header.revision
    response = client.post(RANGE, table=table.name, key=b"a", range_end=b"\0", limit=1)
    assert response.body.decode() == (
        f'{{"header":{header_of(table)},"kvs":[{{"key":"YQ==","create_revision":"{revision}",'
        f'"mod_revision":"{revision}"}}],"more":true,"count":"1","revision":"{revision}"}}'
    )


def test_put_returns_prev_kv_on_request(client: Client, table: Table) -> None:
    first = table.put(b"key", b"old").header.revision
    response = client.post(PUT, table=table.name, key=b"key", value=b"new", prev_kv=True)
    assert response.json["prev_kv"] == {
        "key": encoded(b"key"),
        "create_revision": str(first),
        "mod_revision": str(first),
        "value": encoded(b"old"),
    }


def test_single_key_delete_always_returns_count(client: Client, table: Table) -> None:
    first = table.put(b"key").header
    begin = f'{{"header":{{"cluster_id":"{first.shard_id}","member_id":"1","revision":"'
    end = f'","raft_term":"{first.raft_term}","raft_leader_id":"1"}}'
    response = client.post(DELETE, table=table.name, key=b"key")
    assert response.status == 200
    assert response.body.decode() == f'{begin}{first.revision + 1}{end},"deleted":"1"}}'
    response = client.post(DELETE, table=table.name, key=b"key")
    assert response.status == 200
    assert response.body.decode() == f"{begin}{first.revision + 2}{end}}}"


def test_range_delete_returns_count_on_request(client: Client, table: Table) -> None:
    for options, deleted in [({}, None), ({"count": True}, "2"), ({"prev_kv": True}, "2")]:
        table.put_all(b"a", b"b")
        response = client.post(DELETE, table=table.name, key=b"a", range_end=b"c", **options)
        assert response.json.get("deleted") == deleted
        assert len(response.json.get("prev_kvs", [])) == (2 if "prev_kv" in options else 0)
        assert table.pairs() == {}


def test_hash_and_reset(client: Client, table: Table) -> None:
    table.put(b"key", b"value")
    hashed = client.post(HASH)
    assert hashed.status == 200
    assert list(hashed.json) == ["header", "hash"]
    assert hashed.json["hash"].isdecimal()
    assert client.send("POST", HASH).body == hashed.body  # an empty body is an empty message
    reset = client.send("POST", RESET, b"{}")
    assert (reset.status, reset.body) == (200, b"{}")
    assert table.pairs() == {}
    assert client.post(HASH).json["hash"] == str(0xCBF29CE484222325)
    assert client.post(RESET, operation="CLUSTER", member_id="1").body == b"{}"


def test_revision_filters_accept_snake_case_and_camel_case(client: Client, table: Table) -> None:
    revision = table.put(b"key").header.revision
    for bound in ("min_mod_revision", "minModRevision", "min_create_revision"):
        for value in (revision + 1, str(revision + 1)):
            response = client.post(
                RANGE, table=table.name, key=b"a", rangeEnd=b"z", **{bound: value}
            )
            assert response.status == 200
            assert (
                response.body.decode() == f'{{"header":{header_of(table)},"revision":"{revision}"}}'
            )


@pytest.mark.parametrize("table_field", ["b25l", "b25l\\n"])
def test_base64_may_be_url_safe_or_unpadded(client: Client, calls: KV, table_field: str) -> None:
    one = Table(calls, b"one")
    one.put(b"\xff\xfe\xfd?>", b"value")
    for key in ("//79Pz4=", "__79Pz4=", "//79Pz4", "__79Pz4"):
        response = client.send("POST", RANGE, f'{{"table":"{table_field}","key":"{key}"}}'.encode())
        assert response.status == 200, key
        assert response.json["kvs"][0]["value"] == encoded(b"value")


def test_content_type_and_query_do_not_matter(client: Client, table: Table) -> None:
    table.put(b"key", b"value")
    body = json.dumps({"table": encoded(table.name), "key": encoded(b"key"), "new": [1]}).encode()
    for content_type in ("application/json", "text/plain", "application/x-www-form-urlencoded"):
        response = client.send("POST", f"{RANGE}?a=b", body, {"Content-Type": content_type})
        assert response.json["count"] == "1"


def test_text_fields_need_no_base64(client: Client, table: Table) -> None:
    pair = {"table_text": table.name.decode(), "key_text": "é"}
    assert client.post(PUT, **pair, value_text='"1"\n').status == 200
    table.put(b"\xff", b"2")
    every = {"table_text": table.name.decode(), "key_text": "\0", "range_end_text": "\0"}
    pairs = client.post(f"{RANGE}?text=1", **every).json["kvs"]
    found = [{name: kv[name] for name in kv if "revision" not in name} for kv in pairs]
    assert found == [{"key_text": "é", "value_text": '"1"\n'}, {"key": "/w==", "value_text": "2"}]
    response = client.post(f"{PUT}?text=1", **pair, prev_kv=True)
    assert response.json["prev_kv"]["value_text"] == '"1"\n'


def test_defaults_parameter_returns_empty_range_as_empty_list(client: Client, table: Table) -> None:
    table.put(b"key")
    response = client.post(f"{RANGE}?defaults=1", table=table.name, key=b"x", range_end=b"y").json
    assert (response["kvs"], response["count"], response["more"]) == ([], "0", False)


# Errors.


def test_rest_does_not_create_table_with_non_utf8_name(
    client: Client, calls: KV, table: Table
) -> None:
    named = Table(calls, b"\xff" + table.name)
    response = client.post(PUT, table=named.name, key=b"key")
    assert response.status == 400
    assert response.json["error"].startswith(
        "table: a new table's name must be UTF-8: JSON carries"
    )
    assert refusal(named.range, b"key") == ("NOT_FOUND", "table not found")
    for path in (RANGE, DELETE):
        response = client.post(path, table=named.name, key=b"key")
        assert response.status == 404
        assert response.json["error"].startswith("table not found: JSON carries bytes as base64 (")
    # gRPC accepts any bytes as a name, and REST can write to such a table once it exists.
    named.put(b"key")
    assert client.post(PUT, table=named.name, key=b"key").status == 200


def test_delete_does_not_create_table(client: Client, table: Table) -> None:
    for options in ({}, {"range_end": b"z"}, {"prev_kv": True}):
        response = client.post(DELETE, table=table.name, key=b"key", **options)
        assert (response.status, response.json.keys()) == (200, {"header"})
        assert client.post(RANGE, table=table.name, key=b"key").status == 404


def test_missing_key_returns_404(client: Client, table: Table) -> None:
    table.put(b"key")
    response = client.post(RANGE, table=table.name, key=b"missing")
    assert (response.status, response.body) == (
        404,
        error_body("key not found", 5, "KEY_NOT_FOUND"),
    )
    assert response.headers["content-type"] == "application/json"
    counted = client.post(RANGE, table=table.name, key=b"missing", count_only=True)
    assert (counted.status, counted.body) == (404, error_body("key not found", 5, "KEY_NOT_FOUND"))
    response = client.post(RANGE, table=table.name, key=b"x", range_end=b"y")
    assert (response.status, response.json.keys()) == (200, {"header", "revision"})


def test_unknown_table_returns_404(client: Client, table: Table) -> None:
    response = client.post(RANGE, table=table.name, key=b"key")
    assert (response.status, response.body) == (
        404,
        error_body("table not found", 5, "TABLE_NOT_FOUND"),
    )


@pytest.mark.parametrize(
    ("path", "fields", "status", "code", "text"),
    [
        (RANGE, {"key": b"k"}, 400, 3, "table must be set"),
        (RANGE, {"table": b"t"}, 400, 3, "key must be set"),
        (
            RANGE,
            {"table": b"t", "key": b"k", "limit": -1},
            400,
            3,
            "limit must be a positive number",
        ),
        (PUT, {"table": b"t"}, 400, 3, "key must be set"),
        (PUT, {"key": b"k"}, 400, 3, "table must be set"),
        (DELETE, {"table": b"t"}, 400, 3, "key must be set"),
        (
            PUT,
            {"table": b"t", "key": bytes(1025)},
            400,
            9,
            "key length exceeded max allowed value: key has 1025 bytes, at most 1024",
        ),
        (
            PUT,
            {"table": b"t", "key": b"k", "value": bytes(2 * MIB + 1)},
            400,
            9,
            "value length exceeded max allowed value: value has 2097153 bytes, at most 2097152",
        ),
        (
            PUT,
            {"table": b"a/b", "key": b"k"},
            400,
            3,
            "table must not contain '/' or control characters",
        ),
        (RESET, {"member_id": 9}, 404, 5, "member_id 9 is not in this cluster"),
    ],
)
def test_error_has_http_status_code_and_message(
    client: Client, path: str, fields: dict[str, Any], status: int, code: int, text: str
) -> None:
    response = client.post(path, **fields)
    assert (response.status, response.body) == (
        status,
        error_body(text, code, Reason(response.json["reason"])),
    )
    assert response.headers["content-type"] == "application/json"


@pytest.mark.parametrize(
    "body",
    [
        b"{",
        b"[]",
        b"\xff",
        b'{"table":"*"}',
        b'{"table":1}',
        b'{"limit":"many"}',
        b'{"limit":9223372036854775808}',
        b"[" * 100_000,
        b'{"a":' * 100 + b"1" + b"}" * 100,
    ],
    ids=lambda body: repr(body[:24]),
)
def test_malformed_body_returns_invalid_argument(client: Client, body: bytes) -> None:
    response = client.send("POST", RANGE, body)
    assert response.status == 400
    assert list(response.json) == ["error", "code", "message", "reason", "outcome"]
    assert response.json["code"] == 3
    assert response.json["error"] == response.json["message"] != ""


def test_unknown_path_returns_404(client: Client) -> None:
    for path in ("/", "/v1/kv", "/v1/kv/range/", "/v1/kv/iterate", "/regatta.v1.KV/Range"):
        for method in ("GET", "POST"):
            response = client.send(method, path, b"{}")
            assert (response.status, response.body) == (
                404,
                error_body(no_such_path(ROUTES), 5, "UNKNOWN_METHOD"),
            )
            assert response.headers["content-type"] == "application/json"


@pytest.mark.parametrize("path", [RANGE, PUT, DELETE, HASH, RESET])
@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE", "OPTIONS"])
@pytest.mark.quick_cases(4)
def test_methods_other_than_post_return_405(client: Client, method: str, path: str) -> None:
    response = client.send(method, path)
    assert (response.status, response.headers["allow"]) == (405, "POST")
    assert response.body == error_body(USE_POST, 12, "UNKNOWN_METHOD")
    assert response.headers["content-type"] == "application/json"


def test_body_over_8_mib_returns_413(shared_daemon: Daemon, client: Client) -> None:
    spaces = b" " * (8 * MIB)
    assert client.send("POST", RANGE, spaces).status == 400  # within the limit, but empty
    response = client.send("POST", RANGE, spaces + b" ")
    assert response.status == 413
    assert response.body == error_body("the request body exceeds 8 MiB", 8, "REQUEST_TOO_LARGE")
    assert response.headers["content-type"] == "application/json"
    assert client.post(HASH).status == 200


def test_oversized_prev_kvs_are_rejected_and_nothing_is_deleted(
    client: Client, table: Table
) -> None:
    for key in (b"a", b"b", b"c"):
        table.put(key, bytes(2 * MIB))
    response = client.post(DELETE, table=table.name, key=b"a", range_end=b"\0", prev_kv=True)
    text = "the previous values exceed 4 MiB; nothing was changed"
    assert (response.status, response.body) == (429, error_body(text, 8, "RESPONSE_TOO_LARGE"))
    assert table.range(b"a", b"\0", count_only=True).count == 3


def test_maximum_size_value_round_trips(client: Client, table: Table) -> None:
    value = bytes(range(256)) * (2 * MIB // 256)
    assert client.post(PUT, table=table.name, key=b"key", value=value).status == 200
    response = client.post(RANGE, table=table.name, key=b"key")
    assert response.json["kvs"][0]["value"] == encoded(value)


@pytest.mark.long
def test_grpc_timeout_header_sets_deadline(client: Client, table: Table) -> None:
    # Hashing this much takes several times the 10 ms resolution of deadlines.
    for number in range(16):
        table.put(b"%d" % number, bytes(2 * MIB))
    assert client.send("POST", HASH, b"", {"Grpc-Timeout": "10S"}).status == 200
    for timeout in ("0m", "1n", "1m"):
        response = client.send("POST", HASH, b"", {"Grpc-Timeout": timeout})
        assert response.status == 504, timeout
        assert response.body == error_body("context deadline exceeded", 4, "DEADLINE_EXCEEDED")


def test_invalid_requests_caused_no_internal_error(shared_daemon: Daemon) -> None:
    # Must be last in the module: checks that all errors above were handled deliberately.
    assert "Traceback" not in shared_daemon.stderr
