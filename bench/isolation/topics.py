"""Measures a Kafka catch-up: how it delays reads, and how long it takes on cold data."""

import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from bench.isolation import busy
from bench.isolation.nodes import Node, Site, scattered, seconds_of, wait_for
from bench.isolation.options import Options
from bench.kafka import decoded, topics
from testing.broker import Broker, missing_programs
from testing.schema_registry import StandInRegistry

RECORDS, OVERWRITES, PARTITIONS = 600_000, 100_000, 4
COLD_VALUE = bytes(1000)


@contextmanager
def running_broker(policy: str) -> Iterator[Broker]:
    """Run a broker with a scheduling policy."""
    with (
        tempfile.TemporaryDirectory(prefix="regatta-broker-") as name,
        Broker(Path(name)) as broker,
    ):
        command = ["chrt", "-a", f"--{policy}", "-p", "0", str(broker.process.pid)]
        subprocess.run(command, check=False)
        yield broker


def consume(node: Node, broker: Broker, topic: str, *flags: str) -> None:
    """Make a node consume a topic from its next start, in a new group."""
    node.flags = (*node.flags, f"--kafka.brokers={broker.address}", f"--kafka.topics={topic}")
    node.flags += (f"--kafka.group-id=bench-{time.time_ns()}", *flags)


def start_reading(node: Node, topic: str) -> None:
    """Start a node, and wait until it is assigned the partitions of a topic."""
    line = f"topic {topic}: reading partitions"
    count = node.stderr.count(line)
    node.start()
    node.metrics()  # the first scrape imports modules
    while node.stderr.count(line) == count and node.is_running():
        time.sleep(0.01)


def catch_up(node: Node, topic: str, last: int, count: int, value: bytes | None = None) -> None:
    """Wait for the *last* record, and then for all *count*: reading the metrics costs time."""
    node.wait_for_key(topic, topics.key_of(last), value)
    wait_for(lambda: node.metric("regatta_kafka_position") >= count)


def fill(broker: Broker, topic: str, case: decoded.Case, count: int) -> None:
    """Create a topic with records like that of *case*."""

    def with_key(data: bytes) -> Callable[[int], bytes]:
        return lambda number: data.replace(decoded.FIRST, topics.key_of(number))

    topics.create(broker.address, topic, PARTITIONS)
    topics.fill(broker.address, topic, range(count), with_key(case.key), with_key(case.value))


def kafka(given: Options) -> None:
    """Print the latency of a cached key during a catch-up, and its duration without reads."""
    print(f"kafka: a cached key. Goal: {busy.GOAL_MS:g} ms, or {busy.GOAL_RATIO:g} times the idle")
    if missing := missing_programs():
        print(f"skipped: a broker needs {missing}")
        return
    print(f"\n{busy.HEAD}")
    count, found = given.scaled(RECORDS), {}
    with running_broker(given.client_policy) as broker, StandInRegistry() as registry:
        for topic in filter(given.selects, decoded.CASES):
            with Site(given) as site:
                fill(broker, topic, case := decoded.case_of(topic, registry, site.directory), count)
                flags = [f"--kafka.topic-setting={topic}.{setting}" for setting in case.settings]
                flags += [f"--kafka.registry-url={registry.url}"]

                def started(checkout: Path | None, topic: str = topic, flags: list = flags) -> Node:
                    node = site.node(checkout=checkout)
                    node.store_probed()
                    node.stop()
                    consume(node, broker, topic, *flags)
                    start_reading(node, topic)
                    return node

                idle, node = busy.idle_node(site), started(None)
                job = partial(catch_up, node, topic, count - 1, count)
                busy.report_probed(f"catch-up, {topic}", job, node, idle)
                node.count(topic, count)
                node.kill_9()
                versions = {"this version": None, "before": given.before} if given.before else {}
                for version in [*versions] * given.rounds:
                    node = started(versions[version])
                    took_s = seconds_of(partial(catch_up, node, topic, count - 1, count))
                    found.setdefault(f"catch-up, {topic}", {}).setdefault(version, []).append(
                        took_s
                    )
                    node.kill_9()
    if found:
        print("\nwithout reads:\n")
        busy.report_durations(found)


def cold_kafka(given: Options) -> None:
    """Print the rate at which records overwrite keys that are not cached."""
    count, changed = given.scaled(RECORDS), given.scaled(OVERWRITES)
    print(
        f"cold-kafka: {changed:,} records overwrite random keys among {count:,}, of 1,000 bytes\n"
    )
    if missing := missing_programs():
        print(f"skipped: a broker needs {missing}")
        return
    print("| version | records/s |\n|---|--:|")
    with running_broker(given.client_policy) as broker, Site(given) as site:
        topics.create(broker.address, "cold", 1)
        topics.fill(broker.address, "cold", range(count), value=lambda _: COLD_VALUE)
        nodes = site.versions(lambda checkout: site.node(checkout=checkout))
        for node in nodes.values():
            node.stop()
            consume(node, broker, "cold")
            node.start()
            catch_up(node, "cold", count - 1, count)
            node.stop()
        numbers, value = scattered(count, end=changed), b"x" * len(COLD_VALUE)
        topics.fill(broker.address, "cold", numbers, value=lambda _: value)
        for version, node in nodes.items():
            node.evict()
            start_reading(node, "cold")
            took_s = seconds_of(
                partial(catch_up, node, "cold", numbers[-1], count + changed, value)
            )
            print(f"| {version} | {changed / took_s:,.0f} |")
            node.stop()
