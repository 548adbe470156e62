"""The OpenAPI description matches the routes and a daemon's responses."""

import json
import subprocess
import sys
from collections.abc import Iterator
from copy import deepcopy
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from jsonschema import ValidationError
from openapi_schema_validator import OAS31Validator
from openapi_spec_validator import validate

from regatta.server.api.rest import Rest
from regatta.server.api.rest_routes import KEY_PATH, KEYS_PATH, ROUTES, WATCH, route_name
from regatta.server.api.timeouts import TimerWheel
from testing.daemon import Daemon
from tests.integration.daemon.rest import Response, send_http1

FILE = Path(__file__).parents[3] / "docs/openapi/regatta.json"
DESCRIPTION: dict[str, Any] = json.loads(FILE.read_text())

PAIR = {"table_text": "table", "key_text": "key"}
# In this order, so that the responses are not empty.
REQUESTS: list[tuple[str, dict[str, Any]]] = [
    ("/v1/tables/create", {"name": "table", "config": {}}),
    ("/v1/kv/put", PAIR | {"value_text": "old"}),
    ("/v1/kv/put", PAIR | {"value": "AP8=", "prev_kv": True}),
    ("/v1/kv/range", PAIR),
    ("/v1/kv/range", {"table": "dGFibGU=", "key": "AA==", "range_end": "AA==", "limit": "5"}),
    ("/v1/kv/put", PAIR | {"value_text": "1", "ttl_ms": "60000"}),
    ("/v1/kv/touch", PAIR | {"ttl_ms": "90000"}),
    ("/v1/kv/increment", PAIR | {"by": "2"}),
    ("/v1/kv/touch", PAIR | {"add_ttl_ms": "90000"}),
    ("/v1/kv/increment", PAIR | {"by": "2", "ttl_ms": "60000"}),
    ("/v1/kv/range", PAIR),
    (
        "/v1/kv/txn",
        {
            "table_text": "table",
            "compare": [{"key_text": "key", "target": "MOD_REVISION", "result": "GREATER"}],
            "success": [
                {"request_put": {"key_text": "other", "value_text": "1", "prev_kv": True}},
                {"request_range": {"key_text": "other"}},
                {"request_delete_range": {"key_text": "other", "prev_kv": True}},
            ],
        },
    ),
    ("/v1/tables/list", {}),
    ("/v1/maintenance/hash", {}),
    ("/v1/kv/deleterange", PAIR | {"prev_kv": True}),
    ("/v1/history/changes", {"table_text": "table", "limit": 3}),
    ("/v1/history/diff", {"table_text": "table", "from_revision": 3}),
    ("/v1/history/rollback", PAIR | {"to_revision": "3"}),
    ("/v1/history/protect", PAIR),
    ("/v1/history/status", {}),
    ("/v1/tables/setretention", {"name": "table", "retention_ms": "3600000"}),
    ("/v1/tables/setquota", {"name": "table", "max_keys": 1000}),
    ("/v1/tables/quotas", {}),
    ("/v1/tables/compact", {"name": "table", "revision": 3}),
    ("/v1/tables/raiserevision", {"name": "table", "above": "1000"}),
    ("/v1/tables/delete", {"name": "table"}),
    ("/v1/tables/undelete", {"name": "table"}),
    ("/v1/maintenance/reset", {"operation": "NODE"}),
]


@pytest.mark.long
def test_description_matches_its_generator() -> None:
    command = [sys.executable, "-m", "tools.openapi"]
    made = subprocess.run(command, cwd=FILE.parents[2], capture_output=True, text=True, check=True)
    assert FILE.read_text() == made.stdout, "run make openapi"


def test_description_is_valid_and_has_every_route() -> None:
    validate(DESCRIPTION)
    assert list(DESCRIPTION["paths"]) == [KEY_PATH, KEYS_PATH, *ROUTES, WATCH]
    described = {
        route_name(method.upper(), path)
        for path, operations in DESCRIPTION["paths"].items()
        for method in operations
    }
    # The server counts responses for each of its routes.
    methods = {route.grpc_path: Mock() for route in ROUTES.values()}
    rest = Rest(methods | {"/regatta.v1.Watch/Watch": Mock()}, Mock(TimerWheel))
    assert described == {name for name, _ in rest.counts}


