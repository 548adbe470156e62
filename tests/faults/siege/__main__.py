"""Run all attacks at once against a memory-limited daemon, alongside a well-behaved client.

    python -m tests.faults.siege 600

The daemon must survive, the client's reads must stay fast, no acknowledged write may be lost, and
the memory must be released afterwards. `--only=NAME` runs a single attack. `--each` runs the
attacks one at a time, and prints the client's latencies for each.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from regatta.base.limits import MIB
from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, TxnRequest
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.faults.siege import attackers
from tests.faults.siege.client import READ_KEY, READ_VALUE, TABLE, Report
from tests.faults.soak import gauges

MEMORY_BYTES = 1024 * MIB
READ_P99_MS_MAX = 50.0
GROWTH_MIB_MAX = 200  # of the daemon's anonymous memory, REST_S after the attacks
CGROUP = Path("/sys/fs/cgroup/memory")
RATES = {"read": 200, "write": 50}  # requests per second
REST_S = 15.0  # time for the daemon to release its memory


@dataclass
class Outcome:
    """The clients' reports, and the daemon's anonymous memory in MiB."""

    reads: Report
    writes: Report
    before_mib: float
    most_mib: float


class Cage:
    """A memory limit for a daemon: a cgroup if possible, otherwise a data segment limit."""

    def __init__(self) -> None:
        self.group: Path | None = CGROUP / f"regatta-siege-{os.getpid()}"
        try:
            self.group.mkdir()
            (self.group / "memory.limit_in_bytes").write_text(str(MEMORY_BYTES))
        except OSError:
            self.group = None

    @property
    def prefix(self) -> Sequence[str]:
        """The command prefix that applies the limit."""
        if self.group is None:
            return ("prlimit", f"--data={MEMORY_BYTES}")
        return ("sh", "-c", f'echo $$ >{self.group}/cgroup.procs; exec "$@"', "sh")

    def remove(self) -> None:
        """Remove the cgroup. The daemon must have exited."""
        if self.group is not None:
            self.group.rmdir()


def own_mib(daemon: Daemon) -> float:
    """Return the daemon's resident memory, excluding mapped files."""
    return gauges.status(daemon.process_id)["RssAnon"] / gauges.KIB_PER_MIB


def fill(daemon: Daemon) -> None:
    """Write the keys that the attackers and the client read."""
    with daemon.channel() as channel:
        calls = KV(channel)
        for table, key, value in (
            (TABLE, READ_KEY, READ_VALUE),
            (TABLE, b"0", b"0"),
            (attackers.TABLE, b"first", b""),
        ):
            calls.put(PutRequest(table=table, key=key, value=value), timeout=TIMEOUT_S)
        step = 400
        for begin in range(0, attackers.PAIRS, step):
            puts = [
                RequestOp(request_put=RequestOp.Put(key=attackers.key(n), value=bytes(100)))
                for n in range(begin, begin + step)
            ]
            calls.txn(TxnRequest(table=attackers.TABLE, success=puts), timeout=TIMEOUT_S)


