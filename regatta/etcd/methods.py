"""The methods of the etcd port: their handlers, and the checks that precede each call."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from google.protobuf.descriptor import ServiceDescriptor

from regatta.base import limits
from regatta.base.errors import InvalidArgument, RegattaError, Unavailable
from regatta.etcd import errors
from regatta.etcd.callers import Authenticator, Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.kv import decode_txn
from regatta.etcd.request_limits import RequestLimits
from regatta.etcd.routes import ENDLESS, OPEN_ENDED
from regatta.etcd.stream_limit import Cancellations, StreamLimit
from regatta.server.api.call_context import Context
from regatta.server.api.responses import explain
from regatta.server.api.service import Method, Policy, method_of

# Any client may call these; each watch is checked when it is created.
OPEN = "Authenticate", "AuthStatus", "Watch"


def etcd_methods(
    services: Iterable[tuple[ServiceDescriptor, object]], allowed: RequestLimits
) -> dict[str, Method]:
    """Return the methods of services by their paths; each comes with the object of its handlers.

    A handler takes a Caller in place of the context, and a Duplex in place of a request stream.
    """
    methods = {}
    for service, handlers in services:
        for description in service.methods:
            path = f"/{service.full_name}/{description.name}"
            policy = Policy(
                None if path in ENDLESS else limits.call_s_max,
                request_bytes_max=allowed.message_bytes,
                is_open_ended=path in OPEN_ENDED,
            )
            if description.name == "Txn":
                policy = replace(policy, decode=partial(decode_txn, allowed))
            method = method_of(handlers, description, policy)
            methods[method.path] = method
    return methods


class Gate:
    """Admits the calls of the etcd port, and translates their errors."""

    def __init__(self, space: KeySpace, authenticator: Authenticator) -> None:
        self._space, self._authenticator = space, authenticator
        self.request_limits, self._streams = space.request_limits, StreamLimit()
        self.cancellations = Cancellations()

    def caller_of(self, method: Method, context: Context, exchange: Any) -> Caller:
        """Return the client of a call. Raises an error if it is not admitted."""
        if needs_leader(context) and not self._space.has_leader:
            raise Unavailable(errors.NO_LEADER)
        if method.path.rpartition("/")[2] not in OPEN:
            self._authenticator.admit(context)
        if method.policy.is_open_ended:
            exchange.set_open_ended()
        return Caller(
            *(context, self._space.name, context.author()),
            lambda size: exchange.reserve(size, 0),
            lambda: exchange.is_given_up,
            lambda: exchange.set_open_ended(ends_at_once=True),
        )

    @contextmanager
    def counted(self, method: Method) -> Iterator[None]:
        """Count a call during the block if it is long-lived. Raises ResourceExhausted."""
        if method.policy.timeout_s is not None:
            yield
            return
        self._streams.add()
        try:
            yield
        finally:
            self._streams.remove()

    def check_again(self, method: Method, context: Context) -> None:
        """Update the permissions of a stream's client. Raises an error if it has none left."""
        if method.path.rpartition("/")[2] not in OPEN:
            self._authenticator.admit(context)

    def explain(self, error: Exception, method: Method, context: Context) -> RegattaError:
        """Return the error of a call, with etcd's code and text."""
        if isinstance(error, RegattaError):
            self._authenticator.note(error, method.path[1:], context)
        return errors.translated(explain(error, method.path))


def needs_leader(context: Context) -> bool:
    """Return whether a call must fail while the node knows no leader."""
    return "true" in (context.metadata("hasleader"), context.metadata("grpc-metadata-hasleader"))


def check_size(method: Method, message: bytes) -> None:
    """Raise InvalidArgument for a request that is too large to be decoded."""
    if len(message) > method.policy.request_bytes_max:
        raise InvalidArgument(errors.REQUEST_TOO_LARGE)
