"""The interface of a service: a protobuf descriptor, handlers, and a policy for each method.

A service is any object with `descriptor` and `policies` and one method for each method of the
descriptor, named in snake case. By the kind of method, handlers are:

    unary           async def put(self, request, context) -> Message | bytes
    server stream   def iterate_range(self, request, context) -> AsyncGenerator[Message | bytes]
    client stream   async def restore(self, requests, context) -> Message | bytes
    bidirectional   def reflect(self, requests, context) -> AsyncGenerator[Message | bytes]

*requests* is an asynchronous iterator. Bytes are an encoded response. Handlers raise a RegattaError
for each error that the client should see.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from google.protobuf.descriptor import MethodDescriptor, ServiceDescriptor
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.base.measure import CallCounts
from regatta.server.api import broken_field
from regatta.tables.engine import check_fields


def small(request: Any) -> int:
    """Return 0: the response is too small to be counted."""
    return 0


@dataclass(frozen=True, slots=True)
class Policy:
    """The timeouts and limits of a method."""

    # Used if the client sets no timeout; for a server stream, the time until its first response.
    # None means no limit; such calls are cancelled first at shutdown.
    timeout_s: float | None
    # The largest size of a response, given its request. If it is 0 the response is built
    # immediately; otherwise the call first waits for that much memory.
    response_bytes_max: Callable[[Any], int] = small
    # For one request message.
    request_bytes_max: int = limits.request_bytes_max
    # A custom request decoder to use instead of protobuf. Raises ValueError for invalid input.
    decode: Callable[[bytes], Any] | None = None
    # Server streams only: the time for the client to read a response. After that the call ends with
    # RESOURCE_EXHAUSTED.
    idle_s_max: float | None = None
    # The call waits for others for as long as its client wants, so a half-close ends it.
    is_open_ended: bool = False


class Service(Protocol):
    """The attributes that every service has in addition to its handlers."""

    @property
    def descriptor(self) -> ServiceDescriptor:
        """The protobuf descriptor of the service and its methods."""

    @property
    def policies(self) -> Mapping[str, Policy]:
        """The policy of each method, by its name in the descriptor."""


@dataclass(frozen=True, slots=True)
class Method:
    """A method of a service with its handler."""

    path: str  # /package.Service/Method
    request_class: type[Message]
    response_class: type[Message]
    streams_requests: bool
    streams_responses: bool
    handler: Callable[..., Any]
    policy: Policy
    counts: CallCounts  # gRPC only; REST is counted separately

    def decode(self, data: bytes) -> Any:
        """Decode a request. Raises InvalidArgument, which names the invalid field."""
        bytes_max = self.policy.request_bytes_max
        if len(data) > bytes_max:
            raise self._undecodable(f"the message is larger than {bytes_max} bytes")
        try:
            if self.policy.decode is not None:
                return self.policy.decode(data)
            if len(data) <= limits.slice_bytes_max:
                return self.request_class.FromString(data)
            return self._decode_large(data)
        except (DecodeError, ValueError):
            raise self._undecodable(broken_field.describe(self.request_class, data)) from None

    def _decode_large(self, data: bytes) -> Message:
        check_fields(data)
        found, kept = self.request_class.FromString(data), self.request_class()
        # The copy drops unknown and duplicate fields, which would hold memory during the call.
        found.DiscardUnknownFields()
        kept.CopyFrom(found)
        return kept

    def _undecodable(self, fault: str) -> InvalidArgument:
        return InvalidArgument(f"cannot decode {self.request_class.DESCRIPTOR.full_name}: {fault}")


def methods_of(services: Iterable[Service]) -> dict[str, Method]:
    """Return all methods by path. Raises TypeError if a service lacks a handler or a policy."""
    return {
        method.path: method
        for service in services
        for method in (
            method_of(service, description, service.policies.get(description.name))
            for description in service.descriptor.methods
        )
    }


def method_of(service: object, description: MethodDescriptor, policy: Policy | None) -> Method:
    """Return a method with its handler in *service*. Raises TypeError without that or a policy."""
    handler = getattr(service, _snake_case(description.name), None)
    if handler is None or policy is None:
        missing = "handler" if handler is None else "policy"
        raise TypeError(f"{type(service).__name__} has no {missing} for {description.full_name}")
    return Method(
        path=f"/{description.containing_service.full_name}/{description.name}",
        request_class=GetMessageClass(description.input_type),
        response_class=GetMessageClass(description.output_type),
        streams_requests=bool(description.client_streaming),
        streams_responses=bool(description.server_streaming),
        handler=handler,
        policy=policy,
        counts=CallCounts(),
    )


def _snake_case(name: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower()
