"""The resource route of a table's keys: pages of a range, JSON Lines, and multi-key reads."""

import re
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from functools import partial
from typing import Any

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.base.wire._checksum import checksum
from regatta.base.wire._json import fields_in, last_field, pairs_encode, pairs_encode_lines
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
from regatta.server.api.rest_urls import Parameters

PARAMETERS = (
    *("prefix", "start", "end", "key", "limit", "page_token", "keys_only", "count_only"),
    *("linearizable", "format", "text", "defaults"),
)
LINES_TYPES = ("application/jsonl", "application/x-ndjson")
KVS = RangeResponse.KVS_FIELD_NUMBER
NO_BOUND = b"\0"  # as key the first possible key; as range_end, no end
CHECKSUM_BYTES = 4
QUALITY = re.compile(r"; *q=([01](\.[0-9]*)?)")
accepted_types_max = 100  # further items of an Accept header are ignored
# JSON allows these line breaks in strings, but some readers of JSON Lines split at them.
LINE_BREAKS = {chr(point).encode(): b"\\u%04x" % point for point in (0x85, 0x2028, 0x2029)}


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
        headers = [("Content-Type", lines_type) if lines_type else JSON]
        if "key" in parameters:
            body = await self._some_keys(request, table, parameters, form, bool(lines_type))
            return 200, headers, body
        message = range_request(table, parameters, is_paged=not lines_type)
        if message.count_only:
            body = await self._read(RANGE, message, request, count_json)
            return 200, headers, body + (b"\n" if lines_type else b"")
        if not lines_type:
            body = await self._read(RANGE, message, request, partial(page_json, form=form))
            return 200, headers, body
        lines = self._lines(request, message, form)
        await anext(lines)  # so that an error before the first key is an HTTP status
        if request.method == "HEAD":
            await lines.aclose()
        return 200, headers, lines

    async def _read(
        self, path: str, message: Any, request: RestRequest, to_json: Callable[[bytes], bytes]
    ) -> bytes:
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
    ) -> bytes:
        """Read several keys from one snapshot."""
        keys_only = parameters.flag("keys_only")
        txn = TxnRequest(table=table, serializable=not parameters.flag("linearizable"))
        for key in dict.fromkeys(parameters.all("key")):
            txn.success.add(request_range=RequestOp.Range(key=key, keys_only=keys_only))
        message = self._caller.methods[TXN].decode(txn.SerializeToString())
        to_json = partial(found_keys_json, form=form, as_lines=as_lines)
        return await self._read(TXN, message, request, to_json)

    async def _lines(
        self, request: RestRequest, message: RangeRequest, form: Form
    ) -> AsyncGenerator[bytes]:
        """Yield b"" once the scan has begun, and then its keys, all from one snapshot."""
        method = self._caller.methods[ITERATE]

        async def next_page() -> list[bytes]:
            async with reserved(method, message, request):
                page = await anext(pages, None)
                if page is None:
                    return []
                convert = partial(lines_of, page, KVS, form)
                is_large = len(page) > limits.slice_bytes_max
                return [await self._caller.convert(convert, is_large=is_large)]

        async with self._caller.timed(method, request) as context:
            pages = method.handler(message, context)
        async with aclosing(pages):
            async with self._caller.timed(method, request):
                lines = await next_page()
            yield b""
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
    if token := parameters.get("page_token"):
        after = key_after(last_key_in(token, prefix))
        begin, is_empty = max(begin, after), is_empty or not after
    if is_empty:
        begin = end = max(begin, b"\1")
    return RangeRequest(
        table=table,
        key=begin,
        range_end=end,
        limit=parameters.count(
            "limit", limits.list_limit_default if is_paged and not count_only else 0
        ),
        keys_only=parameters.flag("keys_only"),
        count_only=count_only,
        linearizable=parameters.flag("linearizable"),
    )


def key_after(key: bytes) -> bytes:
    """Return the next possible key, or b"" if there is none."""
    if len(key) < limits.key_bytes_max:
        return key + b"\0"
    return end_of_prefix(key).removesuffix(NO_BOUND)


def page_token(last_key: bytes) -> str:
    """Return the token for the page after a key, as append_token in _rest_responses.pyx does."""
    return f"{checksum(last_key):08x}{last_key.hex()}"


def last_key_in(token: bytes, prefix: bytes) -> bytes:
    """Return the key in a page token. Raises InvalidArgument."""
    with suppress(ValueError):
        key = bytes.fromhex(token.decode())[CHECKSUM_BYTES:]
        if key and page_token(key).encode() == token and key.startswith(prefix):
            return key
    raise InvalidArgument(
        "page_token must be the next_page_token of an earlier response with the same prefix"
    )


def count_json(encoded: bytes) -> bytes:
    """Return the JSON of the count in a RangeResponse."""
    return b'{"count":"%d"}' % RangeResponse.FromString(encoded).count


def page_json(encoded: bytes, form: Form) -> bytes:
    """Return the JSON of a RangeResponse."""
    tail = "]}"
    if json_codec.without_list(RangeResponse, encoded).more:
        last = KeyValue.FromString(last_field(encoded, KVS))
        tail = f'],"next_page_token":"{page_token(last.key)}"}}'
    return pairs_encode(b'{"kvs":[', encoded, KVS, tail.encode(), *form)


def found_keys_json(encoded: bytes, form: Form, as_lines: bool) -> bytes:
    """Return the JSON of all keys in a TxnResponse."""
    joined = b"".join(
        found
        for operation in fields_in(encoded, TxnResponse.RESPONSES_FIELD_NUMBER)
        for found in fields_in(operation, ResponseOp.RESPONSE_RANGE_FIELD_NUMBER)
    )
    number = ResponseOp.Range.KVS_FIELD_NUMBER
    if as_lines:
        return lines_of(joined, number, form)
    return pairs_encode(b'{"kvs":[', joined, number, b"]}", *form)


def lines_of(encoded: bytes, number: int, form: Form) -> bytes:
    """Return the key-value pairs in the field *number* of a message as JSON Lines."""
    lines = pairs_encode_lines(encoded, number, *form)
    if not lines.isascii():
        for character, escape in LINE_BREAKS.items():
            lines = lines.replace(character, escape)
    return lines
