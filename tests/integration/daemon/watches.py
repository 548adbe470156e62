"""A test helper that reads a watch response by response."""

from types import TracebackType
from typing import Any, Self

import grpc

from regatta.pb.regatta_pb2 import WatchRequest, WatchResponse

Reported = tuple[int, bytes, bytes | None]  # revision, key, and value or None for a delete


class Watch:
    """One regatta.v1.Watch stream."""

    def __init__(self, channel: grpc.Channel, table: bytes, **fields: Any) -> None:
        """*fields* are the request's fields, plus optional *metadata* and *timeout* of the RPC.

        Nodes serve RPCs with and without a timeout on different code paths.
        """
        options = {name: fields.pop(name, None) for name in ("metadata", "timeout")}
        call = channel.unary_stream(
            "/regatta.v1.Watch/Watch",
            request_serializer=WatchRequest.SerializeToString,
            response_deserializer=WatchResponse.FromString,
        )
        request = WatchRequest(table=table, **fields)
        self.call = call(request, **options)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.call.cancel()

    def next(self) -> WatchResponse:
        """Return the next response."""
        response: WatchResponse = next(self.call)
        return response

    def first_error(self) -> tuple[str, str]:
        """Read the first response; if it is an error, return the code and message."""
        try:
            self.next()
        except grpc.RpcError:
            return self.call.code().name, self.call.details()
        return "", ""

    def until(self, revision: int) -> list[WatchResponse]:
        """Return the next responses, up to the one that completes *revision*."""
        responses = [self.next()]
        while responses[-1].revision < revision or responses[-1].more:
            responses.append(self.next())
        return responses

    def changes(self, revision: int) -> list[Reported]:
        """Return the next changes, up to *revision*."""
        return [
            reported(change) for response in self.until(revision) for change in response.changes
        ]

    def end(self) -> tuple[str, str]:
        """Read until the stream fails, and return the error's code and message."""
        try:
            while True:
                self.next()
        except grpc.RpcError:
            return self.call.code().name, self.call.details()


def reported(change: Any) -> Reported:
    """Return the revision, key and value of a change, omitting create_revision."""
    if change.HasField("put"):
        return change.put.mod_revision, change.put.key, change.put.value
    return change.revision, change.deleted, None
