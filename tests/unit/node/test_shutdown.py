"""Signals to a node that is running, or already stopping."""

import subprocess
import sys

import pytest

from regatta.node.shutdown import FAILED, STOPPED

NODE = """
import asyncio, logging, signal, sys
from regatta.node.shutdown import Shutdown

async def main(signal_count, reason):
    loop, handled = asyncio.get_running_loop(), asyncio.Event()
    shutdown = Shutdown(loop, logging.getLogger())
    if reason != "none":
        getattr(shutdown, reason)("a reason")
    loop.add_signal_handler(signal.SIGUSR1, handled.set)
    for number in [signal.SIGTERM] * int(signal_count) + [signal.SIGUSR1]:
        signal.raise_signal(number)
    await handled.wait()
    await shutdown.wait()
    print("calls have finished")
    return shutdown.exit_code

sys.exit(asyncio.run(main(*sys.argv[1:])))
"""


def run_node(signal_count, reason):
    command = [sys.executable, "-c", NODE, str(signal_count), reason]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("reason", "exit_code"), [("none", STOPPED), ("retire", STOPPED), ("fail", FAILED)]
)
def test_first_signal_lets_calls_finish_even_if_node_is_stopping(reason, exit_code):
    done = run_node(1, reason)
    assert (done.returncode, done.stdout) == (exit_code, "calls have finished\n")


def test_second_signal_ends_node_at_once():
    done = run_node(2, "none")
    assert (done.returncode, done.stdout) == (FAILED, "")
    assert "SIGTERM again: exiting now" in done.stderr
