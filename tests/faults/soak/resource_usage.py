"""Samples an idle daemon's resource usage after each round, and detects growth."""

import asyncio
import os
import re
import time
from collections.abc import Coroutine
from pathlib import Path

from regatta.base import limits
from testing.daemon import Daemon
from tests.faults.soak import gauges
from tests.faults.soak.gauges import GROWTH_MAX, Sample

SAMPLES_MIN = 4  # needed to fit a line through the second half
SETTLE_S = 5.0
# Make malloc release large blocks immediately, so that resident memory reflects what is in use.
ALLOCATOR = {"MALLOC_MMAP_THRESHOLD_": "65536", "MALLOC_TRIM_THRESHOLD_": "65536"}

# Make the Raft log and the history reach their full size early, so that their pages are reused.
small_budgets = (
    "--raft.log-kept-bytes=4194304",
    "--raft.log-max-bytes=16777216",
    "--history.max-bytes=4MiB",
)
# A late checkpoint can keep this many pages of the log file from being reused.
late_checkpoint_pages = (32 << 20) // 4096

# The printed columns: a title and a number format for each field of a sample.
COLUMNS = {
    "second": ("seconds", "7.0f"),
    "resident_mib": ("RSS MiB", "8.1f"),
    "anonymous_mib": ("own MiB", "8.1f"),
    "busy_mib": ("peak MiB", "8.1f"),
    "descriptors": ("fds", "5"),
    "threads": ("threads", "8"),
    "readers": ("readers", "8"),
    "log_pages": ("log pages", "10"),
    "log_pages_used": ("used", "7"),
    "data_pages": ("data pages", "11"),
    "data_pages_used": ("used", "7"),
}
# The request pool, which has Python's default size, and the background pool start a thread whenever
# all of theirs are busy, which may first happen late in a run.
POOL_THREADS_MAX = min(32, os.cpu_count() + 4) + limits.background_threads
# The measurements that must stay flat, each with the growth that is tolerated. In a long run, a
# leak exceeds the tolerance.
JUDGED = {
    "descriptors": ("descriptors", 2),
    "threads": ("threads", POOL_THREADS_MAX),
    "readers": ("reader slots", 2),
    "log_pages": ("log pages", 512 + late_checkpoint_pages),
    "data_pages": ("data pages", 512),
}


class ResourceUsage:
    """The resource usage of one daemon over time."""

    def __init__(self, daemon: Daemon, name: str = "", memory_slack_mib: float = 2) -> None:
        """Prefix each line with *name*, and tolerate *memory_slack_mib* of memory growth."""
        self.name = name
        self._judged = {**JUDGED, "anonymous_mib": ("anonymous memory", memory_slack_mib)}
        self.daemon = daemon
        self.samples: list[Sample] = []
        self.log, self.data = (gauges.Environment(path) for path in in_order(daemon))
        self.start_s = time.monotonic()
        self.busy_mib = 0.0

    def look(self) -> Sample:
        """Take one sample."""
        second = time.monotonic() - self.start_s
        return gauges.take(second, self.daemon.process_id, self.log, self.data)

    async def settle(self) -> Sample:
        """Take a sample once the number of file descriptors is stable."""
        deadline_s = time.monotonic() + SETTLE_S
        before = self.look()
        while True:
            await asyncio.sleep(0.3)
            now = self.look()
            if now.descriptors == before.descriptors or time.monotonic() > deadline_s:
                return now
            before = now

    async def busiest(self) -> float:
        """Track the peak anonymous memory in *busy_mib*, until cancelled."""
        while True:
            numbers = gauges.status(self.daemon.process_id)
            self.busy_mib = max(self.busy_mib, numbers["RssAnon"] / gauges.KIB_PER_MIB)
            await asyncio.sleep(0.25)

    async def watch(self, work: Coroutine[None, None, None]) -> None:
        """Run *work*, and record the daemon's peak memory during it."""
        self.busy_mib = 0.0
        watching = asyncio.create_task(self.busiest())
        await work
        watching.cancel()

    async def add(self) -> None:
        """Take and print the sample for a finished round."""
        self.samples.append(await self.settle())
        self.show(self.samples[-1])

    def show_titles(self) -> None:
        """Print the column headers."""
        titles = [title.rjust(width(form)) for title, form in COLUMNS.values()]
        print(" " * len(self.name) + " ".join(titles), flush=True)

    def show(self, sample: Sample) -> None:
        """Print one sample, together with the peak anonymous memory of the round."""
        values = {name: getattr(sample, name) for name in Sample.__slots__}
        values["busy_mib"] = self.busy_mib
        row = [format(values[name], form) for name, (_, form) in COLUMNS.items()]
        print(self.name + " ".join(row), flush=True)

    def verdict(self) -> bool:
        """Print each measurement's growth in the second half; return whether all are flat."""
        if len(self.samples) < SAMPLES_MIN:
            print(f"too short to detect growth: at least {SAMPLES_MIN} rounds are needed")
            return True
        flat = True
        reported_only = {"resident_mib": ("memory with mapped files (not checked)", float("inf"))}
        for name, (text, slack) in (self._judged | reported_only).items():
            values = [getattr(sample, name) for sample in self.samples]
            grows = gauges.growth(values)
            print(f"{self.name}{text}: {grows:+.2%} in the second half")
            flat = flat and (grows < GROWTH_MAX or grows * values[-1] < slack)
        print(self.name + ("flat" if flat else "NOT FLAT"))
        return flat


def width(form: str) -> int:
    """Return the width of a column."""
    return int(form.partition(".")[0])


def in_order(daemon: Daemon) -> list[Path]:
    """Return the directories of the log environment and the data environment, in this order."""
    return sorted(daemon.environments(), key=lambda path: "state-machine" in str(path))


def faults(log: str) -> list[str]:
    """Return the lines of a daemon's log that report internal errors."""
    return [line for line in log.splitlines() if re.search(r"\bERROR\b|Traceback|Error:", line)]
