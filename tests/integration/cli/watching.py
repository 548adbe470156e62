"""Runs `regatta watch` in the background while a test changes keys."""

import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from regatta_client import Client, Table
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import User


class Watching:
    """A running `regatta watch`, whose output is read line by line."""

    def __init__(self, process: "subprocess.Popen[bytes]") -> None:
        assert process.stdout is not None
        assert process.stderr is not None
        self.process, self.out, self._err = process, process.stdout, process.stderr

    def lines(self, count: int) -> list[str]:
        """Return the next lines of standard output."""
        return [self.out.readline().decode().removesuffix("\n") for _ in range(count)]

    def said(self) -> str:
        """Return the next line of standard error."""
        return self._err.readline().decode().removeprefix("regatta: ").removesuffix("\n")

    def end(self, number: int = signal.SIGINT) -> tuple[int, bytes, bytes]:
        """Send a signal; return the exit code and the remaining output."""
        self.process.send_signal(number)
        out, err = self.process.communicate(timeout=TIMEOUT_S)
        return self.process.returncode, out, err


@contextmanager
def watching(user: User, table: Table, *arguments: object) -> Iterator[Watching]:
    """Run a watch that sees every change made in the block."""
    pipe, name = subprocess.PIPE, table.name.decode()
    with user.start("watch", name, *arguments, stdout=pipe, stderr=pipe) as process:
        found = Watching(process)
        try:
            assert found.said().startswith(f"watching {name}, with all changes after revision ")
            yield found
        finally:
            process.kill()


def client_of(node: Daemon) -> Client:
    """Return a client of a node."""
    return Client(f"localhost:{node.port}", ca=node.certificate.certificate_path)
