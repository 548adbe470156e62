"""Overwrites keys at full rate, and shows whether disk and memory use level off at the budget."""

import time
from dataclasses import dataclass
from pathlib import Path

from bench.history.nodes import MIB, TIMEOUT_S, Node, Servers, family_of, items_of, shuffled
from bench.history.options import Options
from bench.load import pairs
from testing import processes
from testing.program import ProgramError

QUIET_TABLE = b"quiet"
QUIET_KEYS = 1000
BUDGET = "64MiB"  # the default run fills it
SAMPLES = 60
SAMPLE_S_MIN = 1.0
LABELS = {
    "history": "history",
    "data": "data.mdb",
    "other_files": "other files",
    "anonymous": "anonymous memory",
    "file_backed": "file-backed memory",
}
HEAD = (
    "| seconds | Puts/s | CPU µs | p99 ms | longest ms | history MiB | history seconds "
    "| data.mdb MiB | other files MiB | anonymous MiB | file-backed MiB |\n" + "|--:" * 11 + "|"
)


@dataclass(frozen=True)
class Usage:
    """A node's use of disk and memory, in MiB."""

    history: float
    data: float  # the tables' data.mdb
    other_files: float  # mostly the Raft log
    anonymous: float
    file_backed: float

    @classmethod
    def of(cls, node: Node) -> "Usage":
        """Return the current usage of *node*."""
        directory, process = node.daemon.directory, node.daemon.process_id
        data = sum(map(disk_bytes, directory.glob("state-machine*/data.mdb")))
        files = sum(map(disk_bytes, directory.rglob("*"))) - disk_bytes(node.daemon.stderr_path)
        own = processes.tree_own_bytes(process)
        mapped = processes.tree_resident_bytes(process) - own
        return cls(*(size / MIB for size in (node.status().bytes, data, files - data, own, mapped)))


def disk_bytes(path: Path) -> int:
    """Return the allocated size of a file, or 0 if it has just been removed."""
    try:
        return path.stat().st_blocks * 512
    except FileNotFoundError:
        return 0


def soak(given: Options) -> None:
    """Overwrite random keys for --seconds, beside a quiet table that must keep its history."""
    family, quiet = family_of(given.scaled(100_000)), family_of(given.scaled(QUIET_KEYS))
    with Servers(given.shape) as servers:
        node = servers.regatta(*given.budget_flags(BUDGET))
        quiet_revision = node.write(items_of(quiet), QUIET_TABLE)
        node.write(((key, b"newer") for key, _ in items_of(quiet)), QUIET_TABLE)
        node.write(items_of(family))
        client = servers.load(node.daemon, shuffled(family.pair_count), puts=True)
        budget = node.status().bytes_max / MIB
        print(f"soak: {family.pair_count:,} keys, a budget of {budget:,.0f} MiB\n\n{HEAD}")
        usages, begun_s = [], time.monotonic()
        while (left_s := begun_s + given.seconds - time.monotonic()) > 0:
            client.forget()
            cpu_s = processes.tree_cpu_s(node.daemon.process_id)
            took_s = client.run(min(left_s, max(given.seconds / SAMPLES, SAMPLE_S_MIN)))
            took_s += client.run(TIMEOUT_S, 0)
            cpu_s = processes.tree_cpu_s(node.daemon.process_id) - cpu_s
            usages.append(usage := Usage.of(node))
            print(
                f"| {time.monotonic() - begun_s:.0f} | {client.responded / took_s:,.0f} "
                f"| {cpu_s / client.responded * 1e6:.1f} | {client.latency_s(0.99) * 1e3:.1f} "
                f"| {client.latency_max_s * 1e3:.0f} | {usage.history:,.1f} "
                f"| {time.time() - node.history(pairs.TABLE).oldest_time_ms / 1e3:.0f} "
                f"| {usage.data:,.1f} | {usage.other_files:,.1f} | {usage.anonymous:,.1f} "
                f"| {usage.file_backed:,.1f} |"
            )
            node.check(items_of(quiet), QUIET_TABLE, quiet_revision)
        node.check(items_of(family))
        if node.history(QUIET_TABLE).oldest_revision > quiet_revision:
            raise ProgramError("the quiet table has lost history")
        summarize(usages, node.history().oldest_revision > 1)


def summarize(usages: list[Usage], was_trimmed: bool) -> None:
    """Print the peaks, and how much the last third of the run has added to them."""
    busy = "was trimmed" if was_trimmed else "did not reach the budget; pass more --seconds"
    print(f"\nThe quiet table kept its history. The busy one {busy}.")
    earlier = usages[: max(len(usages) * 2 // 3, 1)]
    for name, label in LABELS.items():
        peak, before = (max(getattr(one, name) for one in part) for part in (usages, earlier))
        print(f"{label}: at most {peak:,.1f} MiB, {peak - before:+,.1f} MiB in the last third")
