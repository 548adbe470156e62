"""Somebody who types commands: on a terminal, or in a pipe."""

import os
import pty
import shlex
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S

ROOT = Path(__file__).parents[3]


class Done(NamedTuple):
    """What came of a command."""

    code: int
    out: bytes
    err: str


def failure(done: Done) -> tuple[int, str]:
    """Return the exit code and the first line of a command that has printed nothing."""
    assert done.out == b""
    return done.code, done.err.splitlines()[0].removeprefix("regatta: ")


def variables_of(node: Daemon) -> dict[str, str]:
    """Return the variables that have commands ask a node."""
    return {
        "REGATTA_CLIENT_ADDRESS": f"127.0.0.1:{node.port}",
        "REGATTA_CLIENT_CA": str(node.certificate.certificate_path),
    }


class User:
    """Has a home of its own, and these variables."""

    def __init__(self, home: Path, variables: Mapping[str, str]) -> None:
        self.home = home
        paths = os.environ.get("PYTHONPATH", f"{ROOT}:{ROOT / 'clients/python'}")
        programs = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        self.variables = {"HOME": str(home), "PATH": programs, "PYTHONPATH": paths, **variables}

    def start(self, *arguments: object, **files: Any) -> "subprocess.Popen[bytes]":
        """Start a command; *files* are standard streams as subprocess has them."""
        command = [sys.executable, "-m", "regatta", *map(str, arguments)]
        return subprocess.Popen(command, cwd=self.home, env=self.variables, **files)

    def run(self, *arguments: object, typed: bytes = b"") -> Done:
        """Run a command to its end, with pipes for all streams."""
        pipe = subprocess.PIPE
        with self.start(*arguments, stdin=pipe, stdout=pipe, stderr=pipe) as process:
            try:
                out, err = process.communicate(typed, TIMEOUT_S)
            finally:
                process.kill()  # it would be waited for
        return Done(process.returncode, out, err.decode())

    def see(self, *arguments: object, typed: str = "") -> tuple[int, str]:
        """Run a command on a terminal; return its exit code, and all that one sees."""
        return self.see_shell(shlex.join(["regatta", *map(str, arguments)]), typed)

    def see_shell(self, script: str, typed: str = "") -> tuple[int, str]:
        """Do the same with lines of a shell."""
        terminal, inside = pty.openpty()
        with subprocess.Popen(
            ["bash", "-c", script],
            **{"stdin": inside, "stdout": inside, "stderr": inside, "start_new_session": True},
            cwd=self.home,
            env=self.variables,
        ) as process:
            os.close(inside)
            try:
                os.write(terminal, typed.encode())
                seen = b""
                with suppress(OSError):  # the end of a terminal is an error
                    while piece := os.read(terminal, 1 << 16):
                        seen += piece
                code = process.wait(TIMEOUT_S)
            finally:
                process.kill()
                os.close(terminal)
        return code, seen.decode().replace("\r\n", "\n")

    def shell(self, script: str) -> Done:
        """Run lines of a shell, in which `regatta` is the command."""
        done = subprocess.run(
            ["bash", "-c", script],
            cwd=self.home,
            env=self.variables,
            capture_output=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        return Done(done.returncode, done.stdout, done.stderr.decode())
