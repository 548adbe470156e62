"""The resource routes of one key, whose value is the body: GET, HEAD, PUT and DELETE."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import InvalidArgument, NotFound, OutOfRange, PermissionDenied, too_long
from regatta.pb.mvcc_pb2 import KeyValue, RequestOp
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
    WatchRequest,
)
from regatta.server.api import json_codec
from regatta.server.api.rest_calls import (
    DELETE,
    JSON,
    PUT,
    RANGE,
    TXN,
    Headers,
    MethodCaller,
    Response,
    RestRequest,
    StatusError,
)
from regatta.server.api.rest_conditions import EntityTag, Preconditions
from regatta.server.api.rest_routes import missing_key, read_revision_header
from regatta.server.api.rest_urls import Parameters

WATCH = "/regatta.v1.Watch/Watch"
NOT_WRITTEN = ": nothing was written"
# Returns the revision and the incarnation of a table on this node, or 0 and b"".
RevisionOf = Callable[[bytes], tuple[int, bytes]]


class KeyVersion(NamedTuple):
    """The result of reading a key."""

    pair: KeyValue | None  # None if the key does not exist
    table_revision: int  # that was read
    incarnation: bytes

    @property
    def tag(self) -> EntityTag:
        """The key's entity tag."""
        return EntityTag(self.incarnation, self.pair.mod_revision if self.pair else 0)

    def is_news(self, conditions: Preconditions) -> bool:
        """Return whether this version ends a long poll."""
        known = conditions.none_match
        if known is None:
            return self.pair is not None
        return self.pair is None or not known.matches(self.tag)