@pytest.mark.long
def test_description_has_every_method_of_each_path(daemon: Daemon) -> None:
    for path, operations in DESCRIPTION["paths"].items():
        response = send_http1(daemon, "PATCH", path.format(table="table", key="key"), {}, b"")
        assert response.status == 405
        assert set(response.headers["allow"].lower().split(", ")) == set(operations)


def strict(node: Any) -> Iterator[dict[str, Any]]:
    """Yield every object schema, so that additional fields can be forbidden."""
    if isinstance(node, dict):
        if node.get("type") == "object" and "properties" in node:
            yield node
        for item in node.values():
            yield from strict(item)


@pytest.fixture(scope="module")
def closed() -> dict[str, Any]:
    """The description, modified to forbid undeclared fields in any object."""
    made = deepcopy(DESCRIPTION)
    for schema in strict(made["components"]["schemas"]):
        schema["additionalProperties"] = False
    return made


def check(closed: dict[str, Any], message: str, value: Any) -> None:
    """Raise ValidationError unless *value* matches the schema of *message*."""
    schema = closed | {"$ref": f"#/components/schemas/{message}"}
    OAS31Validator(schema).validate(value)


def name_of(content: dict[str, Any]) -> str:
    """Return the name of a body's message type."""
    return str(content["content"]["application/json"]["schema"]["$ref"]).rpartition("/")[2]


def send(daemon: Daemon, path: str, request: Any) -> Response:
    return send_http1(daemon, "POST", path, {}, json.dumps(request).encode())


@pytest.mark.parametrize("options", ["", "?text=1", "?defaults=1", "?text=1&defaults=1"])
@pytest.mark.long
def test_responses_match_description(daemon: Daemon, closed: dict[str, Any], options: str) -> None:
    needs_broker = {"/v1/tables/refill"}
    assert {path for path, _ in REQUESTS} == set(ROUTES) - needs_broker
    for path, request in REQUESTS:
        operation = DESCRIPTION["paths"][path]["post"]
        check(closed, name_of(operation["requestBody"]), request)
        response = send(daemon, path + options, request)
        assert response.status == 200, response.body
        check(closed, name_of(operation["responses"]["200"]), response.json)


@pytest.mark.long
def test_errors_match_description(daemon: Daemon, closed: dict[str, Any]) -> None:
    for path in ROUTES:
        response = send(daemon, path, [])
        assert response.status == 400
        name = DESCRIPTION["paths"][path]["post"]["responses"]["400"]["$ref"].rpartition("/")[2]
        check(closed, name_of(DESCRIPTION["components"]["responses"][name]), response.json)


@pytest.mark.long
def test_resource_responses_match_description(daemon: Daemon, closed: dict[str, Any]) -> None:
    for method, path, url in (
        ("put", KEY_PATH, "/a?ttl=1h"),
        ("put", KEY_PATH, "/%FF"),
        ("get", KEYS_PATH, "?limit=1&defaults=true"),
        ("get", KEYS_PATH, "?key=a&key=%FF"),
        ("get", KEYS_PATH, "?count_only=true"),
        ("delete", KEY_PATH, "/a"),
    ):
        body = b"value" if method == "put" else b""
        response = send_http1(daemon, method.upper(), f"/v1/tables/resources/keys{url}", {}, body)
        assert response.status == 200, response.body
        check(
            closed, name_of(DESCRIPTION["paths"][path][method]["responses"]["200"]), response.json
        )


def test_description_names_events_of_watch() -> None:
    names = DESCRIPTION["components"]["schemas"]["Event"]["properties"]["event"]["enum"]
    assert "progress" in names
    assert all(name.isidentifier() for name in names)


def test_validation_detects_undeclared_field(closed: dict[str, Any]) -> None:
    with pytest.raises(ValidationError, match="deletd"):
        check(closed, "DeleteRangeResponse", {"deletd": "1"})
