"""An in-process node on the standard asyncio loop, to measure how long requests block it."""

import asyncio
from collections.abc import Callable, Iterable
from pathlib import Path
from statistics import median
from typing import NamedTuple

from regatta.server.api._native_rest import NativeRest
from regatta.server.api.kv import KV
from regatta.server.api.maintenance import Maintenance
from regatta.server.api.rest import Rest
from regatta.server.api.router import Router
from regatta.server.api.service import methods_of
from regatta.server.api.standard import with_standard_services
from regatta.server.api.tables import TablesService
from regatta.server.api.timeouts import TimerWheel
from regatta.server.net import Listener, listen
from regatta.tables.engine import Engine
from tests.faults.loop_latency import largest
from tests.faults.loop_latency.client import Client
from tests.faults.loop_latency.largest import Kind
from tests.faults.loop_latency.meter import metered
from tests.unit.cluster.replica import nodes


class Held(NamedTuple):
    """Blocking times of one kind of request, in seconds: median and maximum over all runs."""

    kind: Kind
    response: int
    loop_s: float
    loop_most_s: float
    writer_most_s: float  # of the data thread; the mean if a request took several batches
    what: str


async def serve(engine: Engine) -> tuple[Listener, Router]:
    """Open a plaintext API port."""
    services, _ = with_standard_services(
        [KV(engine), TablesService(engine), Maintenance(engine)], reflection=True
    )
    methods, wheel = methods_of(services), TimerWheel()
    router = Router(methods, wheel, Rest(methods, wheel))
    handler = NativeRest(engine.handler(), router.rest.native_counts[0])
    return await listen("127.0.0.1", 0, None, handler, router.connection), router


async def measure(
    directory: Path, kinds: Iterable[Kind], times: int, report: Callable[[Held], None]
) -> None:
    """Send each of *kinds* *times* times, and pass the measurements to *report*."""
    async with nodes.engine_in(directory) as engine:
        listener, router = await serve(engine)
        client = Client(listener.addresses[0][1])
        for first in range(0, largest.PAIRS, largest.COUNT):
            message = largest.puts(first).SerializeToString()
            assert await asyncio.to_thread(client.grpc, f"{largest.KV}Txn", message) == 0
        for kind in kinds:
            report(await held_by(engine, client, kind, times))
        router.end_endless_calls()
        await listener.stop(1)
        await router.close()


async def held_by(engine: Engine, client: Client, kind: Kind, times: int) -> Held:
    """Measure one kind of request."""
    taken, writer_s, response, what = [], [0.0], 0, ""
    turns = engine.status.writers["data"].batch_time
    for _ in range(times):
        count, total_s = turns.cumulated()[-1], turns.total_s
        with metered() as meter:
            response = await asyncio.to_thread(kind.ask, client)
        taken.append(meter.longest_s)
        what = meter.what if meter.longest_s == max(taken) else what
        if turns.cumulated()[-1] > count:
            writer_s.append((turns.total_s - total_s) / (turns.cumulated()[-1] - count))
    return Held(kind, response, median(taken), max(taken), max(writer_s), what)
