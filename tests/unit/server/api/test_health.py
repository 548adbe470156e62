import asyncio

import pytest
from grpc_health.v1 import health_pb2 as pb

from regatta.base.errors import NotFound
from regatta.server.api.health import HealthService, Status
from regatta.server.api.standard import with_standard_services
from tests.unit.server.api.services import Store, Upkeep

pytestmark = pytest.mark.usefixtures("frozen_time")

NAMES = ["", "grpc.health.v1.Health", "regatta.v1.KV", "regatta.v1.Maintenance"]


@pytest.fixture
def health() -> HealthService:
    return with_standard_services([Store(), Upkeep()], reflection=False)[1]


def asking(service: str) -> pb.HealthCheckRequest:
    return pb.HealthCheckRequest(service=service)


@pytest.mark.parametrize("name", NAMES)
async def test_check_reports_serving_status_of_each_service(health, name):
    assert (await health.check(asking(name), None)).status == Status.NOT_SERVING
    health.set_serving(True)
    assert (await health.check(asking(name), None)).status == Status.SERVING
    health.set_serving(False)
    assert (await health.check(asking(name), None)).status == Status.NOT_SERVING


async def test_check_of_unknown_service_is_not_found(health):
    with pytest.raises(NotFound):
        await health.check(asking("regatta.v1.Other"), None)


async def test_list_reports_all_services(health):
    health.set_serving(True)
    response = await health.list(pb.HealthListRequest(), None)
    assert {name: item.status for name, item in response.statuses.items()} == dict.fromkeys(
        NAMES, Status.SERVING
    )


async def test_reflection_service_has_health_status():
    _, health = with_standard_services([Store()], reflection=True)
    await health.check(asking("grpc.reflection.v1.ServerReflection"), None)


async def test_watch_sends_current_status_and_each_change(health):
    watch = health.watch(asking(""), None)
    assert (await anext(watch)).status == Status.NOT_SERVING
    following = asyncio.create_task(anext(watch))
    await asyncio.sleep(0.01)
    assert not following.done()
    health.set_serving(False)  # no change
    await asyncio.sleep(0.01)
    assert not following.done()
    health.set_serving(True)
    assert (await following).status == Status.SERVING


async def test_slow_watcher_receives_latest_status(health):
    watch = health.watch(asking(""), None)
    assert (await anext(watch)).status == Status.NOT_SERVING
    for serving in (True, False, True):
        health.set_serving(serving)
    assert (await anext(watch)).status == Status.SERVING


async def test_watch_of_unknown_service_reports_it_and_stays_open(health):
    watch = health.watch(asking("regatta.v1.Other"), None)
    assert (await anext(watch)).status == Status.SERVICE_UNKNOWN
    following = asyncio.create_task(anext(watch))
    health.set_serving(True)
    await asyncio.sleep(0.01)
    assert not following.done()
    following.cancel()
