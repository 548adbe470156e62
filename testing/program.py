"""An external program that runs alongside the tests, and its output."""

import asyncio
import contextlib
import os
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from testing.waiting import TIMEOUT_S


class ProgramError(Exception):
    """A program exited unexpectedly or did not respond in time."""


async def output_of(*command: str | Path) -> bytes:
    """Run a command in a thread, and return its standard output.

    asyncio.create_subprocess_exec is unsafe after other tests have run: uvloop forks and runs
    Python in the child. If the child collects an old gRPC client, it waits forever for a thread
    that only exists in the parent, and the parent waits for the child in C.
    """
    done = await asyncio.to_thread(
        subprocess.run, command, stdout=subprocess.PIPE, check=True, timeout=TIMEOUT_S
    )
    return done.stdout


class Program:
    """A program that can be restarted. All its output goes to one file."""

    def __init__(self, directory: Path) -> None:
        """Keep the program's files in *directory*, which must exist."""
        self.directory = directory
        self.stderr_path = directory / "stderr.log"
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def process(self) -> "subprocess.Popen[bytes]":
        """The running process. Raises ProgramError if there is none."""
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
        """Start *command* with additional environment *variables*, without waiting."""
        if self._process is not None:
            raise ProgramError(f"{type(self).__name__} is already running")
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
        """Wait up to *patience_s* for the process to exit, and return whether it still runs."""
        if self._process is None:
            return False
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(patience_s)
        return self._process.poll() is None

    def wait_for_end(self, timeout_s: float = TIMEOUT_S) -> int:
        """Wait until the process exits; return its exit code, negative for a signal."""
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
            raise ProgramError(f"the process did not stop in time:\n{self.stderr}") from None

    def kill_9(self) -> None:
        """Kill the process with SIGKILL, if there is one, and wait until it is gone."""
        if self._process is not None:
            self._process.send_signal(signal.SIGKILL)
            self.wait_for_end()
