"""Measures a follower cluster's lag, its cost to the leader cluster, and its initial copy.

    python -m bench.following [--only=lag,idle] [--scale=0.1]

Both clusters and the clients share the cores. A proxy that delays each direction adds distance.
"""

import argparse
import asyncio
import sys
import tempfile
import threading
import time
from array import array
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median
from typing import Any

from bench.load import pairs
from bench.load.drive import client_module
from regatta_client import Client
from testing import processes
from testing.daemon import Certificate, Daemon
from testing.program import ProgramError
from testing.waiting import wait_until

TIMEOUT_S = 600.0
TABLE = pairs.TABLE.decode()
RATE, DELAY_S = 10_000, 0.08
PROBES, PROBE_PAUSE_S = 400, 0.02
IDLE_TABLES = 1000
COPIED_BYTES, VALUE_BYTES = 2 << 30, 4000


@contextmanager
def far_away(port: int, delay_s: float) -> Iterator[int]:
    """Yield the port of a proxy to *port* that delays each direction by *delay_s*."""

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while chunk := await reader.read(1 << 20):
            loop.call_later(delay_s, writer.write, chunk)

    async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        responses, called = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(pump(reader, called), pump(responses, writer), return_exceptions=True)

    loop = asyncio.new_event_loop()
    server = loop.run_until_complete(asyncio.start_server(carry, "127.0.0.1", 0))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    yield server.sockets[0].getsockname()[1]
    loop.call_soon_threadsafe(server.close)


