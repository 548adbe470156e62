"""Measures the cost of keys with a TTL, the delay of their expiry, and shared counters.

    python -m bench.expiry [--only=cost,sessions] [--scale=0.1]

Server and client have one core each. CPU time covers all server threads, and is valid even on a
busy machine. All other figures are wall-clock times, and are only meaningful on an idle machine.
"""

import argparse
import os
import random
import sys
import tempfile
import threading
import time
from array import array
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import Any

from bench.load import pairs
from bench.load.drive import client_module
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, RangeResponse, TxnRequest
from regatta_client import Client
from testing import processes
from testing.daemon import KV, Certificate, Daemon
from testing.program import ProgramError

SERVER_CORE, CLIENT_CORE = 0, 1
TIMEOUT_S = 300.0
HOUR_MS = 3_600_000
BUSY, ALONE = (8, 32), (1, 1)  # connections, streams per connection
ROUNDS = 20
SESSIONS, RENEWAL_S = 10_000, 5.0
AT_ONCE = 1_000_000
TURN_S = 2.0  # one round of all the concurrent writers
FILL_S, FILL_PAIRS = 20.0, 5000  # time allowed for storing the keys; keys per transaction
LATE_PAIRS, LATE_TTL_S = 1000, 2.0
COUNTING_CLIENTS = 32


