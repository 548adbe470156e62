"""The resource route of a table's keys: pages of a range, JSON Lines, and multi-key reads."""

import re
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from functools import partial
from typing import Any, NamedTuple, Self

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.base.wire._checksum import checksum
from regatta.base.wire._json import (
    fields_in,
    last_field,
    pairs_encode,
    pairs_encode_lines,
    without_field,
)
from regatta.pb.mvcc_pb2 import KeyValue, RequestOp, ResponseOp
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse, TxnRequest, TxnResponse
from regatta.server.api import json_codec
from regatta.server.api.event_stream import end_of_prefix
from regatta.server.api.json_codec import Form
from regatta.server.api.rest_calls import (
    ITERATE,
    JSON,
    RANGE,
    TXN,
    MethodCaller,
    Response,
    RestRequest,
    reserved,
)
from regatta.server.api.rest_routes import read_revision_header
from regatta.server.api.rest_urls import Parameters, ReadPoint

PARAMETERS = (
    *("prefix", "start", "end", "key", "limit", "page_token", "keys_only", "count_only"),
    *("linearizable", "at", "hold", "format", "text", "defaults"),
)
LINES_TYPES = ("application/jsonl", "application/x-ndjson")
KVS = RangeResponse.KVS_FIELD_NUMBER
OPERATIONS = TxnResponse.RESPONSES_FIELD_NUMBER
NO_BOUND = b"\0"  # as key the first possible key; as range_end, no end
PAGE_TOKEN = re.compile(rb"[0-9a-f]{8}([0-9a-f]+)(?:-([1-9][0-9]{0,18}))?")
QUALITY = re.compile(r"; *q=([01](\.[0-9]*)?)")
accepted_types_max = 100  # further items of an Accept header are ignored
# JSON allows these line breaks in strings, but some readers of JSON Lines split at them.
LINE_BREAKS = {chr(point).encode(): b"\\u%04x" % point for point in (0x85, 0x2028, 0x2029)}


class Listed(NamedTuple):
    """The body of a response, and the revision that was read."""

    body: bytes | AsyncGenerator[bytes]
    revision: int


class PageToken(NamedTuple):
    """Where the next page begins. append_token in _rest_responses.pyx also writes tokens."""

    last_key: bytes = b""
    revision: int = 0  # that all pages read; 0 if each reads the newest

    def __str__(self) -> str:
        suffix = f"-{self.revision}" if self.revision else ""
        return f"{checksum(self.last_key + suffix.encode()):08x}{self.last_key.hex()}{suffix}"

    @classmethod
    def parse(cls, text: bytes, prefix: bytes) -> Self:
        """Parse a token, which may be empty. Raises InvalidArgument."""
        if not text:
            return cls()
        if match := PAGE_TOKEN.fullmatch(text):
            with suppress(ValueError):
                token = cls(bytes.fromhex(match[1].decode()), int(match[2] or 0))
                if str(token).encode() == text and token.last_key.startswith(prefix):
                    return token
        raise InvalidArgument(
            "page_token must be the next_page_token of an earlier response with the same prefix"
        )


