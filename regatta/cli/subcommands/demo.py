"""`regatta demo`: runs a temporary node with a sample table."""

import errno
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NoReturn

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.exits import SUCCESS, CommandError
from regatta.cli.output.text import print_text

port, preferred_admin_port = 8080, 8079  # preferred ports; free ones are chosen if these are in use
LOCALHOST = ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1"))
start_s_max = 30.0
poll_s = 0.05
PASSED_VARIABLES = ("PATH", "PYTHONPATH", "LD_LIBRARY_PATH", "TMPDIR")
TABLE = "fruits"
SAMPLE = {
    "apple": '{"colour": "red", "price": 0.40}',
    "apricot": '{"colour": "orange", "price": 0.55}',
    "banana": '{"colour": "yellow", "price": 0.25}',
    "blackberry": '{"colour": "black", "price": 0.10}',
    "blueberry": '{"colour": "blue", "price": 0.08}',
    "cherry": '{"colour": "red", "price": 0.12}',
    "fig": '{"colour": "purple", "price": 0.60}',
    "grape": '{"colour": "green", "price": 0.05}',
    "kiwi": '{"colour": "brown", "price": 0.35}',
    "lemon": '{"colour": "yellow", "price": 0.45}',
    "mango": '{"colour": "orange", "price": 1.20}',
    "plum": '{"colour": "purple", "price": 0.30}',
}

DESCRIPTION = """\
Run a temporary node with a sample table, reachable only from this machine. Ctrl-C stops the node
and deletes its data."""

READY = """\
A node with the table "{table}" is running until you press Ctrl-C:
  API       {address}
  console   {console}

In another terminal:
  export REGATTA_CLIENT_ADDRESS={address}
  regatta scan {table}
  regatta put {table} pear '{{"colour": "green", "price": 0.50}}'
  regatta get {table} pear"""


class NodeExitedError(CommandError):
    """The node has exited before it was ready."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    for signal_number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(signal_number, interrupt)
    # Another process may bind a port between its check and the node's start. Two demos may even
    # make each other fail, so a later check would not tell: always try again with other ports.
    with suppress(NodeExitedError):
        return serve(*choose_ports(options.port, port, preferred_admin_port))
    return serve(*choose_ports(options.port, 0, 0))


def choose_ports(required_api: int | None, wanted_api: int, wanted_admin: int) -> tuple[int, int]:
    """Return the API port and another port for the admin server. A wanted port of 0 means any."""
    api_port = chosen_port(required_api) if required_api else free_port(wanted_api)
    admin_port = free_port(wanted_admin)
    while admin_port == api_port:
        admin_port = free_port(0)
    return api_port, admin_port


def serve(api_port: int, admin_port: int) -> int:
    """Run the node until the command is interrupted. Raises CommandError if it fails to start."""
    with (
        TemporaryDirectory(prefix="regatta-demo-") as directory,
        closing(readiness_socket()) as readiness,
    ):
        log = Path(directory, "log")
        node = start(command(Path(directory), api_port, admin_port), log, readiness)
        try:
            wait(readiness, node, log)
            fill(f"http://localhost:{api_port}")
            print_addresses(api_port, admin_port)
            node.wait()
        except KeyboardInterrupt:
            pass  # ends the demo
        finally:
            node.kill()  # its data is deleted anyway
            node.wait()
    return SUCCESS


def readiness_socket() -> socket.socket:
    """Return a socket on which a node reports that it is ready, as it does to systemd."""
    readiness = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    readiness.bind("")  # the kernel assigns an abstract address, which needs no file
    readiness.settimeout(poll_s)
    return readiness


def start(command: list[str], log: Path, readiness: socket.socket) -> "subprocess.Popen[bytes]":
    """Start the node, with its output redirected to a file.

    Most environment variables are withheld, because they may configure another node.
    """
    variables = {name: os.environ[name] for name in PASSED_VARIABLES if name in os.environ}
    variables["NOTIFY_SOCKET"] = readiness.getsockname().decode().replace("\0", "@")
    with log.open("wb") as file:
        return subprocess.Popen(
            command, env=variables, stdin=subprocess.DEVNULL, stdout=file, stderr=file
        )


def command(directory: Path, api_port: int, admin_port: int) -> list[str]:
    """Return the node's command line. An empty config file keeps it from finding another one."""
    config = directory / "config.yaml"
    config.touch()
    return [
        *(sys.executable, "-m", "regatta", "--log-level=WARN"),
        f"--config={config}",
        f"--api.address=http://localhost:{api_port}",
        f"--rest.address=http://127.0.0.1:{admin_port}",
        "--api.reflection-api",
        f"--raft.node-host-dir={directory / 'raft'}",
        f"--raft.state-machine-dir={directory / 'data'}",
    ]


def wait(readiness: socket.socket, node: "subprocess.Popen[bytes]", log: Path) -> None:
    """Wait until the node reports that it is ready. Raises CommandError if it fails to start.

    Polling the address would not do, because another node might respond there.
    """
    deadline_s = clock.monotonic() + start_s_max
    while node.poll() is None and clock.monotonic() < deadline_s:
        with suppress(TimeoutError):
            readiness.recv(100)
            return
    problem = log.read_text(errors="replace").strip().removeprefix("regatta: ")
    kind = CommandError if node.poll() is None else NodeExitedError
    raise kind(problem or "the node failed to start")


def fill(address: str) -> None:
    """Write the sample data to the table. Raises CommandError."""
    from regatta.cli.client.connection import explained
    from regatta_client import Client, RegattaError

    try:
        with Client(address) as client, client.table(TABLE).batch() as batch:
            for key, value in SAMPLE.items():
                batch.put(key, value)
    except RegattaError as error:
        raise explained(error) from None


def print_addresses(api_port: int, admin_port: int) -> None:
    """Print the addresses of the node, and commands to try."""
    address, console = f"http://localhost:{api_port}", f"http://localhost:{admin_port}/console"
    print_text(READY.format(table=TABLE, address=address, console=console))


def chosen_port(wanted: int) -> int:
    """Return the requested port. Raises StartError if it is unavailable."""
    try:
        return bound_port(wanted)
    except OSError as error:
        problem = f"cannot listen on port {wanted}: {os.strerror(error.errno or 0)}"
        remedy = "Choose another port, or omit --port to use a free one."
        raise StartError(problem, remedy, usage=True) from None


def free_port(wanted: int) -> int:
    """Return a free port, preferably *wanted*."""
    for tried in (wanted, 0):
        with suppress(OSError):
            return bound_port(tried)
    raise CommandError("no port is free")


def bound_port(wanted: int) -> int:
    """Return a port that is free on all addresses of localhost. Raises OSError.

    A process listening on any one of them would receive some of the requests.
    """
    found = wanted
    with ExitStack() as stack:
        for family, host in LOCALHOST:
            try:
                listener = stack.enter_context(socket.socket(family))
                listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                listener.bind((host, found))
            except OSError as error:
                if error.errno not in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                    raise
            else:
                found = listener.getsockname()[1]
    return found


def interrupt(*_: object) -> NoReturn:
    """Treat a signal like Ctrl-C, so that the node is stopped and its directory is deleted."""
    raise KeyboardInterrupt


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta demo", description=DESCRIPTION)
    found.add_argument(
        "--port",
        type=partial(number, most=65_535),
        metavar="PORT",
        help=f"API port (default {port}, or a free port if that is in use)",
    )
    return found