class KeyRoutes:
    """Handles requests for /v1/tables/TABLE/keys/KEY."""

    def __init__(self, caller: MethodCaller, revision_of: RevisionOf) -> None:
        self._caller = caller
        self._revision_of = revision_of

    async def get(self, request: RestRequest, table: bytes, key: bytes) -> Response:
        """Return a key's value, unless the client has it; with `wait`, once it has changed."""
        parameters = Parameters(request.query, ("wait", "linearizable", "at"))
        parameters.exclude("at", "wait")
        wait_s = min(parameters.duration_s("wait") or 0.0, limits.call_s_max)
        message = RangeRequest(table=table, key=key, linearizable=parameters.flag("linearizable"))
        message.revision, message.time_ms = parameters.read_point("at")
        conditions = Preconditions.of(request.headers)
        found = await self._read(message, request)
        known = conditions.none_match.tags if wait_s and conditions.none_match else ()
        ahead = next((tag for tag in known if tag.revision > found.table_revision), None)
        if ahead or (wait_s and not found.is_news(conditions)):
            del found  # the value must not stay in memory
            request.on_poll()
            if ahead:
                await self._catch_up(request, table, key, ahead)
            with suppress(TimeoutError):
                async with asyncio.timeout(min(wait_s, request.timeout_s or wait_s)):
                    await self._until_changed(request, table, key, conditions)
            found = await self._read(message, request)
        if found.pair is None:
            raise missing_key(found.table_revision)
        if conditions.match is not None and not conditions.match.matches(found.tag):
            raise conditions._replace(none_match=None).failure()
        headers = [found.tag.header, ("Regatta-Revision", str(found.pair.mod_revision))]
        if found.pair.deadline_ms:
            headers.append(("Regatta-Deadline-Ms", str(found.pair.deadline_ms)))
        headers.append(read_revision_header(found.table_revision))
        if conditions.none_match is not None and conditions.none_match.matches(found.tag):
            return 304, headers, b""
        return 200, [("Content-Type", "application/octet-stream"), *headers], found.pair.value

    async def _read(self, message: RangeRequest, request: RestRequest) -> KeyVersion:
        encoded, context = await self._caller.call(RANGE, message, request)
        response = RangeResponse.FromString(encoded)
        return KeyVersion(next(iter(response.kvs), None), response.revision, context.table_read[1])

    async def _watch(self, request: RestRequest, message: WatchRequest) -> AsyncGenerator[bytes]:
        watch = self._caller.methods[WATCH]
        async with self._caller.timed(watch, request) as context:
            responses: AsyncGenerator[bytes] = watch.handler(message, context)
        return responses

    async def _catch_up(
        self, request: RestRequest, table: bytes, key: bytes, tag: EntityTag
    ) -> None:
        """Wait for the version in a tag from another node, as a resumed watch does.

        Raises Unavailable if this node stays behind, so that a long poll never goes back in time.
        """
        message = WatchRequest(table=table, key=key, keys_only=True)
        message.incarnation, message.since_revision = tag
        with suppress(OutOfRange):  # the node is up to date, and the version does not exist
            async with aclosing(await self._watch(request, message)) as responses:
                await anext(responses)

    async def _until_changed(
        self, request: RestRequest, table: bytes, key: bytes, conditions: Preconditions
    ) -> None:
        """Wait until a key differs from what the client has."""
        message = RangeRequest(table=table, key=key, keys_only=True)
        while True:
            changes = await self._watch(request, WatchRequest(table=table, key=key, keys_only=True))
            with suppress(OutOfRange):  # the table was restored or reset
                async with aclosing(changes):
                    # The first response says that the watch has begun, so no change is missed.
                    async for _ in changes:
                        if (await self._read(message, request)).is_news(conditions):
                            return

    async def put(self, request: RestRequest, table: bytes, key: bytes) -> Response:
        """Store the body as a key's value."""
        parameters = Parameters(request.query, ("ttl", "keep_ttl"))
        check_body(request)
        put = RequestOp.Put(key=key, value=request.body, ttl_ms=ttl_ms(parameters))
        put.keep_ttl = parameters.flag("keep_ttl")
        conditions = Preconditions.of(request.headers)
        if any(conditions):
            done = await self._write_if(request, table, key, RequestOp(request_put=put), conditions)
            response = PutResponse(header=done.header)
        else:
            message = PutRequest(
                table=table, key=key, value=request.body, ttl_ms=put.ttl_ms, keep_ttl=put.keep_ttl
            )
            response, _ = await self._caller.call(PUT, message, request)
        revision, incarnation = response.header.revision, self._revision_of(table)[1]
        headers: Headers = [EntityTag(incarnation, revision).header] if incarnation else []
        headers.append(("Regatta-Revision", str(revision)))
        return 200, [JSON, *headers], json_codec.encode(response)

    async def delete(self, request: RestRequest, table: bytes, key: bytes) -> Response:
        """Delete a key; a missing key is not an error."""
        Parameters(request.query, ())
        conditions = Preconditions.of(request.headers)
        if any(conditions):
            operation = RequestOp(request_delete_range=RequestOp.DeleteRange(key=key, count=True))
            done = await self._write_if(request, table, key, operation, conditions)
            deleted = done.responses[0].response_delete_range.deleted
            response = DeleteRangeResponse(header=done.header, deleted=deleted)
        else:
            message = DeleteRangeRequest(table=table, key=key, count=True)
            encoded, _ = await self._caller.call(DELETE, message, request)
            response = DeleteRangeResponse.FromString(encoded)
        return 200, [JSON], json_codec.encode(response)

    async def _write_if(
        self,
        request: RestRequest,
        table: bytes,
        key: bytes,
        operation: RequestOp,
        conditions: Preconditions,
    ) -> TxnResponse:
        """Run an operation in a transaction that checks the conditions; fail with 412.

        The transaction compares only revisions. That is enough if the table is replaced after its
        incarnation was read, since its new keys have higher revisions.
        """
        try:
            incarnation = await self._incarnation(request, table, key, conditions)
            for compare in conditions.alternatives(key, incarnation):
                txn = TxnRequest(table=table, compare=compare, success=[operation])
                decoded = self._caller.methods[TXN].decode(txn.SerializeToString())
                encoded, _ = await self._caller.call(TXN, decoded, request)
                response = TxnResponse.FromString(encoded)
                if response.succeeded:
                    return response
        except PermissionDenied as error:
            text = f"{error}; a conditional write needs both read and write permission"
            raise PermissionDenied(text) from None
        raise conditions.failure(NOT_WRITTEN)

    async def _incarnation(
        self, request: RestRequest, table: bytes, key: bytes, conditions: Preconditions
    ) -> bytes:
        """Return the table's incarnation, or b"" if it is not needed or the table is missing.

        If-Match fails with 412 for a missing table, so that the write does not create it.
        """
        if not conditions.needs_table:
            return b""
        message = RangeRequest(table=table, key=key, keys_only=True, linearizable=True)
        try:
            return (await self._read(message, request)).incarnation
        except NotFound:
            if conditions.match is not None:
                raise conditions.failure(NOT_WRITTEN) from None
            return b""


def ttl_ms(parameters: Parameters) -> int:
    """Return the TTL of a put, or 0 for none."""
    ttl_s = parameters.duration_s("ttl")
    if ttl_s is None:
        return 0
    if parameters.flag("keep_ttl"):
        parameters.exclude("ttl", "keep_ttl")
    if not 1 <= round(ttl_s * 1000) <= limits.ttl_ms_max:
        raise parameters.invalid("ttl", "from 1ms to 100 years, or absent for no TTL")
    return round(ttl_s * 1000)


def check_body(request: RestRequest) -> None:
    """Raise an error unless the body of a PUT is the whole value."""
    if "content-range" in request.headers:  # RFC 9110, 14.5
        raise InvalidArgument("Content-Range: a value cannot be written in parts")
    if request.headers.get("content-encoding", "").lower() not in ("", "identity"):
        text = "Content-Encoding: the body is stored as it is; omit the header to store it encoded"
        raise StatusError(415, InvalidArgument(text))
    if len(request.body) > limits.value_bytes_max:
        raise StatusError(413, too_long("value", len(request.body)))
