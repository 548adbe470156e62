"""Run a mixed workload against three nodes, and check for wrong responses and resource leaks.

    python -m tests.faults.soak.cluster 1200

Clients of every kind use two of the nodes, and all responses must be correct. The third node is
stopped, killed and reset in turn. Meanwhile tables are created and deleted, leaders change, and all
nodes feed a table from one Kafka topic. The exit code is 1 for a wrong response, if the replicas
differ at the end, if the resource usage of the two nodes grows, or if the third node's files grow.
"""

import argparse
import asyncio
import os
import random
import sys
import tempfile
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from pathlib import Path

import grpc

from regatta.pb.regatta_pb2 import (
    CreateTableRequest,
    CreateTableResponse,
    DeleteTableRequest,
    DeleteTableResponse,
    PutRequest,
    RangeRequest,
    TransferRequest,
    TransferResponse,
)
from testing.daemon import KV, Daemon, unary
from testing.faults import Driver, killed, reset, restarted
from testing.nodes import make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.soak.model_clients import check
from tests.faults.soak.resource_usage import (
    ALLOCATOR,
    ResourceUsage,
    faults,
    in_order,
    small_budgets,
)
from tests.faults.soak.workload import Workload
from tests.integration.kafka.mock_cluster import MockCluster, partition_count

ROUND_S = 10.0
ROUNDS_TO_RESET = 5
FAULTS = restarted, killed, reset  # of the third node, one per round
KEEPERS_A_NODE = 100
SLACK_MIB = 6  # a member's memory varies by a few MiB between samples
TOPIC, TOPIC_KEYS = "fed", 500
FILE_GROWTH_MAX_MIB = 32  # a late checkpoint can keep this much from being reused


class Topic:
    """A topic on an in-process broker, and the expected contents of its table."""

    def __init__(self) -> None:
        self.broker = MockCluster()
        self.pairs: dict[bytes, bytes] = {}
        self._written = 0
        self.write()

    @property
    def flags(self) -> tuple[str, ...]:
        """The flags that make a node consume the topic."""
        return (
            f"--kafka.brokers={self.broker.address}",
            f"--kafka.topics={TOPIC}",
            "--kafka.group-id=soak",
        )

    def write(self) -> None:
        """Write some records to each partition. Partitions have disjoint keys."""
        for partition in range(partition_count):
            found = {
                b"%d/%d" % (partition, random.randrange(TOPIC_KEYS)): b"%d" % (self._written + n)
                for n in range(50)
            }
            self._written += len(found)
            self.broker.produce(TOPIC, [*found.items()], partition)
            self.pairs |= found