class Measures:
    """The measurements. Each one runs against a new leader cluster."""

    def __init__(self, place: Path, stack: ExitStack, scale: float) -> None:
        """*scale* multiplies the durations and counts of the measurements."""
        self._place, self._stack, self._scale = place, stack, scale
        self._certificate = Certificate.make(place)
        self._leader, self._there = self._start("--tables.max-made-per-second=10000")
        self._there.table(TABLE).put("first", "")

    def _start(self, *flags: str) -> tuple[Daemon, Client]:
        directory = Path(tempfile.mkdtemp(dir=self._place))
        node = Daemon(directory, self._certificate, "--log-level=WARN", *flags)
        self._stack.enter_context(node)
        ca = self._certificate.certificate_path
        client = Client(f"localhost:{node.port}", ca=ca, timeout_s=TIMEOUT_S)
        return node, self._stack.enter_context(client)

    def _follower(self, port: int = 0) -> tuple[Daemon, Client]:
        return self._start(
            f"--replication.leader-address=localhost:{port or self._leader.port}",
            f"--replication.ca-filename={self._certificate.certificate_path}",
        )

    def _wait_until_equal(self, here: Client) -> None:
        wait_until(lambda: has_all(here), "all tables on the follower cluster")
        expected = self._there.hash()
        wait_until(lambda: here.hash() == expected, "equal hashes")

    @contextmanager
    def _load(self, rate: float, burst: int = 0) -> Iterator[Any]:
        """Send *rate* Puts per second, or as many as possible for 0; yield the client.

        Evenly spaced Puts keep a node busy at any rate and hide other work; *burst* groups them.
        """
        module, stop = client_module(), threading.Event()
        client = module.Client(
            *("127.0.0.1", self._leader.port),
            array("I", [number | module.writes_from for number in range(100_000)]),
            certificate=self._certificate.certificate_path,
            table=pairs.TABLE,
            connections=8,
            streams=32,
            rate=0 if burst else rate,
        )

        def write() -> None:
            due_s = time.monotonic()
            while not stop.wait(max(due_s - time.monotonic(), 0)):
                client.run(TIMEOUT_S, burst) if burst else client.run(0.2)
                due_s += burst / RATE
            client.finish(TIMEOUT_S)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield client
        finally:
            stop.set()
            writer.join()
            client.close()

    def lag(self) -> None:
        """Print the time from a write's acknowledgement to its event on the follower cluster."""
        for delay_s in (0.0, DELAY_S):
            port = self._stack.enter_context(far_away(self._leader.port, delay_s)) if delay_s else 0
            follower, here = self._follower(port)
            self._wait_until_equal(here)
            idle_ms = self._lags_ms(here)
            with self._load(RATE):
                busy_ms = self._lags_ms(here)
            self._wait_until_equal(here)
            follower.kill_9()
            for what, lags_ms in (("idle", idle_ms), (f"at {RATE:,} Puts/s", busy_ms)):
                say(
                    f"lag, {1000 * delay_s:.0f} ms delay, {what}: median {median(lags_ms):.1f} ms, "
                    f"p99 {lags_ms[int(0.99 * len(lags_ms))]:.1f} ms"
                )

    def _lags_ms(self, here: Client) -> list[float]:
        count, written_s = max(int(PROBES * self._scale), 5), []

        def write() -> None:
            for _ in range(count):
                self._there.table(TABLE).put("probe", "")
                written_s.append(time.monotonic())
                time.sleep(PROBE_PAUSE_S)

        with here.table(TABLE).watch("probe") as changes:
            writer = threading.Thread(target=write)
            writer.start()
            seen_s = [time.monotonic() for _ in zip(range(count), changes, strict=False)]
            writer.join()
        return sorted(1000 * max(seen - at, 0) for at, seen in zip(written_s, seen_s, strict=True))

    def cost(self) -> None:
        """Print the leader cluster's CPU load, alternately with and without a follower cluster."""
        shares: dict[bool, list[float]] = {False: [], True: []}
        follower, here = self._follower()
        with self._load(RATE, burst=100):
            for _ in range(max(int(6 * self._scale), 1)):
                wait_until(lambda: has_all(here), "the follower")
                shares[True] += self._shares([self._leader], 2)
                follower.kill_9()
                shares[False] += self._shares([self._leader], 2)
                follower.start()
        alone, followed = median(shares[False]), median(shares[True])
        say(f"the leader at {RATE:,} Puts/s: {alone:.1%} of a core, {followed:.1%} with a follower")

    def _shares(self, nodes: list[Daemon], seconds: float) -> list[float]:
        """Return the fraction of a core that each node uses during the next *seconds*."""
        before_s = [processes.tree_cpu_s(node.process_id) for node in nodes]
        time.sleep(took_s := max(seconds * self._scale, 0.2))
        after_s = [processes.tree_cpu_s(node.process_id) for node in nodes]
        return [(after - before) / took_s for before, after in zip(before_s, after_s, strict=True)]

    def idle(self) -> None:
        """Print the cost of following many idle tables."""
        count = max(int(IDLE_TABLES * self._scale), 2)
        for number in range(1, count):
            self._there.table(f"table {number}").put("key", "value")
        begun_s = time.monotonic()
        follower, here = self._follower()
        self._wait_until_equal(here)
        took_s = time.monotonic() - begun_s
        time.sleep(3 * self._scale)
        leader, followed = self._shares([self._leader, follower], 10)
        say(
            f"{count:,} tables, copied in {took_s:.1f} s, then idle: the leader uses {leader:.2%} "
            f"of a core, the follower {followed:.2%}"
        )

    def copy(self) -> None:
        """Print the duration of the initial copy of a large table under full write load."""
        count, value = int(COPIED_BYTES * self._scale) // VALUE_BYTES, bytes(VALUE_BYTES)
        for first in range(0, count, 10_000):
            numbers = range(first, min(first + 10_000, count))
            self._there.table(TABLE).update({f"copied {number:08}": value for number in numbers})
        with self._load(0) as load:
            begun_s = time.monotonic()
            follower, here = self._follower()
            while not has_all(here):
                time.sleep(0.2)
            took_s, rate = time.monotonic() - begun_s, load.responded
        self._wait_until_equal(here)
        if "restored or reset" in follower.stderr or "no longer known" in follower.stderr:
            raise ProgramError(f"the initial copy restarted:\n{follower.stderr}")
        say(
            f"{count * VALUE_BYTES / 1e6:,.0f} MB copied in {took_s:.1f} s, "
            f"{count * VALUE_BYTES / 1e6 / took_s:.0f} MB/s, at {rate / took_s:,.0f} Puts/s"
        )


NAMES = ("lag", "cost", "idle", "copy")


def has_all(follower: Client) -> bool:
    """Return whether a node is following all tables of its leader cluster."""
    status = follower.replication()
    return not status.problem and all(
        table.revision and not table.waits_for for table in status.tables
    )


def say(text: str) -> None:
    """Print a line and flush it."""
    print(text, flush=True)


def main() -> int:
    """Run the benchmark; return 1 if the follower cluster's data differs."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--only", default=",".join(NAMES), help="measurements to run: %(default)s")
    parser.add_argument("--scale", type=float, default=1.0, help="factor for durations and counts")
    given = parser.parse_args()
    if unknown := set(given.only.split(",")) - set(NAMES):
        parser.error(f"invalid --only: {', '.join(unknown)}; choose from {', '.join(NAMES)}")
    for name in given.only.split(","):
        with (
            tempfile.TemporaryDirectory(prefix="regatta-following-") as place,
            ExitStack() as stack,
        ):
            try:
                getattr(Measures(Path(place), stack, given.scale), name)()
            except (ProgramError, TimeoutError) as error:
                print(f"{name}: {error}", file=sys.stderr)
                return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
