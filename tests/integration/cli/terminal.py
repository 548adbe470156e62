"""An interactive shell with job control on a pseudo-terminal."""

import os
import pty
import select
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from testing.waiting import wait_until
from tests.integration.cli.user import User

CTRL_C, CTRL_Z, CTRL_BACKSLASH = "\x03", "\x1a", "\x1c"
PROMPT = "prompt> "


class Terminal:
    """Sends keystrokes to a terminal and reads its output."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._unread = ""

    def type(self, keys: str) -> None:
        os.write(self._descriptor, keys.encode())

    def expect(self, text: str) -> str:
        """Wait until *text* appears; return the output before it."""

        def has_appeared() -> bool:
            while select.select([self._descriptor], [], [], 0)[0]:
                self._unread += os.read(self._descriptor, 1 << 16).decode(errors="replace")
            return text in self._unread

        wait_until(has_appeared, lambda: f"{text!r} is not in {self._unread!r}")
        before, _, self._unread = self._unread.partition(text)
        return before

    def exit_status(self) -> int:
        """Wait for the prompt, and return the status of the last command."""
        self.expect(PROMPT)
        self.type("echo status=$?\n")
        self.expect("status=")
        return int(self.expect(PROMPT))


@contextmanager
def interactive_shell(user: User) -> Iterator[Terminal]:
    """Run bash on a terminal that doesn't echo."""
    outside, inside = pty.openpty()
    command = "setsid", "--ctty", "env", "--default-signal", "bash", "--norc", "--noediting", "-i"
    variables = {**user.variables, "PS1": PROMPT, "TERM": "xterm"}
    streams = {"stdin": inside, "stdout": inside, "stderr": inside}
    with subprocess.Popen(command, cwd=user.home, env=variables, **streams):
        os.close(inside)
        try:
            terminal = Terminal(outside)
            terminal.expect(PROMPT)
            terminal.type("stty -echo\n")
            terminal.expect(PROMPT)
            yield terminal
        finally:
            os.close(outside)  # the shell and its jobs get SIGHUP
