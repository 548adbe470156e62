"""Another program that runs beside the tests, and its output."""

import asyncio
import contextlib
import os
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from testing.waiting import TIMEOUT_S


class ProgramError(Exception):
    """A program ended by itself, or did not do in time what it was asked to."""


async def output_of(*command: str | Path) -> bytes:
    """Run a command to its end beside the event loop, and return what it prints.

    asyncio.create_subprocess_exec is nothing for a process that has run other tests: uvloop forks
    it, and runs Python in the fork. If garbage is collected there, an old client of gRPC waits for
    ever for its thread, which only the original has, and the original waits for the fork in C.
    """
    done = await asyncio.to_thread(
        subprocess.run, command, stdout=subprocess.PIPE, check=True, timeout=TIMEOUT_S
    )
    return done.stdout


class Program:
    """A program that may be started again and again; all its output goes to one file."""

    def __init__(self, directory: Path) -> None:
        """Run it in *directory*, an existing folder."""
        self.directory = directory
        self.stderr_path = directory / "stderr.log"
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def process(self) -> "subprocess.Popen[bytes]":
        """The process that runs. Raises ProgramError if there is none."""
        if self._process is None:
            raise ProgramError(f"{type(self).__name__} is not running")
        return self._process

    @property
    def process_id(self) -> int:
        """The id of the running process. Raises ProgramError if there is none."""
        return self.process.pid

    @property
    def stderr(self) -> str:
        """The program's output since its first start."""
        return self.stderr_path.read_text(errors="replace") if self.stderr_path.exists() else ""

    def run(self, command: Sequence[str], directory: Path | None = None, **variables: str) -> None:
        """Start *command* without waiting for anything, with more *variables*."""
        if self._process is not None:
            raise ProgramError(f"{type(self).__name__} is running already")
        with self.stderr_path.open("ab") as stderr:
            self._process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=stderr,
                stderr=stderr,
                cwd=directory,
                env=os.environ | variables,
            )

    def is_running(self, patience_s: float = 0) -> bool:
        """Tell whether the process is there after *patience_s*, if it doesn't end before."""
        if self._process is None:
            return False
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(patience_s)
        return self._process.poll() is None

    def wait_for_end(self, timeout_s: float = TIMEOUT_S) -> int:
        """Wait until the process ends; return its exit code, negative for a signal."""
        code = self.process.wait(timeout_s)
        self._process = None
        return code

    def stop(self) -> int:
        """Ask the process to stop with SIGTERM; return its exit code."""
        self.process.terminate()
        try:
            return self.wait_for_end()
        except subprocess.TimeoutExpired:
            self.kill_9()
            raise ProgramError(f"it did not stop in time:\n{self.stderr}") from None

    def kill_9(self) -> None:
        """Kill the process with SIGKILL, if there is one, and wait until it is gone."""
        if self._process is not None:
            self._process.send_signal(signal.SIGKILL)
            self.wait_for_end()
