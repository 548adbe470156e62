"""A daemon that waits for its topics before it serves."""

import socket
import time

from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.daemon.scrape import fetch

NOBODY = "--kafka.brokers=127.0.0.1:1"


def wait_for_reason(daemon: Daemon, words: str) -> None:
    """Wait until /readyz returns 503 with a reason that contains *words*."""

    def has_reason() -> bool:
        try:
            response = fetch(daemon, "/readyz")
        except OSError:  # the port is not open yet
            return False
        assert words not in response.text or response.status == 503
        return words in response.text

    wait_until(has_reason, f"{words!r} in /readyz")


def is_open(port: int) -> bool:
    with socket.socket() as knocking:
        return knocking.connect_ex(("127.0.0.1", port)) == 0


def stop_during_wait(daemon: Daemon) -> float:
    """Stop a daemon that waits for an unreachable broker; return how long the stop takes."""
    daemon.flags = (NOBODY, "--kafka.topics=a,b", "--kafka.check-topics")
    daemon.launch()
    wait_for_reason(daemon, "waiting for a partition of a, b")
    wait_for_reason(daemon, "Connection refused")
    assert not is_open(daemon.port)
    time.sleep(1.0)
    begin_s = time.monotonic()
    assert daemon.stop() == 0
    stop_s = time.monotonic() - begin_s
    assert "Connection refused" in daemon.stderr
    assert "Traceback" not in daemon.stderr
    return stop_s
