"""Starts the nodes of bench.isolation, fills them, and evicts their files from the page cache."""

import re
import subprocess
import sys
import tempfile
import time
import urllib.request
from array import array
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, ExitStack, closing
from pathlib import Path
from ssl import create_default_context
from typing import Any

import grpc

from bench.isolation import probe
from bench.isolation.options import Options
from bench.load import pairs
from bench.load.drive import client_module
from bench.load.pairs import Family
from bench.load.rest_servers import python_of
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing import page_cache
from testing.daemon import CHANNEL_OPTIONS, KV, Certificate, Daemon
from testing.program import ProgramError

TABLE = pairs.TABLE.decode()
TIMEOUT_S = 600.0
STRIDE = 2_654_435_761  # a prime, so its multiples visit every number below a count once


class Node(Daemon):
    """A daemon that serves in plain text, unless it has TLS."""

    has_tls = False
    client_policy = "idle"

    @property
    def url(self) -> str:
        """The address of the API."""
        return f"{'https' if self.has_tls else 'http'}://localhost:{self.port}"

    @property
    def trusted(self) -> str:
        """The file with the certificate that clients must trust; empty without TLS."""
        return str(self.certificate.certificate_path) if self.has_tls else ""

    def command(self) -> list[str]:
        """Return the command line of the daemon."""
        if self.has_tls:
            return super().command()
        words = (word for word in super().command() if not re.match(r"--api\.(cert|key)", word))
        return [word.replace("--api.address=", "--api.address=http://") for word in words]

    def channel(self, compression: grpc.Compression | None = None) -> grpc.Channel:
        """Return a new blocking channel; the caller closes it."""
        if self.has_tls:
            return super().channel(compression)
        return grpc.insecure_channel(f"127.0.0.1:{self.port}", CHANNEL_OPTIONS, compression)

    def ask(self, *words: object) -> None:
        """Run a command, by default at the lowest priority, as if it were on another machine."""
        command = ["chrt", f"--{self.client_policy}", "0", sys.executable, "-m", "regatta"]
        command += [*map(str, words), f"--address={self.url}"]
        command += [f"--ca={self.trusted}"] * self.has_tls
        done = subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        if done.returncode:
            raise ProgramError(f"regatta {words[0]} failed: {done.stderr[-2000:]}")

    def fetch(self, url: str, body: bytes | None = None) -> bytes:
        """Return the response to an HTTP request."""
        context = create_default_context(cafile=self.trusted) if url.startswith("https") else None
        with urllib.request.urlopen(url, body, TIMEOUT_S, context=context) as response:
            return bytes(response.read())

    def metrics(self) -> str:
        """Return all metrics."""
        return self.fetch(f"http://127.0.0.1:{self.rest_port}/metrics").decode()

    def metric(self, name: str) -> float:
        """Return the sum of a metric over its labels."""
        return sum(map(float, re.findall(rf"^{name}(?:\{{.*\}})? (\S+)$", self.metrics(), re.M)))

    def wait_for_key(self, table: str, key: bytes, value: bytes | None = None) -> None:
        """Wait until a key exists, or has a value."""

        def is_stored() -> bool:
            try:
                found = stub.range(RangeRequest(table=table.encode(), key=key), timeout=60)
            except grpc.RpcError:  # until the table exists
                return False
            return any(value in (None, pair.value) for pair in found.kvs)

        with self.channel() as channel:
            stub = KV(channel)
            wait_for(is_stored)

    def count(self, table: str, expected: int) -> None:
        """Count the keys of a table as a range. Raises ProgramError unless they are *expected*."""
        request = RangeRequest(table=table.encode(), key=b"\1", range_end=b"\xff", count_only=True)
        with self.channel() as channel:
            found = KV(channel).range(request, timeout=TIMEOUT_S).count
        if found != expected:
            raise ProgramError(f"{table} has {found:,} keys, expected {expected:,}")

    def store_probed(self) -> None:
        """Store the key that probes read."""
        words = (one.encode() for one in (probe.TABLE, probe.KEY, probe.VALUE))
        with self.channel() as channel:
            KV(channel).put(PutRequest(**dict(zip(("table", "key", "value"), words, strict=True))))

    def load(
        self,
        table: str,
        items: Iterable[tuple[bytes, bytes]],
    ) -> float:
        """Store keys and values that need no escapes in JSON. Returns the command's seconds."""
        write_rows(rows := self.directory / "rows.jsonl", items)
        took_s = seconds_of(lambda: self.ask("load", table, rows))
        rows.unlink()
        return took_s

    def rate(
        self, family: Family, numbers: Sequence[int], *, puts: bool = False, **options: Any
    ) -> float:
        """Read or write each key once, 256 at a time, and return the requests per second."""
        module = client_module()
        calls = array("I", [number | module.writes_from * puts for number in numbers])
        options |= {"value_size": family.value_bytes, "connections": 1, "streams": 256}
        options["certificate"] = self.trusted or None
        with closing(module.Client("127.0.0.1", self.port, calls, **options)) as client:
            took_s = client.run(TIMEOUT_S, len(numbers))
            client.finish(TIMEOUT_S)
            if client.responded != len(numbers):
                raise ProgramError(f"only {client.responded:,} responses in {took_s:.0f} s")
        return float(len(numbers) / took_s)

    @property
    def data_file(self) -> Path:
        """The file with the tables."""
        return next(self.directory.glob("state-machine*/**/data.mdb"))

    def evict(self) -> None:
        """Stop the node, and remove its files from the page cache."""
        if self.is_running():
            self.stop()
        evict_all(self.directory)

    def restart_cold(self) -> None:
        """Start the node as after a reboot."""
        self.evict()
        self.start()


