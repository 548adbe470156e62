"""Measures how other work on a node delays the reads of a cached key, and how long it takes."""

import base64
import json
import os
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

from bench.isolation.nodes import TIMEOUT_S, Node, Site, probing, seconds_of, write_rows
from bench.isolation.options import Options, verdict
from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, free_port
from testing.nodes import hash_of
from testing.program import ProgramError

ROWS, OBJECTS, TABLES = 1_000_000, 10_000, 900
GOAL_MS, GOAL_RATIO, SLOWDOWN_MAX = 2.0, 1.5, 1.15
HEAD = (
    "| job | seconds | p50 ms | p99 ms | p99 of the idle node | goal |\n|---|--:|--:|--:|--:|---|"
)


def key_of(number: int) -> bytes:
    """Return a key of the large table."""
    return b"key-%012d" % number


class Jobs:
    """The work that a node is given. `load` must be the first job."""

    def __init__(self, site: Site, given: Options, checkout: Path | None = None) -> None:
        self._site, self._given, self._etcd = site, given, f"http://127.0.0.1:{free_port()}"
        flags = f"--etcd.address={self._etcd}", "--etcd.table=objects"
        self.node, self._rows = site.node(*flags, checkout=checkout), given.scaled(ROWS)
        self._checkout, self._object_count = checkout, given.scaled(OBJECTS)
        self._files = site.directory / "first.jsonl", site.directory / "second.jsonl"
        for path in (path for path in self._files if not path.exists()):
            write_rows(path, ((key_of(number), random_value(100)) for number in range(self._rows)))
        objects = (
            (b"pods/%06d" % index, random_value(2500)) for index in range(self._object_count)
        )
        self.node.load("objects", objects)
        self.node.store_probed()

    def load(self) -> None:
        """Load the large table."""
        self.node.ask("load", "big", self._files[0])

    def dump(self) -> None:
        """Dump the large table."""
        self.node.ask("dump", "big")

    def backup(self) -> None:
        """Back up all tables."""
        self.node.ask("backup", self._site.new_directory())

    def hash(self) -> None:
        """Hash all tables."""
        hash_of(self.node, TIMEOUT_S)

    def follower_copy(self) -> None:
        """Let a new follower cluster copy all tables."""
        self._site.copy(self.node, "big", key_of(self._rows - 1), self._checkout)

    def replace(self) -> None:
        """Replace all values of the large table."""
        self.node.ask("load", "big", self._files[1], "--replace")

    def generate(self, kind: str) -> None:
        """Run `regatta bench`."""
        self.node.ask("bench", kind, f"--duration={self._given.seconds}s")

    def list_objects(self, **fields: object) -> None:
        """List the objects through the JSON gateway of etcd's API."""
        bounds = {"key": b"pods/", "range_end": b"pods0"}
        body = {name: base64.b64encode(key).decode() for name, key in bounds.items()} | fields
        response = self.node.fetch(f"{self._etcd}/v3/kv/range", json.dumps(body).encode())
        if not response.endswith(b'"count":"%d"}' % self._object_count):
            raise ProgramError(f"unexpected end of a list: {response[-200:]!r}")

    def list_keys(self) -> None:
        """List 20,000 keys over REST."""
        self.node.fetch(f"{self.node.url}/v1/tables/big/keys?limit=20000")

    def create_tables(self) -> None:
        """Create tables by writing to them."""
        with self.node.channel() as channel:
            for number in range(self._given.scaled(TABLES)):
                KV(channel).put(PutRequest(table=b"table-%d" % number, key=b"key"), timeout=60)

    def repeated(self, job: Callable[[], object], pause_s: float = 0.0) -> Callable[[], None]:
        """Return a job that repeats another one for --seconds."""

        def repeat() -> None:
            end_s = time.monotonic() + self._given.seconds
            while time.monotonic() < end_s:
                job()
                time.sleep(pause_s)

        return repeat

    def all(self) -> dict[str, Callable[[], object]]:
        """Return the jobs that are probed, in order."""
        newest = partial(self.list_objects, sort_order="DESCEND", sort_target="MOD", limit=10)
        return {
            "nothing": partial(time.sleep, self._given.seconds),
            "load": self.load,
            "dump": self.repeated(self.dump),
            "backup": self.backup,
            "follower copy": self.follower_copy,
            "replace": self.replace,
            "writes": partial(self.generate, "write"),
            "short scans": partial(self.generate, "scan"),
            "etcd JSON list": self.repeated(self.list_objects),
            "etcd sorted list": self.repeated(newest),
            "REST list": self.repeated(self.list_keys),
            "new tables": self.create_tables,
            "metrics": self.repeated(self.node.metrics, 1.0),
        }

    def timed(self) -> dict[str, Callable[[], object]]:
        """Return the jobs that have a fixed amount of work, in order."""
        repeated = {"etcd JSON list": self.list_objects, "REST list": self.list_keys}
        names = "load", "dump", "backup", "hash", "follower copy", "replace"
        return {name: getattr(self, name.replace(" ", "_")) for name in names} | {
            f"{name}, 5 times": lambda job=job: [job() for _ in range(5)]
            for name, job in repeated.items()
        }


