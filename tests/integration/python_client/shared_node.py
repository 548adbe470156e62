"""Client options for a daemon, and a way to suspend the daemon."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S


def options(node: Daemon, timeout_s: float = TIMEOUT_S) -> dict:
    address, ca = f"localhost:{node.port}", node.certificate.certificate_path
    return {"address": address, "ca": ca, "timeout_s": timeout_s}


@contextmanager
def stopped(node: Daemon) -> Iterator[None]:
    os.kill(node.process_id, signal.SIGSTOP)
    os.waitpid(node.process_id, os.WUNTRACED)
    try:
        yield
    finally:
        os.kill(node.process_id, signal.SIGCONT)