class Measures:
    """The measurements. Each one runs against a new server."""

    def __init__(self, server: Daemon, kv: KV, scale: float) -> None:
        """*scale* multiplies the durations and counts of the measurements."""
        self._server, self._kv, self._scale = server, kv, scale

    @contextmanager
    def _client(
        self,
        family: bytes,
        count: int,
        shape: tuple[int, int] = BUSY,
        *,
        writes: bool = True,
        **options: Any,
    ) -> Iterator[Any]:
        """Connect a client that writes or reads *count* keys repeatedly, in a fixed order."""
        module, numbers = client_module(), random.Random(count).sample(range(count), count)
        client = module.Client(
            "127.0.0.1",
            self._server.port,
            array("I", [number | writes * module.writes_from for number in numbers]),
            certificate=self._server.certificate.certificate_path,
            table=pairs.TABLE,
            family=family,
            connections=shape[0],
            streams=shape[1],
            **options,
        )
        try:
            yield client
        finally:
            client.close()

    def _cpu_s(self) -> float:
        return processes.tree_cpu_s(self._server.process_id)

    def _read(self, key: bytes, range_end: bytes = b"", limit: int = 0) -> RangeResponse:
        request = RangeRequest(
            table=pairs.TABLE, key=key, range_end=range_end, limit=limit, linearizable=True
        )
        found: RangeResponse = self._kv.range(request, timeout=TIMEOUT_S)
        return found

    def _next_revision(self) -> int:
        put = PutRequest(table=pairs.TABLE, key=b"last")
        revision: int = self._kv.put(put, timeout=TIMEOUT_S).header.revision
        return revision

    def cost(self) -> None:
        """Print the CPU time of writes with a TTL and of plain Puts, measured alternately."""
        each = max(int(5000 * self._scale), 100)
        count = ROUNDS * each
        with (
            self._client(b"put-", count) as plain,
            self._client(b"ttl-", count, ttl_ms=HOUR_MS) as mortal,
            self._client(b"ttl-", count, ttl_ms=3 * HOUR_MS, method="Touch") as renewing,
        ):
            self._compare("new keys with a TTL", mortal, plain, each)
            mortal.ttl_ms = 2 * HOUR_MS
            self._compare("overwritten keys with a new TTL", mortal, plain, each)
            self._compare("TTLs renewed by Touch", renewing, plain, each)

    def _compare(self, what: str, client: Any, plain: Any, each: int) -> None:
        used_s = {client: 0.0, plain: 0.0}
        for _ in range(ROUNDS):
            for one in random.sample(list(used_s), 2):
                before_s = self._cpu_s()
                one.run(TIMEOUT_S, each)
                used_s[one] += self._cpu_s() - before_s
        cost_us, plain_us = (used_s[one] / ROUNDS / each * 1e6 for one in (client, plain))
        say(
            f"{what}: {cost_us:.1f} us each, a Put without a TTL {plain_us:.1f} us: "
            f"{cost_us / plain_us:.2f} times"
        )

    def sessions(self) -> None:
        """Print the CPU load of renewing many sessions over 100 connections."""
        self._renew(100)

    def connections(self) -> None:
        """Print the CPU load of renewing many sessions, each over its own connection."""
        self._renew(self._session_count)

    @property
    def _session_count(self) -> int:
        return max(int(SESSIONS * self._scale), 100)

    def _renew(self, connections: int) -> None:
        count = self._session_count
        with self._client(b"ses-", count, ttl_ms=HOUR_MS) as client:
            client.run(TIMEOUT_S, count)
        shape = connections, max(1000 // connections, 1)
        rate, share = self._share(shape, method="Touch", ttl_ms=2 * HOUR_MS)
        say(
            f"{count:,} sessions on {connections:,} connections, {rate:,.0f} renewals/s: "
            f"{share:.1%} of a core; reads at that rate {self._share(shape, writes=False)[1]:.1%}"
        )

    def _share(self, shape: tuple[int, int], **options: Any) -> tuple[float, float]:
        """Send one request per session and renewal interval; return the rate and the CPU load."""
        count = self._session_count
        with self._client(b"ses-", count, shape, rate=count / RENEWAL_S, **options) as client:
            client.run(max(min(self._scale, 1.0), 0.2))
            client.forget()
            before_s = self._cpu_s()
            took_s = client.run(max(2 * RENEWAL_S * self._scale, 0.5))
            found = client.responded / took_s, (self._cpu_s() - before_s) / took_s
            client.finish(TIMEOUT_S)
        return found

    def at_once(self) -> None:
        """Print how long a mass expiry takes, and its effect on other writers."""
        count = int(AT_ONCE * self._scale)
        end_s = self._fill(count)
        with (
            self._client(b"oth-", 10_000) as busy,
            self._client(b"oth-", 10_000, ALONE) as alone,
        ):
            busy.run(TIMEOUT_S, min(count, 10_000))
            before_ms = self._by_turns((busy, alone), lambda: time.monotonic() < end_s - TURN_S)
            time.sleep(max(end_s - time.monotonic(), 0))
            first = self._next_revision()
            meanwhile_ms = self._by_turns(
                (busy, alone), lambda: bool(self._read(b"end-", b"end.", limit=1).kvs)
            )
            took_s = time.monotonic() - end_s
            entries = self._next_revision() - 1 - first - busy.responded - alone.responded
        say(f"{count:,} keys that expire together are deleted after {took_s:.1f} s")
        for shape, before, meanwhile in zip((BUSY, ALONE), before_ms, meanwhile_ms, strict=True):
            say(
                f"  p99 of writes on {shape[0]} x {shape[1]}: {before:.2f} ms before, "
                f"{meanwhile:.2f} ms during"
            )
        say(f"  {entries:,} log entries, {entries * ENTRY_BYTES / count:.3f} bytes per key")

    def _by_turns(self, writers: tuple[Any, ...], goes_on: Callable[[], bool]) -> list[float]:
        """Run the writers alternately; return the p99 latency of each in milliseconds."""
        for writer in writers:
            writer.forget()
        while goes_on():
            for writer in writers:
                writer.run(TURN_S / len(writers))
                writer.finish(TIMEOUT_S)
        return [writer.latency_s(0.99) * 1e3 for writer in writers]

    def _fill(self, count: int, extra_s: float = 0.0) -> float:
        """Put keys that expire in random order within one second; return that second's start."""
        draw, value = random.Random(count), bytes(100)
        end_s = time.monotonic() + FILL_S * self._scale + 2.5 * TURN_S + extra_s
        for first in range(0, count, FILL_PAIRS):
            request = TxnRequest(table=pairs.TABLE)
            left_ms = max(int(1000 * (end_s - time.monotonic())), 1)
            for number in range(first, min(first + FILL_PAIRS, count)):
                put = request.success.add().request_put
                put.key, put.value = b"end-%012d" % number, value
                put.ttl_ms = left_ms + draw.randrange(1000)
            self._kv.txn(request, timeout=TIMEOUT_S)
        if (overrun_s := time.monotonic() - (end_s - 2.0)) <= 0:
            return end_s
        if extra_s > TIMEOUT_S:
            raise ProgramError("the machine is too busy to store the keys in time")
        return self._fill(count, 2 * (extra_s + overrun_s))

    def late(self) -> None:
        """Print how long after their expiry time keys are deleted, idle and under load."""
        for is_busy in (False, True):
            with self._client(b"oth-", 10_000) as writer:
                stop = threading.Event()
                thread = threading.Thread(target=write_until, args=(writer, stop))
                if is_busy:
                    thread.start()
                try:
                    late_s = self._delays_s(max(int(LATE_PAIRS * self._scale), 10))
                finally:
                    stop.set()
                    if is_busy:
                        thread.join()
            say(
                f"{len(late_s):,} keys, {'under load' if is_busy else 'idle'}: deleted "
                f"{median(late_s):.2f} s after their expiry time, at most {max(late_s):.2f} s"
            )

    def _delays_s(self, count: int) -> list[float]:
        ca, ends_s, late_s = self._server.certificate.certificate_path, {}, []
        with Client(f"https://localhost:{self._server.port}", ca=ca) as db:
            table = db.table("late")
            table.put("first", "")

            def put() -> None:
                for number in range(count):
                    key = b"late %d" % number
                    ends_s[key] = time.monotonic() + LATE_TTL_S
                    table.put(key, "", ttl_s=LATE_TTL_S)
                    time.sleep(0.002)

            with table.watch(prefix="late") as changes:
                putting = threading.Thread(target=put)
                putting.start()
                while len(late_s) < count:
                    change = next(changes)
                    if change.expired:
                        late_s.append(time.monotonic() - ends_s[change.key])
                putting.join()
        if min(late_s) < 0:
            raise ProgramError(f"a key was deleted {-min(late_s):.3f} s too early")
        return late_s

    def counter(self) -> None:
        """Print the throughput of a shared counter, and check that no increment is lost."""
        for method, family in (("Increment", b"inc-"), ("Txn", b"txn-")):
            shape = COUNTING_CLIENTS, 1
            with self._client(family, 1, shape, method=method) as client:
                took_s = client.run(max(5 * self._scale, 0.2))
                client.finish(TIMEOUT_S)
                steps, calls = client.responded - client.refused, client.responded
            found = int(self._read(family + b"%012d" % 0).kvs[0].value)
            if found != steps:
                raise ProgramError(f"{method}: {steps} increments acknowledged, {found} applied")
            say(
                f"a counter shared by {COUNTING_CLIENTS} clients using {method}: "
                f"{steps / took_s:,.0f} increments/s, {calls / steps:.1f} requests each"
            )


NAMES = ("cost", "sessions", "connections", "at_once", "late", "counter")
# The log entry for a batch of expired keys contains only the last key.
ENTRY_BYTES = Command(
    type=Command.EXPIRE, time_ms=int(time.time() * 1000), kv=KeyValue(key=bytes(16))
).ByteSize()


def write_until(client: Any, stop: threading.Event) -> None:
    """Write until *stop* is set."""
    while not stop.is_set():
        client.run(0.1)
    client.finish(TIMEOUT_S)


def say(text: str) -> None:
    """Print a line and flush it."""
    print(text, flush=True)


def main() -> int:
    """Run the benchmark; return 1 for a wrong response, an early expiry or a lost increment."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--only", default=",".join(NAMES), help="measurements to run: %(default)s")
    parser.add_argument("--scale", type=float, default=1.0, help="factor for durations and counts")
    given = parser.parse_args()
    if unknown := set(given.only.split(",")) - set(NAMES):
        parser.error(f"invalid --only: {', '.join(unknown)}; choose from {', '.join(NAMES)}")
    os.sched_setaffinity(0, {CLIENT_CORE})
    for name in given.only.split(","):
        with tempfile.TemporaryDirectory(prefix="regatta-expiry-") as directory:
            place = Path(directory)
            server = Daemon(place, Certificate.make(place), "--log-level=WARN")
            server.command_prefix = ("taskset", "--cpu-list", str(SERVER_CORE))
            try:
                with server, server.channel() as channel:
                    kv = KV(channel)
                    kv.put(PutRequest(table=pairs.TABLE, key=b"first"))
                    getattr(Measures(server, kv, given.scale), name)()
            except (ProgramError, client_module().WrongResponse) as error:
                print(f"{name}: {error}", file=sys.stderr)
                return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
