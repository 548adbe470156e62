import asyncio
import base64
import json
import logging
import threading
from contextlib import asynccontextmanager
from unittest.mock import ANY

import pytest

from regatta.base import limits
from regatta.base.errors import HTTP_STATUS, Code, RegattaError
from regatta.server.api import json_codec
from regatta.server.api.rest import Rest
from regatta.server.api.rest_calls import json_size_factor
from regatta.server.api.rest_routes import ROUTES
from regatta.server.api.service import Policy, methods_of
from regatta.server.api.timeouts import TimerWheel
from tests.unit.server.api.services import Names, Store, Upkeep

pytestmark = pytest.mark.usefixtures("frozen_time")

HEADER = {"cluster_id": "10001", "member_id": "1", "raft_term": "2", "raft_leader_id": "1"}


class Node:
    """The REST layer on top of in-memory services."""

    def __init__(self) -> None:
        self.store, self.upkeep = Store(), Upkeep()
        self.rest = Rest(methods_of([self.store, Names(), self.upkeep]), TimerWheel())

    async def post(self, path: str, body: dict | bytes = b"", **headers: str):
        """Return the status and the parsed body."""
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        names = {name.replace("_", "-"): value for name, value in headers.items()}
        status, response_headers, response = await self.rest.handle("POST", path, names, data)
        how_to_ask = [("WWW-Authenticate", "Bearer")] if status == 401 else []
        read = [("Regatta-Read-Revision", "0")] if b"key not found" in response else []
        assert response_headers == [("Content-Type", "application/json"), *how_to_ask, *read]
        return status, json.loads(response)


@pytest.fixture
def node() -> Node:
    return Node()


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def failure(code: Code, text: str):
    return HTTP_STATUS[code], {
        "error": text,
        "code": int(code),
        "message": text,
        "reason": ANY,
        "outcome": ANY,
    }


PAIR = {"table": b64(b"table_1"), "key": b64(b"key_1")}


async def test_range_returns_put_value(node):
    put = PAIR | {"value": b64(b"table_1value_1")}
    assert await node.post("/v1/kv/put", put) == (200, {"header": HEADER})
    assert await node.post("/v1/kv/range", PAIR) == (
        200,
        {
            "header": HEADER,
            "kvs": [{"key": "a2V5XzE=", "value": "dGFibGVfMXZhbHVlXzE="}],
            "count": "1",
        },
    )


@pytest.mark.parametrize("query", ["ttl=30", "text=1&ttl_ms=30", "cas=0", "nx", "value_text=a"])
async def test_field_in_post_url_is_rejected(node, query):
    status, response = await node.post(f"/v1/kv/put?{query}", PAIR)
    assert (status, node.store.tables) == (400, {})
    assert response["message"].startswith("the fields of a POST belong in its JSON body; ")


@pytest.mark.parametrize("query", ["trace=1", "defaults=0", "table=table_1"])
async def test_other_parameters_in_post_url_are_ignored(node, query):
    assert await node.post(f"/v1/kv/put?{query}", PAIR) == (200, {"header": HEADER})


async def test_missing_key_is_not_found(node):
    node.store.tables[b"table_1"] = {}
    assert await node.post("/v1/kv/range", PAIR) == failure(Code.NOT_FOUND, "key not found")
    counted = await node.post("/v1/kv/range", PAIR | {"count_only": True})
    assert counted == failure(Code.NOT_FOUND, "key not found")


async def test_empty_range_is_not_an_error(node):
    node.store.tables[b"table_1"] = {}
    response = await node.post("/v1/kv/range", PAIR | {"range_end": b64(b"\0")})
    assert response == (200, {"header": HEADER})


async def test_count_only_finds_existing_key(node):
    node.store.tables[b"table_1"] = {b"key_1": b""}
    response = await node.post("/v1/kv/range", PAIR | {"countOnly": True})
    assert response == (200, {"header": HEADER, "count": "1"})


async def test_unknown_table_is_not_found(node):
    assert await node.post("/v1/kv/range", PAIR) == failure(Code.NOT_FOUND, "table not found")