class ListRoute:
    """Handles GET and HEAD for /v1/tables/TABLE/keys."""

    def __init__(self, caller: MethodCaller) -> None:
        self._caller = caller

    async def get(self, request: RestRequest, table: bytes) -> Response:
        """Return the keys that the query selects."""
        parameters = Parameters(request.query, PARAMETERS)
        parameters.exclude("key", "prefix", "start", "end", "limit", "page_token")
        if parameters.flag("count_only"):
            parameters.exclude("key", "count_only")
        form = Form(parameters.flag("text", default=True), parameters.flag("defaults"))
        lines_type = wanted_lines_type(parameters, request.headers.get("accept", ""))
        read = self._some_keys if "key" in parameters else self._range
        body, revision = await read(request, table, parameters, form, bool(lines_type))
        content_type = ("Content-Type", lines_type) if lines_type else JSON
        return 200, [content_type, read_revision_header(revision)], body

    async def _range(
        self, request: RestRequest, table: bytes, parameters: Parameters, form: Form, as_lines: bool
    ) -> Listed:
        """Read a range as a count, a page or a stream."""
        message = range_request(table, parameters, is_paged=not as_lines)
        if message.count_only:
            return await self._read(RANGE, message, request, partial(count_json, as_lines=as_lines))
        if not as_lines:
            to_json = partial(page_json, form=form, is_held=message.hold)
            return await self._read(RANGE, message, request, to_json)
        lines = self._lines(request, message, form)
        revision = int(await anext(lines))  # an error before the first key is an HTTP status
        if request.method == "HEAD":
            await lines.aclose()
        return Listed(lines, revision)

    async def _read(
        self, path: str, message: Any, request: RestRequest, to_json: Callable[[bytes], Listed]
    ) -> Listed:
        """Call a method, and convert its response while the memory for it is reserved."""
        method = self._caller.methods[path]
        async with (
            self._caller.timed(method, request) as context,
            reserved(method, message, request),
        ):
            encoded = await method.handler(message, context)
            is_large = len(encoded) > limits.slice_bytes_max
            return await self._caller.convert(partial(to_json, encoded), is_large=is_large)

    async def _some_keys(
        self, request: RestRequest, table: bytes, parameters: Parameters, form: Form, as_lines: bool
    ) -> Listed:
        """Read several keys at one revision."""
        keys_only = parameters.flag("keys_only")
        parameters.flag("hold")  # valid, but there is only one page
        txn = TxnRequest(table=table, serializable=not parameters.flag("linearizable"))
        txn.revision, txn.time_ms = parameters.read_point("at")
        for key in dict.fromkeys(parameters.all("key")):
            txn.success.add(request_range=RequestOp.Range(key=key, keys_only=keys_only))
        message = self._caller.methods[TXN].decode(txn.SerializeToString())
        to_json = partial(found_keys_json, form=form, as_lines=as_lines)
        return await self._read(TXN, message, request, to_json)

    async def _lines(
        self, request: RestRequest, message: RangeRequest, form: Form
    ) -> AsyncGenerator[bytes]:
        """Yield the revision of a scan in decimal once it has begun, and then its keys."""
        method, revision = self._caller.methods[ITERATE], 0

        async def next_page() -> list[bytes]:
            nonlocal revision
            async with reserved(method, message, request):
                page = await anext(pages, None)
                if page is None:
                    return []
                revision = revision or json_codec.without_list(RangeResponse, page).revision
                convert = partial(lines_of, page, KVS, form)
                is_large = len(page) > limits.slice_bytes_max
                return [await self._caller.convert(convert, is_large=is_large)]

        async with self._caller.timed(method, request) as context:
            pages = method.handler(message, context)
        async with aclosing(pages):
            async with self._caller.timed(method, request):
                lines = await next_page()
            yield b"%d" % revision
            while lines:
                yield lines.pop()  # keep no reference while the client reads
                lines = await next_page()


def wanted_lines_type(parameters: Parameters, accept: str) -> str:
    """Return the media type for JSON Lines, or "" if the client wants one JSON object."""
    accepted = accepted_types(accept)
    lines_type = next((kind for kind in accepted if kind in LINES_TYPES), LINES_TYPES[0])
    if "format" not in parameters:
        return lines_type if accepted[:1] == [lines_type] else ""
    if parameters.get("format") not in (b"json", b"jsonl"):
        raise parameters.invalid("format", "json or jsonl")
    return "" if parameters.get("format") == b"json" else lines_type


def accepted_types(accept: str) -> list[str]:
    """Return the types of JSON that an Accept header names, the preferred one first."""
    qualities = {}
    for item in accept.lower().split(",", accepted_types_max)[:accepted_types_max]:
        kind, quality = item.partition(";")[0].strip(), QUALITY.search(item)
        if kind in (JSON[1], *LINES_TYPES):
            qualities[kind] = float(quality[1]) if quality else 1.0
    return sorted(filter(qualities.get, qualities), key=lambda kind: -qualities[kind])