def random_value(size: int) -> bytes:
    """Return a value that is hard to compress."""
    return os.urandom(size // 2).hex().encode()


def report_probed(name: str, job: Callable[[], object], node: Node, idle: Node) -> None:
    """Run a job while both nodes are probed, and print its row."""
    with probing(node, idle) as (here, beside):
        took_s = seconds_of(job)
    is_met = here.ms(0.99) <= max(GOAL_MS, GOAL_RATIO * beside.ms(0.99))
    print(
        f"| {name} | {took_s:.1f} | {here.ms(0.5):.2f} | {here.ms(0.99):.2f} "
        f"| {beside.ms(0.99):.2f} | {verdict(is_met)} |"
    )


def idle_node(site: Site) -> Node:
    """Start the node that shows how much of a delay is only competition for the processors."""
    node = site.node()
    node.store_probed()
    return node


def busy(given: Options) -> None:
    """Print the latency of a cached key during each job."""
    print(f"busy: a cached key. Goal: {GOAL_MS:g} ms, or {GOAL_RATIO:g} times the idle node\n")
    print(HEAD)
    with Site(given) as site:
        jobs, idle = Jobs(site, given), idle_node(site)
        for name, job in jobs.all().items():
            if given.selects(name):
                report_probed(name, job, jobs.node, idle)
            elif name == "load":
                job()


def report_durations(found: dict[str, dict[str, list[float]]]) -> None:
    """Print the median durations of jobs, given by job and version."""
    print("| job | seconds | before | ratio | goal |\n|---|--:|--:|--:|---|")
    for name, times_s in found.items():
        now, before = times_s["this version"], times_s["before"]
        ratio = median(one / other for one, other in zip(now, before, strict=True))
        print(
            f"| {name} | {median(now):.2f} | {median(before):.2f} | {ratio:.2f} "
            f"| {verdict(ratio <= SLOWDOWN_MAX)} |"
        )


def background(given: Options) -> None:
    """Compare the durations of jobs on an otherwise idle node with those of --before."""
    print(f"background: jobs without reads. Goal: at most {SLOWDOWN_MAX:g} times as long\n")
    if given.before is None:
        print("skipped: it needs --before")
        return
    found: dict[str, dict[str, list[float]]] = {}
    for number in range(given.rounds):
        with Site(given) as site:
            versions = {
                "this version": Jobs(site, given),
                "before": Jobs(site, given, given.before),
            }
            for name in versions["before"].timed():
                for version in sorted(versions, reverse=number % 2 == 1):
                    if given.selects(name) or name == "load":
                        took_s = seconds_of(versions[version].timed()[name])
                        found.setdefault(name, {}).setdefault(version, []).append(took_s)
    report_durations(found)
