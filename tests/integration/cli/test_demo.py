"""`regatta demo` runs its own node, and does not touch other nodes."""

import socket
import subprocess
import sys
from contextlib import ExitStack, closing

import pytest

from regatta.cli.exits import FAILED, WRONG_USAGE
from regatta.cli.subcommands.demo import LOCALHOST, free_port
from testing.daemon import free_port as any_port
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


@pytest.mark.parametrize(("family", "host"), LOCALHOST)
def test_port_in_use_is_not_chosen(user: User, family: socket.AddressFamily, host: str) -> None:
    port = any_port()
    with closing(socket.socket(family)) as listener:
        try:
            listener.bind((host, port))
        except OSError:
            pytest.skip(f"{host} is not available")
        listener.listen()
        assert free_port(port) != port
        done = user.run("demo", f"--port={port}")
    assert (done.code, done.out) == (WRONG_USAGE, b"")
    assert done.err.startswith(f"regatta: cannot listen on port {port}: Address already in use\n")


def test_sample_table_is_never_written_to_another_node(user: User) -> None:
    """Another node may bind the port after the demo has found it free."""
    (user.home / "script.py").write_text("""
import os
from regatta.cli.main import main
from regatta.cli.subcommands import demo
from testing.daemon import free_port
demo.bound_port = lambda wanted: wanted if wanted == taken else free_port()
taken = int(os.environ["REGATTA_CLIENT_ADDRESS"].rpartition(":")[2])
print(main(["demo", f"--port={taken}"]))
""")
    done = user.shell("python script.py")
    assert done.out == f"{FAILED}\n".encode()
    assert "Address already in use" in done.err


def test_demos_that_find_the_same_ports_free_both_start(user: User) -> None:
    api_port, admin_port = any_port(), any_port()
    script = f"""
from regatta.cli.main import main
from regatta.cli.subcommands import demo
demo.port, demo.preferred_admin_port = {api_port}, {admin_port}
bound_port = demo.bound_port
demo.bound_port = lambda wanted: wanted or bound_port(0)
main(["demo"])
"""
    with ExitStack() as stack:
        demos = []
        for _ in range(2):
            demo = subprocess.Popen(
                [sys.executable, "-c", script], env=user.variables, stdout=subprocess.PIPE
            )
            demos.append(stack.enter_context(demo))
            stack.callback(demo.wait, TIMEOUT_S)
            stack.callback(demo.terminate)
        for demo in demos:
            assert demo.stdout is not None
            assert b"is running" in demo.stdout.readline()
