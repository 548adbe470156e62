"""A simulated user who runs commands on a terminal or with pipes."""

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
    """The result of a command."""

    code: int
    out: bytes
    err: str


def failure(done: Done) -> tuple[int, str]:
    """Assert that standard output is empty; return the exit code and the first error line."""
    assert done.out == b""
    return done.code, done.err.splitlines()[0].removeprefix("regatta: ")


def variables_of(node: Daemon) -> dict[str, str]:
    """Return the environment variables that point commands at a node."""
    return {
        "REGATTA_CLIENT_ADDRESS": f"127.0.0.1:{node.port}",
        "REGATTA_CLIENT_CA": str(node.certificate.certificate_path),
    }


class User:
    """A user with a private home directory and environment."""

    def __init__(self, home: Path, variables: Mapping[str, str]) -> None:
        self.home = home
        inherited = os.environ.get("PYTHONPATH")  # comes first: it may name an instrumented build
        paths = ":".join(filter(None, (inherited, str(ROOT), str(ROOT / "clients/python"))))
        programs = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        self.variables = {"HOME": str(home), "PATH": programs, "PYTHONPATH": paths, **variables}

    @property
    def connection_flags(self) -> str:
        """The flags that a suggested command has in place of the variables of variables_of()."""
        address, ca = (self.variables[f"REGATTA_CLIENT_{name}"] for name in ("ADDRESS", "CA"))
        return f"--address={address} --ca={ca}"

    def start(self, *arguments: object, **files: Any) -> "subprocess.Popen[bytes]":
        """Start a command; *files* are passed to Popen, usually to set the standard streams."""
        command = [sys.executable, "-m", "regatta", *map(str, arguments)]
        return subprocess.Popen(command, cwd=self.home, env=self.variables, **files)

    def run(self, *arguments: object, typed: bytes = b"") -> Done:
        """Run a command to completion, with pipes for all streams."""
        pipe = subprocess.PIPE
        with self.start(*arguments, stdin=pipe, stdout=pipe, stderr=pipe) as process:
            try:
                out, err = process.communicate(typed, TIMEOUT_S)
            finally:
                process.kill()  # otherwise leaving the block would wait for it
        return Done(process.returncode, out, err.decode())

    def see(self, *arguments: object, typed: str = "") -> tuple[int, str]:
        """Run a command on a terminal; return its exit code and all terminal output."""
        return self.see_shell(shlex.join(["regatta", *map(str, arguments)]), typed)

    def see_shell(self, script: str, typed: str = "") -> tuple[int, str]:
        """Run a shell script on a terminal; return its exit code and all terminal output."""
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
                with suppress(OSError):  # reading a closed terminal raises EIO
                    while chunk := os.read(terminal, 1 << 16):
                        seen += chunk
                code = process.wait(TIMEOUT_S)
            finally:
                process.kill()
                os.close(terminal)
        return code, seen.decode().replace("\r\n", "\n")

    def shell(self, script: str) -> Done:
        """Run a shell script with `regatta` on its PATH."""
        done = subprocess.run(
            ["bash", "-c", script],
            cwd=self.home,
            env=self.variables,
            capture_output=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        return Done(done.returncode, done.stdout, done.stderr.decode())
