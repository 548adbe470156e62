"""The standard gRPC services: health and reflection."""

from collections.abc import Iterable

from regatta.server.api.health import HealthService
from regatta.server.api.service import Service


def with_standard_services(
    services: Iterable[Service], *, reflection: bool
) -> tuple[list[Service], HealthService]:
    """Return *services* plus health and optionally reflection; also return the health service."""
    health = HealthService()
    served: list[Service] = [*services, health]
    if reflection:
        # Imported here, since it slows down startup.
        from regatta.server.api.reflection import reflection_services

        served += reflection_services([service.descriptor for service in served])
    health.add_services(service.descriptor.full_name for service in served)
    return served, health
