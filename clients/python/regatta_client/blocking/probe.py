# Generated from aio/probe.py by `make python-client`. Do not edit.
"""Detects whether a node supports the request fields of version 0.7, before they are sent."""

from typing import Protocol

from regatta_client import clock
from regatta_client.errors import (
    Cancelled,
    DeadlineExceeded,
    InvalidArgument,
    NoConnection,
    PermissionDenied,
    RegattaError,
    Unimplemented,
)
from regatta_client.features import Feature
from regatta_client.settings import Metadata
from regatta_client.tries import Node, Tries

HEALTH, TOUCH = "/grpc.health.v1.Health/Check", "/regatta.v1.KV/Touch"
WATCH_HEALTH = b"\n\x10regatta.v1.Watch"  # a HealthCheckRequest for a service added in 0.7


class Send(Protocol):
    """Makes one unary call to one node."""

    def __call__(
        self, node: Node, path: str, request: bytes, until_s: float, needs: Metadata
    ) -> bytes:
        """Return the encoded response. Raises RegattaError."""
        ...


def require(feature: Feature, tries: Tries, send: Send) -> None:
    """Raise Unimplemented unless the current node of *tries* supports *feature*."""
    if not feature.is_probed:
        return
    node, now_s = tries.node, clock.monotonic()
    is_supported = node.is_current
    if now_s - node.probed_s >= (feature.supported_s if is_supported else feature.missing_s):
        try:  # a proxy may pass the probe to a node that hangs, and the next one to another node
            is_supported = is_current(node, now_s + (tries.until_s - now_s) / 3, send)
        except DeadlineExceeded:
            is_supported = is_current(node, tries.until_s, send)
        node.is_current, node.probed_s = is_supported, now_s
    if not is_supported:
        raise feature.missing_at(node.address.url)


def is_current(node: Node, until_s: float, send: Send) -> bool:
    """Return whether a node has version 0.7 or later. Raises RegattaError.

    The health check comes first, since it needs no permission and is not counted as an error. A
    proxy may not forward it, so a negative result is confirmed with an empty, harmless Touch.
    """
    try:
        send(node, HEALTH, WATCH_HEALTH, until_s, ())
        return True
    except (NoConnection, DeadlineExceeded, Cancelled):
        raise
    except RegattaError:
        pass
    try:
        send(node, TOUCH, b"", until_s, ())
    except Unimplemented:
        return False
    except (InvalidArgument, PermissionDenied):
        pass  # the node has the method
    return True