class Site(ExitStack):
    """Starts nodes. Closing it kills them and removes their files."""

    def __init__(self, given: Options) -> None:
        super().__init__()
        self._given = given
        place = tempfile.TemporaryDirectory(prefix="regatta-bench-", dir=given.directory)
        self.directory = Path(self.enter_context(place))
        self.certificate = Certificate.make(self.directory)

    def new_directory(self) -> Path:
        """Return an empty directory."""
        return Path(tempfile.mkdtemp(dir=self.directory))

    def node(self, *flags: str, checkout: Path | None = None) -> Node:
        """Start a node of this source tree, or of another built *checkout*."""
        flags = "--log-level=INFO", *self._given.flags, *flags
        node = Node(self.new_directory(), self.certificate, *flags)
        node.has_tls, node.client_policy = self._given.tls, self._given.client_policy
        if checkout is not None:
            node.executable = (*python_of(checkout.resolve()), "-m", "regatta")
        return self.enter_context(node)

    def copy(self, leader: Node, table: str, last_key: bytes, checkout: Path | None = None) -> None:
        """Let a new follower cluster copy the tables of a node."""
        flags = ["--raft.cluster-id=2", f"--replication.leader-address={leader.url}"]
        flags += [f"--replication.ca-filename={leader.trusted}"] * leader.has_tls
        follower = self.node(*flags, checkout=checkout)
        follower.wait_for_key(table, last_key)
        follower.kill_9()

    def versions(self, make: Callable[[Path | None], Node]) -> dict[str, Node]:
        """Return a node of this source tree, and one of --before if that is given."""
        before = self._given.before
        return {"this version": make(None), **({"before": make(before)} if before else {})}


def probing(*nodes: Node) -> AbstractContextManager[list[probe.Latencies]]:
    """Read a cached key at each node, at a fixed rate, during the block."""
    for node in nodes:
        node.wait_for_key(probe.TABLE, probe.KEY.encode())  # this caches it
    return probe.probing(*((node.port, node.trusted) for node in nodes))


def evict_all(directory: Path) -> None:
    """Remove the files of a stopped server from the page cache. Raises ProgramError."""
    files = [path for path in directory.rglob("*") if path.is_file()]
    for path in files:
        page_cache.evict(path)
    if page_cache.cached_share(max(files, key=lambda path: path.stat().st_size)) > 0.01:
        raise ProgramError(f"{directory} is in memory: choose a disk with --directory")


def write_rows(path: Path, items: Iterable[tuple[bytes, bytes]]) -> None:
    """Write keys and values that need no escapes as JSON Lines."""
    with path.open("wb") as file:
        file.writelines(b'{"key":"%b","value":"%b"}\n' % item for item in items)


def items_of(family: Family, numbers: Iterable[int] = ()) -> Iterable[tuple[bytes, bytes]]:
    """Return the keys and values with these *numbers*, or all of them in key order."""
    return (
        (family.key(number), family.value(number)) for number in numbers or range(family.pair_count)
    )


def scattered(count: int, first: int = 0, end: int = 0) -> list[int]:
    """Return a slice of the numbers below *count*, in an order that jumps all over them."""
    return [index * STRIDE % count for index in range(first, end or count)]


def seconds_of(work: Callable[[], object]) -> float:
    """Return how long a call takes."""
    begun_s = time.monotonic()
    work()
    return time.monotonic() - begun_s


def wait_for(condition: Callable[[], bool]) -> None:
    """Wait for a condition that takes processor time to check. Raises ProgramError."""
    end_s = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > end_s:
            raise ProgramError(f"the job has not ended in {TIMEOUT_S:.0f} s")
        time.sleep(0.1)
