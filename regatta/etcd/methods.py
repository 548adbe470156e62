"""The methods of the etcd port: their handlers, and the checks that precede each call."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from google.protobuf.descriptor import ServiceDescriptor

from regatta.base import limits
from regatta.base.errors import InvalidArgument, RegattaError, Unavailable
from regatta.etcd import errors
from regatta.etcd.callers import Authenticator, Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.kv import decode_txn
from regatta.server.api.call_context import Context
from regatta.server.api.responses import explain
from regatta.server.api.service import Method, Policy, method_of

# These wait for as long as the client wants.
ENDLESS = "Watch", "LeaseKeepAlive", "Lock", "Campaign", "Observe"
# Any client may call these; each watch is checked when it is created.
OPEN = "Authenticate", "Watch"
request_bytes_max = 2 * limits.MIB  # as in etcd


def etcd_methods(services: Iterable[tuple[ServiceDescriptor, object]]) -> dict[str, Method]:
    """Return the methods of services by their paths; each comes with the object of its handlers.

    A handler takes a Caller in place of the context, and a Duplex in place of a request stream.
    """
    methods = {}
    for service, handlers in services:
        for description in service.methods:
            policy = Policy(None if description.name in ENDLESS else limits.call_s_max)
            if description.name == "Txn":
                policy = replace(policy, decode=decode_txn)
            method = method_of(handlers, description, policy)
            methods[method.path] = method
    return methods


class Gate:
    """Admits the calls of the etcd port, and translates their errors."""

    def __init__(self, space: KeySpace, authenticator: Authenticator) -> None:
        self._space, self._authenticator = space, authenticator

    def caller_of(self, method: Method, context: Context, exchange: Any) -> Caller:
        """Return the client of a call. Raises an error if it is not admitted."""
        if needs_leader(context) and not self._space.has_leader:
            raise Unavailable(errors.NO_LEADER)
        if method.path.rpartition("/")[2] not in OPEN:
            self._authenticator.admit(context)
        return Caller(
            *(context, self._space.name, context.author()),
            lambda size: exchange.reserve(size, 0),
            lambda: exchange.is_given_up,
        )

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


def check_size(message: bytes) -> None:
    """Raise InvalidArgument for a request that is too large to be decoded."""
    if len(message) > request_bytes_max:
        raise InvalidArgument(errors.REQUEST_TOO_LARGE)
