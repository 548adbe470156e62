"""The names of the REST routes, and the definitions that Python and the native handler share."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from google.protobuf.descriptor import MethodDescriptor

from regatta.base import limits
from regatta.base.errors import InvalidArgument, NotFound, Reason
from regatta.pb.mvcc_pb2 import Compare
from regatta.pb.regatta_pb2 import DESCRIPTOR
from regatta.server.api.rest_calls import StatusError

KEY_NOT_FOUND = "key not found"


def read_revision_header(revision: int) -> tuple[str, str]:
    """Return the header with the table's revision that a read has seen."""
    return "Regatta-Read-Revision", str(revision)


def missing_key(revision: int) -> StatusError:
    """Return the error for a key that does not exist at *revision*."""
    return StatusError(
        404, NotFound(KEY_NOT_FOUND, reason=Reason.KEY_NOT_FOUND), read_revision_header(revision)
    )


def _unchanged(*messages: Any) -> None:
    """Leave the messages as they are."""


def _ask_for_the_count(request: Any) -> None:
    """Make the response to a single-key delete report whether the key existed."""
    if not request.range_end:
        request.count = True


def _check_parts(request: Any) -> None:
    """Reject mistakes in a transaction that gRPC would ignore, and that are easy in JSON."""
    for at, compare in enumerate(request.compare):
        field = compare.WhichOneof("target_union")
        if field and compare.target != Compare.CompareTarget.Value(field.upper()):
            raise InvalidArgument(f'compare[{at}]: {field} needs "target":"{field.upper()}"')
    for branch in ("success", "failure"):
        for at, operation in enumerate(getattr(request, branch)):
            if operation.WhichOneof("request") is None:
                raise InvalidArgument(
                    f"{branch}[{at}]: set request_range, request_put or request_delete_range"
                )


def _report_missing_key(request: Any, response: Any) -> None:
    """Raise an error if a read of one key found nothing."""
    if not request.range_end and not response.count and not response.kvs:
        raise missing_key(response.revision)


def _limit_page(request: Any) -> None:
    """Limit a page of differences, whose JSON is built from Python objects."""
    if not request.limit or request.limit > limits.list_limit_default:
        request.limit = limits.list_limit_default


def _leave_out_header(request: Any, response: Any) -> None:
    """Make the response to a reset empty."""
    response.ClearField("header")


@dataclass(frozen=True, slots=True)
class Route:
    """The gRPC method behind a path, and how REST adjusts its request and response."""

    grpc_path: str
    prepare: Callable[[Any], None] = _unchanged  # changes the request
    complete: Callable[[Any, Any], None] = _unchanged  # changes the response, given the request

    @property
    def descriptor(self) -> MethodDescriptor:
        """The protobuf descriptor of the method."""
        found: MethodDescriptor = DESCRIPTOR.pool.FindMethodByName(
            self.grpc_path[1:].replace("/", ".")
        )
        return found


# The routes that take a JSON object with POST.
ROUTES = {
    "/v1/kv/range": Route("/regatta.v1.KV/Range", complete=_report_missing_key),
    "/v1/kv/put": Route("/regatta.v1.KV/Put"),
    "/v1/kv/touch": Route("/regatta.v1.KV/Touch"),
    "/v1/kv/increment": Route("/regatta.v1.KV/Increment"),
    "/v1/kv/deleterange": Route("/regatta.v1.KV/DeleteRange", prepare=_ask_for_the_count),
    "/v1/kv/txn": Route("/regatta.v1.KV/Txn", prepare=_check_parts),
    "/v1/history/changes": Route("/regatta.v1.History/Changes"),
    "/v1/history/diff": Route("/regatta.v1.History/Diff", prepare=_limit_page),
    "/v1/history/rollback": Route("/regatta.v1.History/Rollback"),
    "/v1/history/protect": Route("/regatta.v1.History/Protect"),
    "/v1/history/status": Route("/regatta.v1.History/Status"),
    "/v1/tables/create": Route("/regatta.v1.Tables/Create"),
    "/v1/tables/delete": Route("/regatta.v1.Tables/Delete"),
    "/v1/tables/list": Route("/regatta.v1.Tables/List"),
    "/v1/tables/raiserevision": Route("/regatta.v1.Tables/RaiseRevision"),
    "/v1/tables/setretention": Route("/regatta.v1.Tables/SetRetention"),
    "/v1/tables/compact": Route("/regatta.v1.Tables/Compact"),
    "/v1/tables/undelete": Route("/regatta.v1.Tables/Undelete"),
    "/v1/tables/setquota": Route("/regatta.v1.Tables/SetQuota"),
    "/v1/tables/quotas": Route("/regatta.v1.Tables/Quotas"),
    "/v1/tables/refill": Route("/regatta.v1.Tables/Refill"),
    "/v1/maintenance/hash": Route("/regatta.v1.Maintenance/Hash"),
    "/v1/maintenance/reset": Route("/regatta.v1.Maintenance/Reset", complete=_leave_out_header),
}

WATCH = "/v1/watch"  # responds to GET with server-sent events

# The resource routes. Metrics use these names, which contain no table or key.
RESOURCE = re.compile(r"/v1/tables/(?P<table>[^/]*)/keys(?:/(?P<key>.*))?", re.DOTALL)
KEYS_PATH = "/v1/tables/{table}/keys"
KEY_PATH = KEYS_PATH + "/{key}"
GET_KEY, PUT_KEY, DELETE_KEY = (f"{method} {KEY_PATH}" for method in ("GET", "PUT", "DELETE"))
LIST = f"GET {KEYS_PATH}"

# Of all their responses. Caches must revalidate, and browsers must never run a value as a page.
RESOURCE_HEADERS = (
    ("Cache-Control", "no-cache"),
    ("Vary", "Origin"),
    ("X-Content-Type-Options", "nosniff"),
    ("Content-Security-Policy", "default-src 'none'; sandbox"),
)
# Accept selects JSON or JSON Lines.
KEY_LIST_HEADERS = tuple((dict(RESOURCE_HEADERS) | {"Vary": "Origin, Accept"}).items())


def route_name(method: str, path: str) -> str:
    """Return the name of a request's route, or "other". *path* has no query."""
    if path in ROUTES or path == WATCH:
        return path
    resource = RESOURCE.fullmatch(path)
    if resource is not None:
        method = "GET" if method == "HEAD" else method
        name = f"{method} {KEYS_PATH if resource['key'] is None else KEY_PATH}"
        if name in (GET_KEY, PUT_KEY, DELETE_KEY, LIST):
            return name
    return "other"