class ClusterSoak:
    """The nodes, their clients, and the faults to inject."""

    def __init__(self, nodes: list[Daemon], topic: Topic, seconds: float, seed: int) -> None:
        self._nodes, self._topic, self._seconds = nodes, topic, seconds
        *visited, self._troubled = nodes
        self._visits = [
            Workload(node, seed + number, number * KEEPERS_A_NODE)
            for number, node in enumerate(visited)
        ]
        self._curves = [
            ResourceUsage(node, f"node {n}: ", SLACK_MIB) for n, node in enumerate(visited, 1)
        ]
        self._file_mib: list[int] = []  # of the third node, after each round
        self._chance = random.Random(seed)
        self._driver = Driver(dict(enumerate(nodes, 1)), seed, targets=[len(nodes)])
        self._rounds = 0

    async def run(self) -> bool:
        """Run rounds until the time is up; return whether resource usage stayed flat."""
        first, *others = self._visits
        await first.begin()
        for visits in others:
            await visits.arrive()
        self._curves[0].show_titles()
        end_s = time.monotonic() + self._seconds
        while time.monotonic() < end_s:
            await self._round()
        for visits in self._visits:
            print(", ".join(f"{count:,} {name}" for name, count in visits.done.items()))
            await visits.end()
        await asyncio.to_thread(self._compare)
        return self._is_flat()

    async def _round(self) -> None:
        deadline_s = time.monotonic() + ROUND_S
        async with asyncio.TaskGroup() as group:
            for curve, visits in zip(self._curves, self._visits, strict=True):
                group.create_task(curve.watch(visits.round(ROUND_S)))
            group.create_task(asyncio.to_thread(self._inject_fault))
            for work in (self._make_and_delete, self._transfer, self._feed):
                group.create_task(self._repeat(work, deadline_s))
        for curve, visits in zip(self._curves, self._visits, strict=True):
            await visits.verify()
            await curve.add()
        sizes = [(path / "data.mdb").stat().st_size >> 20 for path in in_order(self._troubled)]
        self._file_mib.append(sum(sizes))
        self._rounds += 1
        if self._rounds % ROUNDS_TO_RESET == 0:
            await self._visits[0].reset()
            for visits in self._visits[1:]:
                visits.forget()

    async def _repeat(
        self, work: Callable[[], Coroutine[None, None, None]], deadline_s: float
    ) -> None:
        while time.monotonic() < deadline_s:
            await work()
            await asyncio.sleep(0.3)

    def _inject_fault(self) -> None:
        self._driver.inject(FAULTS[self._rounds % len(FAULTS)])
        check(self._driver.failed_requests, [], "failed stops and resets")

    # Background work that affects all nodes.

    async def _make_and_delete(self) -> None:
        first, second = (visits.channel for visits in self._visits)
        create = unary(first, "regatta.v1.Tables", "Create", CreateTableResponse)
        delete = unary(second, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        name = f"passing-{self._chance.randrange(10)}"
        table, key = name.encode(), b"key"
        await create(CreateTableRequest(name=name), timeout=TIMEOUT_S)
        put = PutRequest(table=table, key=key, value=bytes(1000))
        await KV(first).put(put, timeout=TIMEOUT_S)
        read = RangeRequest(table=table, key=key, linearizable=True)
        check((await KV(second).range(read, timeout=TIMEOUT_S)).count, 1, "keys of a new table")
        await delete(DeleteTableRequest(name=name), timeout=TIMEOUT_S)

    async def _transfer(self) -> None:
        channel = self._chance.choice(self._visits).channel
        transfer = unary(channel, "regatta.v1.Members", "Transfer", TransferResponse)
        with suppress(grpc.aio.AioRpcError):  # a node that is down cannot lead
            await transfer(TransferRequest(id=self._chance.randint(1, 3)), timeout=TIMEOUT_S)

    async def _feed(self) -> None:
        await asyncio.to_thread(self._topic.write)

    # Final checks.

    def _compare(self) -> None:
        """Fail unless all replicas converge, and the topic's table has the expected contents."""
        for node in self._nodes:
            wait_until(lambda node=node: fed(node) == self._topic.pairs, "the topic's table")
        self._driver.wait_for_equal_hashes()

    def _is_flat(self) -> bool:
        verdicts = [curve.verdict() for curve in self._curves]
        half = self._file_mib[len(self._file_mib) // 2 :]
        print(f"node 3: files of {half} MiB")
        return all(verdicts) and half[-1] - half[0] < FILE_GROWTH_MAX_MIB


def fed(node: Daemon) -> dict[bytes, bytes]:
    """Return the contents of the topic's table on a node."""
    everything = RangeRequest(table=TOPIC.encode(), key=b"\0", range_end=b"\0")
    with node.channel() as channel:
        pages = KV(channel).iterate_range(everything, timeout=TIMEOUT_S)
        return {pair.key: pair.value for page in pages for pair in page.kvs}


async def soak(nodes: list[Daemon], topic: Topic, seconds: float, seed: int) -> bool:
    """Run for *seconds* and return whether resource usage stayed flat. Raises WrongResponse."""
    return await ClusterSoak(nodes, topic, seconds, seed).run()


def main() -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("seconds", type=float, nargs="?", default=120)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    os.environ.update(ALLOCATOR)
    topic = Topic()
    with tempfile.TemporaryDirectory(prefix="regatta-soak-") as name:
        flags = ("--api.reflection-api", *small_budgets, *topic.flags)
        nodes = make_nodes(Path(name), 3, *flags, short_elections=False)
        try:
            with running(nodes):
                is_flat = asyncio.run(soak(nodes, topic, arguments.seconds, arguments.seed))
                exit_codes = [node.stop() for node in nodes]
        finally:
            found = [line for node in nodes for line in faults(node.stderr)]
            print(*found[:20], sep="\n", flush=True)
    print(f"stopped with exit codes {exit_codes}, {len(found)} errors in their logs")
    return 0 if is_flat and not any(exit_codes) and not found else 1


if __name__ == "__main__":
    sys.exit(main())
