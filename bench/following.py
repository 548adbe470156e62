"""Measures how far a follower is behind, what it costs its leader, and how long a copy takes.

    python -m bench.following [--only=lag,idle] [--scale=0.1]

Leader, follower and clients share the cores. The distance is a proxy that delays each direction.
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
    """Yield a port that leads to another one, with a delay in each direction."""

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while piece := await reader.read(1 << 20):
            loop.call_later(delay_s, writer.write, piece)

    async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answers, called = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(pump(reader, called), pump(answers, writer), return_exceptions=True)

    loop = asyncio.new_event_loop()
    server = loop.run_until_complete(asyncio.start_server(carry, "127.0.0.1", 0))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    yield server.sockets[0].getsockname()[1]
    loop.call_soon_threadsafe(server.close)


class Measures:
    """The measurements, each of which has a new leader."""

    def __init__(self, place: Path, stack: ExitStack, scale: float) -> None:
        """*scale* makes the times and numbers of the measurements smaller or larger."""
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
        wait_until(lambda: has_all(here), "all tables at the follower")
        expected = self._there.hash()
        wait_until(lambda: here.hash() == expected, "equal hashes")

    @contextmanager
    def _load(self, rate: float, burst: int = 0) -> Iterator[Any]:
        """Have so many pairs put in a second, or as many as can be for 0; yield the client.

        Puts that come one by one keep a node busy at any rate, and hide other work: not a *burst*.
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
        """Tell how long after its acknowledgement a write reaches a watcher of the follower."""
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
                    f"lag over {1000 * delay_s:.0f} ms, {what}: median {median(lags_ms):.1f} ms, "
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
        """Tell the leader's share of a core under load, with and without a follower by turns."""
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
        """Return the share of a core that each node takes in the next seconds."""
        before_s = [processes.tree_cpu_s(node.process_id) for node in nodes]
        time.sleep(took_s := max(seconds * self._scale, 0.2))
        after_s = [processes.tree_cpu_s(node.process_id) for node in nodes]
        return [(after - before) / took_s for before, after in zip(before_s, after_s, strict=True)]

    def idle(self) -> None:
        """Tell what many tables cost while nothing happens."""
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
            f"{count:,} tables, copied in {took_s:.1f} s, then idle: the leader takes {leader:.2%} "
            f"of a core, the follower {followed:.2%}"
        )

    def copy(self) -> None:
        """Tell how long the first copy of a large table takes, beside writers at full rate."""
        count, value = int(COPIED_BYTES * self._scale) // VALUE_BYTES, bytes(VALUE_BYTES)
        for first in range(0, count, 10_000):
            numbers = range(first, min(first + 10_000, count))
            self._there.table(TABLE).update({f"copied {number:08}": value for number in numbers})
        with self._load(0) as load:
            begun_s = time.monotonic()
            follower, here = self._follower()
            while not has_all(here):
                time.sleep(0.2)
            took_s, rate = time.monotonic() - begun_s, load.answered
        self._wait_until_equal(here)
        if "restored or reset" in follower.stderr or "no longer known" in follower.stderr:
            raise ProgramError(f"the copy has begun anew:\n{follower.stderr}")
        say(
            f"{count * VALUE_BYTES / 1e6:,.0f} MB copied in {took_s:.1f} s, "
            f"{count * VALUE_BYTES / 1e6 / took_s:.0f} MB/s, beside {rate / took_s:,.0f} Puts/s"
        )


NAMES = ("lag", "cost", "idle", "copy")


def has_all(follower: Client) -> bool:
    """Return whether a node follows all tables of its leader."""
    status = follower.replication()
    return not status.problem and all(one.revision and not one.waits_for for one in status.tables)


def say(text: str) -> None:
    """Print a line at once."""
    print(text, flush=True)


def main() -> int:
    """Measure and print; 1 if a follower did not get the same pairs."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--only", default=",".join(NAMES), help="which, with commas: %(default)s")
    parser.add_argument("--scale", type=float, default=1.0, help="of times and numbers")
    given = parser.parse_args()
    if unknown := set(given.only.split(",")) - set(NAMES):
        parser.error(f"--only knows {', '.join(NAMES)}, not {', '.join(unknown)}")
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
