"""The standard gRPC health service."""

import asyncio
from collections.abc import AsyncGenerator, Iterable, Mapping
from typing import ClassVar

from grpc_health.v1 import health_pb2 as pb  # type: ignore[import-untyped]

from regatta.base import limits
from regatta.base.errors import NotFound
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy

Status = pb.HealthCheckResponse.ServingStatus


class HealthService:
    """Reports the serving status of the node, under the name "", and of each of its services."""

    descriptor = pb.DESCRIPTOR.services_by_name["Health"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Check": Policy(limits.read_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "List": Policy(limits.read_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "Watch": Policy(None, request_bytes_max=limits.short_request_bytes_max, is_open_ended=True),
    }

    def __init__(self) -> None:
        self._names = {""}
        self._serving = False
        self._changed = asyncio.Event()

    def add_services(self, names: Iterable[str]) -> None:
        """Add services by their full names. Must be called before the first request."""
        self._names.update(names)

    def set_serving(self, serving: bool) -> None:
        """Set the serving status of all services, and notify watchers."""
        if serving != self._serving:
            self._serving = serving
            self._changed.set()
            # Current watchers hold the old event; new ones wait for the next change.
            self._changed = asyncio.Event()

    async def check(
        self, request: pb.HealthCheckRequest, context: Context
    ) -> pb.HealthCheckResponse:
        """Return the status of one service. Raises NotFound if it does not exist."""
        if request.service not in self._names:
            raise NotFound("unknown service")
        return pb.HealthCheckResponse(status=self._status(request.service))

    async def list(self, request: pb.HealthListRequest, context: Context) -> pb.HealthListResponse:
        """Return the status of all services."""
        return pb.HealthListResponse(
            statuses={
                name: pb.HealthCheckResponse(status=self._status(name)) for name in self._names
            }
        )

    async def watch(
        self, request: pb.HealthCheckRequest, context: Context
    ) -> AsyncGenerator[pb.HealthCheckResponse, None]:
        """Return the status of one service now and after each change, until the client cancels."""
        last_status = None
        while True:
            changed, status = self._changed, self._status(request.service)
            if status != last_status:
                yield pb.HealthCheckResponse(status=status)
                last_status = status
            else:
                await changed.wait()

    def _status(self, name: str) -> "pb.HealthCheckResponse.ServingStatus":
        if name not in self._names:
            return Status.SERVICE_UNKNOWN
        return Status.SERVING if self._serving else Status.NOT_SERVING
