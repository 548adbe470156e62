"""The ports that tests choose for their servers."""

import socket
import subprocess
import sys
from contextlib import ExitStack
from unittest.mock import patch

from testing.daemon import free_port


def test_port_is_free_while_a_starting_process_holds_the_probe():
    def inherit_and_close(probe, *_):
        stack.callback(probe.dup().close)
        probe.close()

    with ExitStack() as stack:
        with patch.object(socket.socket, "__exit__", inherit_and_close):
            port = free_port()
        with socket.create_server(("127.0.0.1", port)) as listener:
            assert listener.getsockname()[1] == port


def test_other_process_skips_a_port_that_is_not_bound_yet():
    ports = free_port(), free_port()
    script = f"""
from testing import daemon
daemon.own_ports = lambda: iter([*{ports}, *daemon.PORTS])
print(daemon.free_port())
"""
    assert int(subprocess.check_output([sys.executable, "-c", script])) not in ports