def range_request(table: bytes, parameters: Parameters, *, is_paged: bool) -> RangeRequest:
    """Return the request for the keys that are within all bounds in *parameters*."""
    prefix, count_only = parameters.get("prefix"), parameters.flag("count_only")
    ends = [end_of_prefix(prefix), parameters.get("end") or NO_BOUND]
    begin = max(prefix, parameters.get("start"), NO_BOUND)
    end = min((end for end in ends if end != NO_BOUND), default=NO_BOUND)
    is_empty = parameters.get("end") == NO_BOUND  # no key is below a zero byte
    token = PageToken.parse(parameters.get("page_token"), prefix)
    if token.last_key:
        after = key_after(token.last_key)
        begin, is_empty = max(begin, after), is_empty or not after
    if is_empty:
        begin = end = max(begin, b"\1")
    point = read_point(parameters, token)
    has_pages = is_paged and not count_only
    return RangeRequest(
        table=table,
        key=begin,
        range_end=end,
        limit=parameters.count("limit", limits.list_limit_default if has_pages else 0),
        keys_only=parameters.flag("keys_only"),
        count_only=count_only,
        linearizable=parameters.flag("linearizable"),
        revision=point.revision,
        time_ms=point.time_ms,
        hold=parameters.flag("hold") or (any(point) and has_pages),
    )


def read_point(parameters: Parameters, token: PageToken) -> ReadPoint:
    """Return the revision in a page token, or else the revision or time in `at`."""
    point = parameters.read_point("at")
    if not token.revision:
        return point
    if point.revision not in (0, token.revision):
        raise parameters.invalid("at", f"{token.revision}, the revision of page_token, or absent")
    return ReadPoint(token.revision)


def key_after(key: bytes) -> bytes:
    """Return the next possible key, or b"" if there is none."""
    if len(key) < limits.key_bytes_max:
        return key + b"\0"
    return end_of_prefix(key).removesuffix(NO_BOUND)


def count_json(encoded: bytes, as_lines: bool) -> Listed:
    """Return the JSON of the count in a RangeResponse."""
    response = RangeResponse.FromString(encoded)
    body = b'{"count":"%d"}' % response.count
    return Listed(body + b"\n" if as_lines else body, response.revision)


def page_json(encoded: bytes, form: Form, is_held: bool) -> Listed:
    """Return the JSON of a RangeResponse; with *is_held*, the next page reads its revision."""
    response, tail = json_codec.without_list(RangeResponse, encoded), "]}"
    if response.more:
        last = KeyValue.FromString(last_field(encoded, KVS))
        token = PageToken(last.key, response.revision if is_held else 0)
        tail = f'],"next_page_token":"{token}"}}'
    return Listed(pairs_encode(b'{"kvs":[', encoded, KVS, tail.encode(), *form), response.revision)


def found_keys_json(encoded: bytes, form: Form, as_lines: bool) -> Listed:
    """Return the JSON of all keys in a TxnResponse."""
    revision = TxnResponse.FromString(without_field(encoded, OPERATIONS)).revision
    joined = b"".join(
        found
        for operation in fields_in(encoded, OPERATIONS)
        for found in fields_in(operation, ResponseOp.RESPONSE_RANGE_FIELD_NUMBER)
    )
    number = ResponseOp.Range.KVS_FIELD_NUMBER
    if as_lines:
        return Listed(lines_of(joined, number, form), revision)
    return Listed(pairs_encode(b'{"kvs":[', joined, number, b"]}", *form), revision)


def lines_of(encoded: bytes, number: int, form: Form) -> bytes:
    """Return the key-value pairs in the field *number* of a message as JSON Lines."""
    lines = pairs_encode_lines(encoded, number, *form)
    if not lines.isascii():
        for character, escape in LINE_BREAKS.items():
            lines = lines.replace(character, escape)
    return lines
