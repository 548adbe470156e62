"""The health check of the container image: exits with 0 if the node is healthy, otherwise with 1.

It cannot see the node's flags, so it asks the node's health socket instead of the admin port. It
runs every few seconds, and imports little.
"""

import os
import socket
import sys
from itertools import pairwise

from regatta.cli.registry import COMMANDS

VARIABLE = "REGATTA_REST_HEALTH_SOCKET"
timeout_s = 4.0  # less than the image's timeout, so that the reason is recorded
line_bytes_max = 4096  # as much output as Docker keeps


def problem() -> str:
    """Return why the container is not healthy, or ""."""
    path = os.environ.get(VARIABLE, "")
    if not path:
        return f"{VARIABLE} is not set"
    try:
        with socket.socket(socket.AF_UNIX) as node:
            node.settimeout(timeout_s)
            node.connect(path)
            line = node.makefile("rb").readline(line_bytes_max)
    except OSError as error:
        return "" if runs_client() else f"no node responds at {path}: {error.strerror or error}"
    return line.decode(errors="replace").strip() if line else "the node has closed the connection"


def runs_client() -> bool:
    """Return whether the container runs a command such as `regatta watch` instead of a node."""
    with open("/proc/1/cmdline", "rb") as file:
        words = os.fsdecode(file.read()).replace("\0", " ").split()
    following = [word for before, word in pairwise(words) if os.path.basename(before) == "regatta"]
    return bool(following) and following[-1] in COMMANDS


def main() -> int:
    """Print the result, and return the exit code."""
    reason = problem()
    print(reason or "healthy")
    return 1 if reason else 0


if __name__ == "__main__":
    sys.exit(main())
