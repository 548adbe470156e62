"""`regatta demo` has a node of its own, and leaves others alone."""

import socket
from contextlib import closing

import pytest

from regatta.cli.exits import FAILED, WRONG_USAGE
from regatta.cli.subcommands.demo import LOCALHOST, free_port
from testing.daemon import free_port as any_port
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


@pytest.mark.parametrize(("family", "host"), LOCALHOST)
def test_a_port_that_somebody_has_is_not_taken(
    user: User, family: socket.AddressFamily, host: str
) -> None:
    port = any_port()
    with closing(socket.socket(family)) as listener:
        try:
            listener.bind((host, port))
        except OSError:
            pytest.skip(f"there is no {host} here")
        listener.listen()
        assert free_port(port) != port
        done = user.run("demo", f"--port={port}")
    assert (done.code, done.out) == (WRONG_USAGE, b"")
    assert done.err.startswith(f"regatta: can't listen on port {port}: Address already in use\n")


def test_only_the_node_of_the_demonstration_gets_its_table(user: User) -> None:
    """Another node may be the first to listen at the port, once it was found to be free."""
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
