"""Runs each script in a process of its own.

Compiled modules read the limits when they are imported, and a virtual run replaces much of Python's
library. So a parent loads only what does not depend on either, and forks for each run.
"""

import asyncio
import faulthandler
import importlib
import os
import pickle
import random
import resource
import select
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from tests.faults.system.reports import Report
from tests.faults.system.script import Script

PRELOADED = (
    "aiohttp.web",
    "confluent_kafka.admin",
    "grpc.aio",
    "ngh2",
    "uvloop",
    "prometheus_client",
    "regatta.pb.regatta_pb2",
    "tests.faults.system.player",
)
# These keep the files small and the waits short, and allow the tiny values of the flags.
BASE_LIMITS = {
    "journal_bytes": 1,
    "file_reserve_ahead_bytes": 4096,
    "history_bytes_min": 1,
    "leftovers_interval_s": 10.0,
    "restore_idle_s_max": 15.0,
}
# A virtual disk decides when the journal is copied, and real time must not end a slice of a read.
VIRTUAL_LIMITS = {"log_late_s_max": 0, "read_slice_s": 60.0, "lateness_idle_interval_s": 60.0}
CPU_S_MAX = 120


@dataclass(frozen=True)
class Runner:
    uses_daemons: bool = False
    is_traced: bool = False
    jobs: int = 1

    def run(self, script: Script) -> Report:
        return next(self.run_all([script]))

    def run_all(self, scripts: Iterable[Script]) -> Iterator[Report]:
        """Yield the reports as the runs end. Closing the iterator ends the remaining runs."""
        for name in PRELOADED:
            importlib.import_module(name)
        scripts, children = iter(scripts), []
        try:
            while True:
                while len(children) < self.jobs and (script := next(scripts, None)) is not None:
                    children.append(Child(script, partial(self._play, script)))
                if not children:
                    return
                child = select.select(children, [], [])[0][0]
                children.remove(child)
                yield child.report()
        finally:
            for child in children:
                child.end()

    def _play(self, script: Script, directory: Path) -> Report:
        from tests.faults.system.player import Player

        player, output = Player(script), sys.stdout

        def trace(text: str) -> None:
            if self.is_traced:
                line = f"{time.time() % 100_000:10.4f} {text.replace(str(directory), '.')}"
                print(line, file=output, flush=True)

        settings = BASE_LIMITS | script.limits, script.setup.get("misses", 0)
        parts = directory, *settings, player.on_sighting, player.on_crash, trace
        random.seed(script.setup.get("seed", 0))
        return (play_on_daemons if self.uses_daemons else play_virtually)(player, parts)


def play_virtually(player: Any, parts: tuple) -> Report:
    from regatta.base import limits
    from tests.faults.system.virtual import kernel

    vars(limits).update(parts[1] | VIRTUAL_LIMITS)
    scheduler = kernel.install()
    from tests.faults.system.virtual.hosts import VirtualMachines

    machines = VirtualMachines(scheduler, *parts)
    return machines.run(player.play(machines))


def play_on_daemons(player: Any, parts: tuple) -> Report:
    from tests.faults.system.daemons.hosts import RealMachines

    async def play() -> Report:
        machines = RealMachines(*parts)
        try:
            if (report := await player.play(machines)).summary:
                report.details += machines.dump_stacks()
            return report
        finally:
            machines.close()

    return asyncio.new_event_loop().run_until_complete(play())


class Child:
    """The process and the directory of a run."""

    def __init__(self, script: Script, play: Callable[[Path], Report]) -> None:
        memory = (
            "/dev/shm"
            if os.access("/dev/shm", os.W_OK) and shutil.disk_usage("/dev/shm").free > 2**30
            else None
        )
        self._script, self._directory = (
            script,
            Path(tempfile.mkdtemp(prefix="regatta-", dir=memory)),
        )
        self._reader, writer = os.pipe()
        sys.stdout.flush()
        self._pid = os.fork()
        if not self._pid:
            self._serve(play, writer)
        os.close(writer)

    def _serve(self, play: Callable[[Path], Report], writer: int) -> None:
        try:
            os.setpgid(0, 0)
            os.dup2(os.open(self._directory / "errors", os.O_WRONLY | os.O_CREAT), 2)
            faulthandler.enable(2)
            faulthandler.register(signal.SIGXCPU, 2, chain=True)
            resource.setrlimit(resource.RLIMIT_CPU, (CPU_S_MAX, CPU_S_MAX + 5))
            with open(writer, "wb") as pipe:
                pipe.write(pickle.dumps(play(self._directory)))
        except BaseException:
            os.write(2, traceback.format_exc().encode())
        finally:
            os._exit(0)

    def fileno(self) -> int:
        return self._reader

    def report(self) -> Report:
        with open(self._reader, "rb", closefd=False) as pipe:
            data = pipe.read()
        if not data:
            os.waitid(os.P_PID, self._pid, os.WEXITED | os.WNOWAIT)
        errors = (self._directory / "errors").read_text(errors="replace")
        self.end()
        steps = len(self._script.steps)
        return (
            pickle.loads(data)
            if data
            else Report(self._script, "the process has died", errors, steps)
        )

    def end(self) -> None:
        os.setpgid(self._pid, self._pid)
        os.killpg(self._pid, signal.SIGKILL)
        os.waitpid(self._pid, 0)
        os.close(self._reader)
        shutil.rmtree(self._directory, ignore_errors=True)
