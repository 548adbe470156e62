"""Hands a lock over from a killed command to another command."""

import signal
import subprocess
import time

from regatta.cli.exits import CONDITION_FALSE, SUCCESS
from tests.integration.cli.user import User


def take_over_lock(user: User) -> float:
    """Kill the holder of a lock with a TTL of 4 s; return how long the next command waits."""
    pipe = subprocess.PIPE
    with user.start("lock", "turns", "--ttl=4s", "--", "sh", "-c", "echo first; exec sleep 600",
                    stdout=pipe) as first:  # fmt: skip
        assert first.stdout is not None
        assert first.stdout.readline() == b"first\n"
        refused = user.run("lock", "turns", "--wait=0", "--", "true")
        assert refused.code == CONDITION_FALSE
        assert " holds the lock turns" in refused.err
        first.send_signal(signal.SIGKILL)
        assert first.stdout.read() == b""  # its command has exited too, so nothing renews the lock
        begun_s = time.monotonic()
        assert user.run("lock", "turns", "--", "echo", "second") == (SUCCESS, b"second\n", "")
        return time.monotonic() - begun_s