async def test_single_key_delete_always_returns_count(node):
    node.store.tables[b"table_1"] = {b"key_1": b""}
    first, second = [await node.post("/v1/kv/deleterange", PAIR) for _ in range(2)]
    assert first == (200, {"header": HEADER, "deleted": "1"})
    assert second == (200, {"header": HEADER})


async def test_range_delete_returns_count_only_on_request(node):
    node.store.tables[b"table_1"] = {b"key_1": b""}
    every = PAIR | {"range_end": b64(b"\0")}
    assert await node.post("/v1/kv/deleterange", every) == (200, {"header": HEADER})
    node.store.tables[b"table_1"] = {b"key_1": b"", b"key_2": b""}
    assert (await node.post("/v1/kv/deleterange", every | {"count": True}))[1]["deleted"] == "2"


async def test_hash_is_decimal_string_and_reset_response_is_empty(node):
    hashed = {"header": HEADER, "hash": "18446744073709551615"}
    assert await node.post("/v1/maintenance/hash") == (200, hashed)
    assert await node.post("/v1/maintenance/reset", {}) == (200, {})


@pytest.mark.parametrize("path", ["/", "/v1/kv", "/v1/kv/range/", "/v1/KV/range", "", "*", "?"])
@pytest.mark.parametrize("method", ["POST", "GET"])
async def test_unknown_path_is_not_found_and_lists_routes(node, method, path):
    status, headers, body = await node.rest.handle(method, path, {}, b"")
    assert (status, headers) == (404, [("Content-Type", "application/json")])
    found = json.loads(body)
    assert found["code"] == Code.NOT_FOUND
    assert all(route in found["error"] for route in ROUTES if "/history/" not in route)


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE", "OPTIONS", "post"])
async def test_methods_other_than_post_are_not_allowed(node, method):
    status, headers, body = await node.rest.handle(method, "/v1/kv/range?text=1", {}, b"")
    assert (status, headers) == (405, [("Content-Type", "application/json"), ("Allow", "POST")])
    text = "use POST, with a JSON object as the body"
    assert json.loads(body) == failure(Code.UNIMPLEMENTED, text)[1]


async def test_head_gets_the_response_to_get_whose_body_the_session_drops(node):
    head, get = [await node.rest.handle(one, "/v1/kv/range", {}, b"") for one in ("HEAD", "GET")]
    assert head == get


async def test_query_does_not_affect_routing(node):
    assert (await node.post("/v1/maintenance/hash?pretty=1"))[0] == 200


async def test_text_fields_need_no_base64(node):
    pair = {"table_text": "table_1", "key_text": "key_1"}
    await node.post("/v1/kv/put", pair | {"value_text": "é"})
    assert node.store.tables == {b"table_1": {b"key_1": "é".encode()}}
    _, response = await node.post("/v1/kv/range?pretty&text=1", pair)
    assert response["kvs"] == [{"key_text": "key_1", "value_text": "é"}]
    for query in ("", "?text=0", "?context=1"):
        _, response = await node.post(f"/v1/kv/range{query}", pair)
        assert response["kvs"] == [{"key": "a2V5XzE=", "value": "w6k="}]


async def test_defaults_are_returned_on_request(node):
    node.store.tables[b"table_1"] = {}
    every = PAIR | {"range_end": b64(b"\0")}
    assert await node.post("/v1/kv/range?text=1&defaults=1", every) == (
        200,
        {
            "header": HEADER | {"revision": "0"},
            "kvs": [],
            "more": False,
            "count": "0",
            "revision": "0",
        },
    )


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (b'{"limti":1}', "unknown field limti: did you mean limit?"),
        (b'{"limit":[]}', "limit: not an integer"),
        (b"[]", "the body is not an object"),
    ],
)
async def test_invalid_body_error_names_field(node, body, text):
    assert await node.post("/v1/kv/range", body) == failure(Code.INVALID_ARGUMENT, text)


@pytest.mark.parametrize("code", [code for code in Code if code != Code.OK])
async def test_every_code_maps_to_http_status_and_json_error(node, code):
    node.upkeep.failure = RegattaError("why it failed")
    node.upkeep.failure.code = code
    assert await node.post("/v1/maintenance/hash") == failure(code, "why it failed")