@contextmanager
def clients(address: Sequence[str], reports: list[Report]) -> Iterator[None]:
    """Run the well-behaved clients, and append their reports to *reports* on exit."""
    command = [sys.executable, "-m", "tests.faults.siege.client"]
    running = [
        subprocess.Popen(
            [*command, kind, *address, str(rate)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        for kind, rate in RATES.items()
    ]
    try:
        yield
    finally:
        for process in running:
            output, _ = process.communicate(b"end")
            reports.append(Report(**json.loads(output)))


def besiege(daemon: Daemon, names: Sequence[str], seconds: float) -> Outcome:
    """Run these attacks at once alongside the clients. Raises SystemExit if the daemon dies."""
    before = most = own_mib(daemon)
    reports: list[Report] = []
    address = [str(daemon.port), str(daemon.certificate.certificate_path)]
    with clients(address, reports):
        time.sleep(1)
        command = [sys.executable, "-m", "tests.faults.siege.attackers"]
        running = [subprocess.Popen([*command, name, *address, str(seconds)]) for name in names]
        while any(process.poll() is None for process in running):
            time.sleep(0.2)
            if not alive(daemon):
                for process in running:
                    process.kill()
                raise SystemExit(f"the daemon died:\n{daemon.stderr[-2000:]}")
            most = max(most, own_mib(daemon))
    if failed := [name for name, one in zip(names, running, strict=True) if one.returncode]:
        raise SystemExit(f"these attacks failed to run: {', '.join(failed)}")
    return Outcome(*reports, before, most)


def alive(daemon: Daemon) -> bool:
    try:
        return "RssAnon" in gauges.status(daemon.process_id)  # a zombie has no such field
    except OSError:
        return False


def lost(daemon: Daemon, stored: dict[str, int]) -> list[str]:
    """Return the keys that are missing or older than their last acknowledged write."""
    with daemon.channel() as channel:
        request = RangeRequest(table=TABLE, key=b"\0", range_end=b"\0")
        response = KV(channel).range(request, timeout=TIMEOUT_S)
    found = {kv.key.decode(): kv.value for kv in response.kvs}
    return [key for key, number in stored.items() if int(found.get(key, b"-1")) < number]


def show(name: str, outcome: Outcome) -> None:
    """Print a line of the table."""
    parts = [f"{name:22}"]
    for report in (outcome.reads, outcome.writes):
        parts.append(
            f"{report.count:7,}{report.failed:5}{report.p50_ms:8.1f}{report.p99_ms:8.1f}"
            f"{report.longest_ms:9.1f}"
        )
    parts.append(f"{outcome.before_mib:7.0f}{outcome.most_mib:6.0f}")
    print(*parts, sep=" |", flush=True)


def run(daemon: Daemon, rounds: Sequence[Sequence[str]], seconds: float) -> bool:
    """Run each round of attacks, and return whether all requirements were met."""
    stored: dict[str, int] = {}
    held = True
    print(f"{'':22} |{'reads, ms: n, failed, p50, p99, longest':37} |writes |own MiB: before, peak")
    for names in rounds:
        outcome = besiege(daemon, names, seconds)
        show(names[0] if len(set(names)) == 1 else "all attacks", outcome)
        stored.update(outcome.writes.stored)
        reads = outcome.reads
        held = held and reads.p99_ms <= READ_P99_MS_MAX and not reads.wrong
    time.sleep(REST_S)
    after = own_mib(daemon)
    print(f"anonymous memory {REST_S:.0f} s later: {after:.0f} MiB")
    gone = lost(daemon, stored)
    daemon.kill_9()
    daemon.start()
    gone += lost(daemon, stored)
    print(f"{len(stored):,} keys acknowledged, {len(gone)} lost (checked before and after kill -9)")
    return held and not gone and after <= outcome.before_mib + GROWTH_MIB_MAX


def main() -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("seconds", type=float, nargs="?", default=60)
    parser.add_argument("--only", action="append", choices=list(attackers.ATTACKS))
    parser.add_argument("--each", action="store_true", help="run the attacks one at a time")
    parser.add_argument("--crowd", type=int, default=1, help="processes per attack")
    parser.add_argument("--flag", action="append", default=[], help="extra flag for the daemon")
    arguments = parser.parse_args()
    names = arguments.only or list(attackers.ATTACKS)
    count = arguments.crowd
    rounds = [[name] * count for name in names] if arguments.each else [names * count]
    cage = Cage()
    with tempfile.TemporaryDirectory(prefix="regatta-siege-") as folder:
        directory = Path(folder)
        certificate = Certificate.make(directory)
        daemon = Daemon(directory, certificate, "--log-level=WARN", *arguments.flag)
        daemon.command_prefix = cage.prefix
        try:
            with daemon:
                fill(daemon)
                held = run(daemon, rounds, arguments.seconds)
        finally:
            cage.remove()
    print("passed" if held else "FAILED")
    return 0 if held else 1


if __name__ == "__main__":
    sys.exit(main())
