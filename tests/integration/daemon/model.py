"""A minimal reference model of a node's tables and responses, written from the API contract.

The model is independent of the daemon. Requests and responses are protobuf messages. A response
equals the daemon's except for the header, of which the model predicts only the revision.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from regatta.pb.mvcc_pb2 import CommandResult, Compare, KeyValue, RequestOp, ResponseOp
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)

ZERO = b"\0"
MIB = 1024 * 1024
KEY_BYTES_MAX = 1024
VALUE_BYTES_MAX = 2 * MIB
PAGE_BYTES_MAX = 4 * MIB - 1024
TXN_RESPONSE_BYTES_MAX = 16 * MIB
REQUEST_BYTES_MAX = 4 * MIB

Filled = TypeVar("Filled", bound=Any)
Response = TypeVar("Response", PutResponse, DeleteRangeResponse, TxnResponse)
Request = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest


class Refusal(Exception):
    """The error response to a request; the arguments are the status code and the message."""


INVALID, PRECONDITION, EXHAUSTED = "INVALID_ARGUMENT", "FAILED_PRECONDITION", "RESOURCE_EXHAUSTED"


class Page(NamedTuple):
    """One page of a range."""

    pairs: list[KeyValue]
    more: bool


class Table:
    """One table."""

    def __init__(self) -> None:
        self.pairs: dict[bytes, KeyValue] = {}
        # Index and term of the last log entry. The first entry is the leader's no-op.
        self.revision = self.term = 1

    def copy(self) -> "Table":
        """Return an independent copy of the table."""
        twin = Table()
        twin.pairs, twin.revision, twin.term = dict(self.pairs), self.revision, self.term
        return twin

    def in_order(self) -> list[KeyValue]:
        """Return all key-value pairs in key order."""
        return [self.pairs[key] for key in sorted(self.pairs)]

    def selected(self, key: bytes, range_end: bytes) -> list[KeyValue]:
        """Return the pairs that a key and a range_end select, in order."""
        if not range_end:
            return [self.pairs[key]] if key in self.pairs else []
        return [
            pair
            for pair in self.in_order()
            if pair.key >= key and (range_end == ZERO or pair.key < range_end)
        ]

    def pages(self, request: Any) -> Iterator[Page]:
        """Yield the pages, at least one, for a range request or a range operation."""
        found = self.selected(request.key, request.range_end)
        if isinstance(request, RangeRequest):
            found = [pair for pair in found if passes(request, pair)]
        limit = request.limit or len(found)
        cut, found = len(found) > limit, found[:limit]
        if request.count_only:
            yield Page(found, cut)
            return
        pairs: list[KeyValue] = []
        size = 0
        for pair in found:
            shown = KeyValue()
            shown.CopyFrom(pair)
            if request.keys_only:
                shown.ClearField("value")
            if pairs and size + len(shown.key) + len(shown.value) >= PAGE_BYTES_MAX:
                yield Page(pairs, True)
                pairs, size = [], 0
            pairs.append(shown)
            size += RangeResponse(kvs=[shown]).ByteSize()
        yield Page(pairs, cut)

    def put(self, request: Any, response: Filled) -> Filled:
        """Store a key, and fill in *response*, an empty Put response."""
        before = self.pairs.get(request.key)
        if before is not None and request.prev_kv:
            response.prev_kv.CopyFrom(before)
        self.pairs[request.key] = KeyValue(
            key=request.key,
            create_revision=self.revision if before is None else before.create_revision,
            mod_revision=self.revision,
            value=request.value,
        )
        return response

    def delete(self, request: Any, response: Filled) -> Filled:
        """Delete keys, and fill in *response*, an empty DeleteRange response."""
        found = self.selected(request.key, request.range_end)
        if request.prev_kv:
            page = next(self.pages(RangeRequest(key=request.key, range_end=request.range_end)))
            if page.more:
                raise Refusal(EXHAUSTED, "the previous values exceed 4 MiB; nothing was changed")
            response.prev_kvs.extend(found)
        if request.prev_kv or request.count:
            response.deleted = len(found)
        for pair in found:
            del self.pairs[pair.key]
        return response

    def holds(self, compare: Compare) -> bool:
        """Return whether a comparison holds."""
        found = self.selected(compare.key, compare.range_end)
        if not found or not compare.HasField("value"):
            return bool(found)
        tests: dict[int, Callable[[bytes], bool]] = {
            Compare.EQUAL: lambda value: value == compare.value,
            Compare.GREATER: lambda value: value > compare.value,
            Compare.LESS: lambda value: value < compare.value,
            Compare.NOT_EQUAL: lambda value: value != compare.value,
        }
        return all(tests[compare.result](pair.value) for pair in found)

    def txn(self, request: TxnRequest) -> TxnResponse:
        """Run a transaction."""
        succeeded = all(self.holds(compare) for compare in request.compare)
        responses = []
        size, bytes_max, text = 0, TXN_RESPONSE_BYTES_MAX, "16 MiB"
        if any(
            operation.WhichOneof("request") != "request_range"
            for operation in [*request.success, *request.failure]
        ):
            bytes_max, text = PAGE_BYTES_MAX, "4 MiB, the default limit of many clients"
        for operation in request.success if succeeded else request.failure:
            kind = operation.WhichOneof("request")
            if kind is None:
                continue
            body = getattr(operation, kind)
            filled: Any
            if kind == "request_put":
                filled = self.put(body, ResponseOp.Put())
            elif kind == "request_delete_range":
                filled = self.delete(body, ResponseOp.DeleteRange())
            else:
                filled = self.response_of(next(self.pages(body)), body, ResponseOp.Range())
            responses.append(ResponseOp(**{kind.replace("request", "response"): filled}))
            size += CommandResult(responses=responses[-1:]).ByteSize()
            if size > bytes_max:
                text = f"the transaction's response exceeds {text}; nothing was changed"
                raise Refusal(EXHAUSTED, text)
        return TxnResponse(succeeded=succeeded, responses=responses)

    @staticmethod
    def response_of(page: Page, request: Any, response: Filled) -> Filled:
        """Fill in *response*, an empty range response, from a page."""
        response.more, response.count = page.more, len(page.pairs)
        if not request.count_only:
            response.kvs.extend(page.pairs)
        return response


class Model:
    """All tables of a node."""

    def __init__(self) -> None:
        self.tables: dict[bytes, Table] = {}

    def restart(self) -> None:
        """Start a new term in every table, which appends a no-op entry."""
        for table in self.tables.values():
            table.term += 1
            table.revision += 1

    def range(self, request: RangeRequest) -> RangeResponse:
        """Return the response to Range. Like the other methods, raise Refusal for an error."""
        table = self._readable(request)
        response = RangeResponse(revision=table.revision)
        return Table.response_of(next(table.pages(request)), request, response)

    def iterate_range(self, request: RangeRequest) -> list[RangeResponse]:
        """Return all response messages of IterateRange."""
        table = self._readable(request)
        pages = list(table.pages(request))
        # The last message never sets `more`, even if a limit truncates the range.
        pages[-1] = pages[-1]._replace(more=False)
        return [
            Table.response_of(page, request, RangeResponse(revision=table.revision))
            for page in pages
        ]

    def put(self, request: PutRequest) -> PutResponse:
        """Return the response to Put."""
        check_names(request)
        check_lengths(request, "key", "value")
        return self._write(request.table, lambda table: table.put(request, PutResponse()))

    def delete_range(self, request: DeleteRangeRequest) -> DeleteRangeResponse:
        """Return the response to DeleteRange."""
        check_names(request)
        check_lengths(request, "key")
        return self._write(
            request.table,
            lambda table: table.delete(request, DeleteRangeResponse()),
            adds_data=False,
        )

    def txn(self, request: TxnRequest) -> TxnResponse:
        """Return the response to Txn."""
        if not request.table:
            raise Refusal(INVALID, "table must be set")
        for part in (*request.compare, *operations_of(request)):
            check_part(part)
        if is_write(request):
            adds_data = any(part.HasField("request_put") for part in operations_of(request))
            return self._write(request.table, lambda table: table.txn(request), adds_data=adds_data)
        if request.table not in self.tables:
            raise Refusal("NOT_FOUND", "table not found")
        response = self.tables[request.table].txn(request)
        response.revision = self.tables[request.table].revision
        return response

    def _readable(self, request: RangeRequest) -> Table:
        check_options(request)
        check_names(request)
        if request.table not in self.tables:
            raise Refusal("NOT_FOUND", "table not found")
        check_lengths(request, "key", "range_end")
        return self.tables[request.table]

    def _write(
        self, name: bytes, change: Callable[[Table], Response], *, adds_data: bool = True
    ) -> Response:
        """Change a table, creating it if data is added, and set the revision in the response.

        A rejected change is rolled back, but its entry stays in the log.
        """
        if name not in self.tables and not adds_data:
            return change(Table())
        before = self.tables.setdefault(name, Table())
        before.revision += 1
        table = before.copy()
        response = change(table)
        response.header.revision = table.revision
        self.tables[name] = table
        return response


def passes(request: RangeRequest, pair: KeyValue) -> bool:
    """Return whether a key-value pair passes the revision filters of a request."""
    return (
        pair.mod_revision >= request.min_mod_revision
        and pair.mod_revision <= (request.max_mod_revision or pair.mod_revision)
        and pair.create_revision >= request.min_create_revision
        and pair.create_revision <= (request.max_create_revision or pair.create_revision)
    )


def operations_of(request: TxnRequest) -> Sequence[RequestOp]:
    """Return the operations of both branches."""
    return [*request.success, *request.failure]


def is_write(request: Request) -> bool:
    """Return whether a request is appended to the log."""
    if isinstance(request, TxnRequest):
        return not all(operation.HasField("request_range") for operation in operations_of(request))
    return not isinstance(request, RangeRequest)


def check_size(request: Request) -> None:
    """Raise Refusal for a request that is too large for gRPC."""
    size = request.ByteSize()
    if size > REQUEST_BYTES_MAX:
        text = f"grpc: received message larger than max ({size} vs. {REQUEST_BYTES_MAX})"
        raise Refusal(EXHAUSTED, text)


def check_options(request: Any) -> None:
    """Raise Refusal for invalid range options."""
    if request.limit < 0:
        raise Refusal(INVALID, "limit must be a positive number")
    if request.keys_only and request.count_only:
        raise Refusal(INVALID, "keys_only and count_only must not be set at the same time")
    if isinstance(request, RangeRequest):
        for field in (
            "min_mod_revision",
            "max_mod_revision",
            "min_create_revision",
            "max_create_revision",
        ):
            if getattr(request, field) < 0:
                raise Refusal(INVALID, f"{field} must not be negative")


def check_names(request: Any) -> None:
    """Raise Refusal unless table and key are set."""
    if not request.table:
        raise Refusal(INVALID, "table must be set")
    if not request.key:
        raise Refusal(INVALID, "key must be set")


def too_long(field: str, size: int) -> tuple[str, str]:
    """Return the error for a field that is too long at *size* bytes."""
    kind, bytes_max = ("value", VALUE_BYTES_MAX) if field == "value" else ("key", KEY_BYTES_MAX)
    return (
        PRECONDITION,
        f"{kind} length exceeded max allowed value: {field} has {size} bytes, at most {bytes_max}",
    )


def check_lengths(request: Any, *fields: str) -> None:
    """Raise Refusal for a key or a value that is too long."""
    for field in fields:
        size = len(getattr(request, field))
        if size > (VALUE_BYTES_MAX if field == "value" else KEY_BYTES_MAX):
            raise Refusal(*too_long(field, size))


def check_part(part: Any) -> None:
    """Raise Refusal for a part of a transaction that would be invalid as a standalone request."""
    body = part
    if isinstance(part, RequestOp):
        kind = part.WhichOneof("request")
        if kind is None:
            return
        body = getattr(part, kind)
    if isinstance(body, RequestOp.Range):
        check_options(body)
    if not body.key:
        raise Refusal(INVALID, "key must be set")
    if isinstance(body, RequestOp.Put):
        check_lengths(body, "key", "value")
    elif isinstance(body, RequestOp.DeleteRange):
        check_lengths(body, "key")
    else:
        check_lengths(body, "key", "range_end")