async def test_error_json_is_compact_and_ordered(node):
    status, _, body = await node.rest.handle("POST", "/v1/kv/range", {}, b"[]")
    text = b'"the body is not an object"'
    assert status == 400
    assert body.startswith(b'{"error":%s,"code":3,"message":%s,"reason":' % (text, text))


async def test_unexpected_exception_is_logged_once_and_hidden_from_client(node, caplog):
    node.upkeep.failure = RuntimeError("secret")
    response = await node.post("/v1/maintenance/hash")
    assert response == failure(Code.INTERNAL, "internal error")
    [record] = caplog.records
    assert (record.name, record.levelno) == ("server.api", logging.ERROR)
    assert "secret" in caplog.text


async def test_grpc_timeout_header_sets_deadline(node, monkeypatch):
    async def forever(request, context):
        context.proposed = request.prev_kv
        await asyncio.sleep(60)

    monkeypatch.setattr(node.store, "put", forever)
    node.rest = Rest(methods_of([node.store, Names(), node.upkeep]), TimerWheel())
    response = await node.post("/v1/kv/put", {}, Grpc_Timeout="30m")
    assert response == failure(Code.DEADLINE_EXCEEDED, "context deadline exceeded")
    _, reported = await node.post("/v1/kv/put", {"prev_kv": True}, grpc_timeout="30000u")
    assert reported["error"] == "context deadline exceeded: the write may still take effect"


@pytest.mark.parametrize("text", ["", "5", "m", "-5m", "5s", "123456789m", "5m ", "٣m"])
async def test_malformed_timeout_is_invalid_argument(node, text):
    response = await node.post("/v1/maintenance/hash", b"", Grpc_Timeout=text)
    assert response == failure(Code.INVALID_ARGUMENT, f"invalid grpc-timeout: {text}")


async def test_metadata_is_passed_on_and_other_headers_are_not(node):
    await node.post(
        "/v1/kv/put",
        {},
        Grpc_Metadata_Client_Api_Version="1",
        Authorization="Bearer x",
        User_Agent="curl",
    )
    [context] = node.store.contexts
    assert context.metadata("client-api-version") == "1"
    assert context.metadata("authorization") == "Bearer x"
    assert context.metadata("user-agent") is None


async def test_token_may_contain_any_bytes(node):
    await node.post("/v1/kv/put", {}, Authorization="Bearer \udce9")  # how HTTP/1.1 passes on 0xe9
    [context] = node.store.contexts
    assert context.metadata("authorization") == "Bearer \xe9"


async def test_two_mebibyte_value_round_trips(node):
    value = b64(bytes(range(256)) * (limits.value_bytes_max // 256))
    assert (await node.post("/v1/kv/put", PAIR | {"value": value}))[0] == 200
    _, response = await node.post("/v1/kv/range", PAIR)
    assert response["kvs"][0]["value"] == value


async def test_decoding_large_body_does_not_block_event_loop(node, monkeypatch):
    loop_went_on = threading.Event()
    waits = []

    def decode(request, body):
        asyncio_loop.call_soon_threadsafe(loop_went_on.set)
        waits.append(loop_went_on.wait(10))
        decode_at_once(request, body)

    asyncio_loop, decode_at_once = asyncio.get_running_loop(), json_codec.decode
    monkeypatch.setattr(json_codec, "decode", decode)
    value = b64(bytes(limits.value_bytes_max))
    assert (await node.post("/v1/kv/put", PAIR | {"value": value}))[0] == 200
    assert waits == [True]


async def test_large_requests_and_responses_reserve_memory(node):
    asked = []

    @asynccontextmanager
    async def reserve(response_bytes_max, request_bytes):
        asked.append((response_bytes_max, request_bytes))
        yield

    node.store.policies = Store.policies | {"Range": Policy(5, lambda request: 1000)}
    node.store.tables[b"table_1"] = {b"key_1": b""}
    rest = Rest(methods_of([node.store, Names(), node.upkeep]), TimerWheel())
    small = json.dumps(PAIR).encode()
    large = small + b" " * limits.slice_bytes_max
    for path, body in [("range", small), ("range", large), ("put", small)]:
        assert (await rest.handle("POST", f"/v1/kv/{path}", {}, body, reserve=reserve))[0] == 200
    response = 1000 * json_size_factor
    assert asked == [(response, len(small)), (len(large), len(large)), (response, len(large))]
