"""One client shared by many threads or tasks."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from regatta.base import limits
from regatta_client import AsyncClient, DeadlineExceeded, ResourceExhausted, Table
from testing.daemon import Daemon
from tests.integration.python_client.shared_node import options, stopped

pytestmark = pytest.mark.long


def test_each_thread_gets_its_own_responses(table: Table) -> None:
    def use(name: int) -> None:
        for number in range(30):
            table[f"thread {name}"] = value = b"%d %d" % (name, number)
            assert table[f"thread {name}"] == value

    with ThreadPoolExecutor(12) as threads:
        list(threads.map(use, range(12)))


def test_tasks_beyond_stream_limit_get_their_own_responses(node: Daemon) -> None:
    pairs = {b"%d" % number: b"%d!" % number for number in range(limits.streams_max + 500)}
    pairs |= {bytes([size]): bytes([size]) * limits.value_bytes_max for size in range(1, 4)}

    async def use() -> list:
        async with AsyncClient(**options(node)) as db:
            table = db.table("tasks")
            await asyncio.gather(*map(table.put, pairs, pairs.values()))
            return await asyncio.gather(*map(table.__getitem__, pairs))

    assert asyncio.run(use()) == list(pairs.values())


def test_oversized_request_does_not_affect_later_calls(table: Table) -> None:
    with pytest.raises(ResourceExhausted, match="larger than max"):
        table.put("key", bytes(3 * limits.request_bytes_max))
    assert table["a"] == b"value of a"


def test_each_task_has_its_own_timeout(node: Daemon) -> None:
    async def use() -> None:
        async with AsyncClient(**options(node)) as db:
            await db.status()
            with stopped(node):
                patient = asyncio.create_task(db.status())
                for timeout_s in 0.3, 0.0, 0.05:
                    with pytest.raises(DeadlineExceeded):
                        await db.hash(timeout_s=timeout_s)
                assert not patient.done()
            await patient

    asyncio.run(use())
