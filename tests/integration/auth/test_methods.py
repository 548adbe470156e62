"""docs/security.md lists every method of a node with the permission that the node requires."""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import grpc
import pytest
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

from regatta.server.api.rest_routes import ROUTES
from regatta.server.auth.authorizer import RULES
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files

PAGE = (Path(__file__).parents[3] / "docs/security.md").read_text()
TABLE = PAGE.partition("### Permissions by method")[2].partition("\n#")[0]
DOCUMENTED = [
    (f"/{method}", needs)
    for methods, needs in re.findall(r"^\| (`[^|]+) \| ([^|]+) \|", TABLE, re.MULTILINE)
    for method in re.findall(r"`([^`]+)`", methods)
]
SCOPES = {
    "keys": {"table": "orders", "key-prefix": "k"},
    "table": {"table": "orders"},
    "other": {"table": "other"},
    "all": {},
}
SUBJECTS = {
    f"{permission}-{name}": [{"rights": permission.split("+"), **scope}]
    for permission in ("read", "write", "read+write", "admin")
    for name, scope in SCOPES.items()
    if (permission, name) != ("admin", "keys")  # not a valid grant
} | {"failover": [{"rights": "failover"}]}
# The subjects that have a permission, as a pattern.
HOLDERS = {
    "nothing": r".*",
    "any grant": r".+",
    "any grant on the table": r".*-(keys|table|all)|failover",
    "`read` on the keys": r"read.*-(keys|table|all)",
    "`write` on the keys": r".*write-(keys|table|all)",
    "`read` and `write` on the keys": r"read\+write-(keys|table|all)",
    "`read` on the table": r"read.*-(table|all)",
    "`read` and `write` on the table": r"read\+write-(table|all)",
    "`read` on some table": r"read.*-(table|other|all)",
    "`read` on all tables": r"read.*-all",
    "`admin` on the table": r"admin-(table|all)",
    "`write` on the keys, or `admin` on the table": ".*write-(keys|table|all)|admin-(table|all)",
    "`admin` on all tables": r"admin-all",
    "`failover`, or `admin` on all tables": r"failover|admin-all",
}


@pytest.fixture(scope="module")
def channel(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[grpc.Channel]:
    directory = tmp_path_factory.mktemp("guarded")
    subjects = {name: files.subject(grants, name) for name, grants in SUBJECTS.items()}
    acl = files.write(directory / "access.yaml", subjects)
    flags = f"--api.access-filename={acl}", "--api.reflection-api"
    with Daemon(directory, certificate, *flags) as node, node.channel() as opened:
        yield opened


@pytest.fixture(scope="module")
def requests(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> dict[str, Message]:
    """A request for the key "k" of the table "orders", for each method that a node serves."""
    directory = tmp_path_factory.mktemp("open")
    with Daemon(directory, certificate, "--api.reflection-api") as node, node.channel() as opened:
        database = ProtoReflectionDescriptorDatabase(opened)
        pool = DescriptorPool(database)
        return {
            f"/{service}/{method.name}": filled(GetMessageClass(method.input_type)())
            for service in database.get_services()
            for method in pool.FindServiceByName(service).methods
        }


def filled(request: Message) -> Message:
    for field in request.DESCRIPTOR.fields:
        if field.name in ("table", "name"):
            setattr(request, field.name, b"orders" if field.type == field.TYPE_BYTES else "orders")
        elif field.name == "key":
            request.key = b"k"
        elif field.name == "position" and field.message_type:
            filled(request.position)
    return request


def is_admitted(channel: grpc.Channel, path: str, request: Message, token: str) -> bool:
    metadata = [("authorization", f"Bearer {token}")] if token else []
    call = channel.unary_stream(path)(
        request.SerializeToString(), metadata=metadata, timeout=TIMEOUT_S
    )
    with suppress(grpc.RpcError):
        next(call, None)
    call.cancel()
    assert call.code() not in (grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.INTERNAL)
    refusal = grpc.StatusCode.PERMISSION_DENIED if token else grpc.StatusCode.UNAUTHENTICATED
    return call.code() != refusal


def test_every_method_is_listed_once(requests: dict[str, Message]) -> None:
    assert sorted(path for path, _ in DOCUMENTED) == sorted(requests)
    assert RULES.keys() | {route.grpc_path for route in ROUTES.values()} <= requests.keys()


@pytest.mark.parametrize(("path", "needs"), DOCUMENTED)
def test_method_needs_documented_permission(
    channel: grpc.Channel, requests: dict[str, Message], path: str, needs: str
) -> None:
    callers = "", *SUBJECTS
    admitted = [caller for caller in callers if is_admitted(channel, path, requests[path], caller)]
    assert admitted == [caller for caller in callers if re.fullmatch(HOLDERS[needs], caller)]
