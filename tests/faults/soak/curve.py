"""What a daemon holds at rest after each round, and whether that grows."""

import asyncio
import re
import time
from collections.abc import Coroutine
from pathlib import Path

from testing.daemon import Daemon
from tests.faults.soak import gauges
from tests.faults.soak.gauges import GROWTH_MAX, Sample

SAMPLES_MIN = 4  # for a line through the last half of them
SETTLE_S = 5.0
# The daemon's allocator gives large pieces back at once, so that what it keeps is what is in use.
ALLOCATOR = {"MALLOC_MMAP_THRESHOLD_": "65536", "MALLOC_TRIM_THRESHOLD_": "65536"}

# So that the log has its full size early, and is used again.
short_log = ("--raft.log-kept-bytes=4194304", "--raft.log-max-bytes=16777216")
# The log's file may hold what a checkpoint that comes late has yet to let go of.
late_checkpoint_pages = (32 << 20) // 4096

# What the curve shows of each sample: a title and how its numbers are printed.
COLUMNS = {
    "second": ("seconds", "7.0f"),
    "resident_mib": ("RSS MiB", "8.1f"),
    "anonymous_mib": ("own MiB", "8.1f"),
    "busy_mib": ("at work", "8.1f"),
    "descriptors": ("fds", "5"),
    "threads": ("threads", "8"),
    "readers": ("readers", "8"),
    "log_pages": ("log pages", "10"),
    "log_pages_used": ("used", "7"),
    "data_pages": ("data pages", "11"),
    "data_pages_used": ("used", "7"),
}
# What must stay flat, and how much more of it is no growth in a minute: a pool's next thread begins
# when it is first needed. Over a longer time a leak is more than that.
JUDGED = {
    "descriptors": ("descriptors", 2),
    "threads": ("threads", 2),
    "readers": ("reader slots", 2),
    "log_pages": ("pages of the log", 512 + late_checkpoint_pages),
    "data_pages": ("pages of the data", 512),
}


class Curve:
    """One daemon and its measures."""

    def __init__(self, daemon: Daemon, name: str = "", memory_slack_mib: float = 2) -> None:
        """*name* stands before each line; so much more memory is no growth."""
        self.name = name
        self._judged = {**JUDGED, "anonymous_mib": ("memory of its own", memory_slack_mib)}
        self.daemon = daemon
        self.samples: list[Sample] = []
        self.log, self.data = (gauges.Environment(path) for path in in_order(daemon))
        self.start_s = time.monotonic()
        self.busy_mib = 0.0

    def look(self) -> Sample:
        """Measure once."""
        second = time.monotonic() - self.start_s
        return gauges.take(second, self.daemon.process_id, self.log, self.data)

    async def settle(self) -> Sample:
        """Measure when the number of descriptors has come to rest."""
        deadline_s = time.monotonic() + SETTLE_S
        before = self.look()
        while True:
            await asyncio.sleep(0.3)
            now = self.look()
            if now.descriptors == before.descriptors or time.monotonic() > deadline_s:
                return now
            before = now

    async def busiest(self) -> float:
        """Keep the most memory seen in *busy_mib*, until cancelled."""
        while True:
            numbers = gauges.status(self.daemon.process_id)
            self.busy_mib = max(self.busy_mib, numbers["RssAnon"] / gauges.KIB_PER_MIB)
            await asyncio.sleep(0.25)

    async def watch(self, work: Coroutine[None, None, None]) -> None:
        """Do *work*, and note how much memory that takes."""
        self.busy_mib = 0.0
        watching = asyncio.create_task(self.busiest())
        await work
        watching.cancel()

    async def add(self) -> None:
        """Measure after a round."""
        self.samples.append(await self.settle())
        self.show(self.samples[-1])

    def show_titles(self) -> None:
        """Print what the columns are."""
        titles = [title.rjust(width(form)) for title, form in COLUMNS.values()]
        print(" " * len(self.name) + " ".join(titles), flush=True)

    def show(self, sample: Sample) -> None:
        """Print one line of the curve; *at work* is the most of its own memory in the round."""
        values = {name: getattr(sample, name) for name in Sample.__slots__}
        values["busy_mib"] = self.busy_mib
        row = [format(values[name], form) for name, (_, form) in COLUMNS.items()]
        print(self.name + " ".join(row), flush=True)

    def verdict(self) -> bool:
        """Print by how much each measure grows in the last half; tell whether all are flat."""
        if len(self.samples) < SAMPLES_MIN:
            print(f"too short to see growth: that takes {SAMPLES_MIN} rounds or more")
            return True
        flat = True
        told_only = {"resident_mib": ("memory with mapped files (told only)", float("inf"))}
        for name, (text, slack) in (self._judged | told_only).items():
            values = [getattr(sample, name) for sample in self.samples]
            grows = gauges.growth(values)
            print(f"{self.name}{text}: {grows:+.2%} in the last half")
            flat = flat and (grows < GROWTH_MAX or grows * values[-1] < slack)
        print(self.name + ("flat" if flat else "NOT FLAT"))
        return flat


def width(form: str) -> int:
    """Return how wide a column is."""
    return int(form.partition(".")[0])


def in_order(daemon: Daemon) -> list[Path]:
    """Return the folders of the log's environment and the data's."""
    return sorted(daemon.environments(), key=lambda path: "state-machine" in str(path))


def faults(log: str) -> list[str]:
    """Return the lines of a daemon's log that tell of faults of its own."""
    return [line for line in log.splitlines() if re.search(r"\bERROR\b|Traceback|Error:", line)]
