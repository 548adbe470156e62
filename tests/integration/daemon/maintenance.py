"""A client for the Maintenance service."""

from typing import Any

from regatta.pb.regatta_pb2 import HashRequest, HashResponse, ResetRequest, ResetResponse
from testing.daemon import unary
from testing.waiting import TIMEOUT_S


class Maintenance:
    """The RPCs of regatta.v1.Maintenance on a channel."""

    def __init__(self, channel: Any) -> None:
        service = "regatta.v1.Maintenance"
        self._hash = unary(channel, service, "Hash", HashResponse)
        self._reset = unary(channel, service, "Reset", ResetResponse)

    def hash(self) -> int:
        """Return the hash of all tables."""
        value: int = self._hash(HashRequest(), timeout=TIMEOUT_S).hash
        return value

    def header(self) -> Any:
        """Return the header of a Hash response."""
        return self._hash(HashRequest(), timeout=TIMEOUT_S).header

    def reset(self, **options: Any) -> ResetResponse:
        """Empty all tables."""
        response: ResetResponse = self._reset(ResetRequest(**options), timeout=TIMEOUT_S)
        return response
