"""`regatta demo`: runs a node with a sample table, and leaves nothing behind."""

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

port, operators_port = 8080, 8079  # others if these are taken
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
Run a node that only this machine can reach, with a sample table to look at. Ctrl-C ends it, and
deletes all that it had."""

READY = """\
A node with a table "{table}" runs until Ctrl-C:
  clients   {address}
  console   {console}

In another terminal:
  export REGATTA_CLIENT_ADDRESS={address}
  regatta scan {table}
  regatta put {table} pear '{{"colour": "green", "price": 0.50}}'
  regatta get {table} pear"""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    chosen = chosen_port(options.port) if options.port else free_port(port)
    operators = free_port(0 if chosen == operators_port else operators_port)
    for sign in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(sign, interrupt)
    with (
        TemporaryDirectory(prefix="regatta-demo-") as directory,
        closing(readiness_socket()) as readiness,
    ):
        log = Path(directory, "log")
        node = start(command(Path(directory), chosen, operators), log, readiness)
        try:
            wait(readiness, node, log)
            fill(f"http://localhost:{chosen}")
            print_addresses(chosen, operators)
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
    readiness.bind("")  # the system finds a name, which is in no directory
    readiness.settimeout(poll_s)
    return readiness


def start(command: list[str], log: Path, readiness: socket.socket) -> "subprocess.Popen[bytes]":
    """Start the node, with its output in a file.

    It doesn't get variables that may be meant for another node.
    """
    variables = {name: os.environ[name] for name in PASSED_VARIABLES if name in os.environ}
    variables["NOTIFY_SOCKET"] = readiness.getsockname().decode().replace("\0", "@")
    with log.open("wb") as file:
        return subprocess.Popen(
            command, env=variables, stdin=subprocess.DEVNULL, stdout=file, stderr=file
        )


def command(directory: Path, chosen: int, operators: int) -> list[str]:
    """Return the command line of the node; its empty file is read in place of another node's."""
    config = directory / "config.yaml"
    config.touch()
    return [
        *(sys.executable, "-m", "regatta", "--log-level=WARN"),
        f"--config={config}",
        f"--api.address=http://localhost:{chosen}",
        f"--rest.address=http://127.0.0.1:{operators}",
        "--api.reflection-api",
        f"--raft.node-host-dir={directory / 'raft'}",
        f"--raft.state-machine-dir={directory / 'data'}",
    ]


def wait(readiness: socket.socket, node: "subprocess.Popen[bytes]", log: Path) -> None:
    """Return once the node serves. Raises CommandError if it doesn't start.

    Until then, it may be another node that answers at its address.
    """
    deadline_s = clock.monotonic() + start_s_max
    while node.poll() is None and clock.monotonic() < deadline_s:
        with suppress(TimeoutError):
            readiness.recv(100)
            return
    problem = log.read_text(errors="replace").strip().removeprefix("regatta: ")
    raise CommandError(problem or "the node doesn't start")


def fill(address: str) -> None:
    """Put the sample into the table. Raises CommandError."""
    from regatta.cli.client.connection import explained
    from regatta_client import Client, RegattaError

    try:
        with Client(address) as client, client.table(TABLE).batch() as batch:
            for key, value in SAMPLE.items():
                batch.put(key, value)
    except RegattaError as error:
        raise explained(error) from None


def print_addresses(chosen: int, operators: int) -> None:
    """Print the addresses of the node, and commands to try."""
    address, console = f"http://localhost:{chosen}", f"http://localhost:{operators}/console"
    print_text(READY.format(table=TABLE, address=address, console=console))


def chosen_port(wanted: int) -> int:
    """Return the port that was asked for. Raises StartError if it can't be had."""
    try:
        return bound_port(wanted)
    except OSError as error:
        problem = f"can't listen on port {wanted}: {os.strerror(error.errno or 0)}"
        remedy = "Name another one, or leave out --port to have a free one chosen."
        raise StartError(problem, remedy, usage=True) from None


def free_port(wanted: int) -> int:
    """Return a port on which nobody listens, the *wanted* one if it can be."""
    for tried in (wanted, 0):
        with suppress(OSError):
            return bound_port(tried)
    raise CommandError("no port is free")


def bound_port(wanted: int) -> int:
    """Return a port that can be had at all addresses of localhost. Raises OSError.

    Who has it at one of them would get a part of the calls.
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
    """Take another signal for Ctrl-C, so that the node is ended and its directory deleted."""
    raise KeyboardInterrupt


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta demo", description=DESCRIPTION)
    found.add_argument(
        "--port",
        type=partial(number, most=65_535),
        metavar="PORT",
        help=f"for clients (default {port}, or a free one)",
    )
    return found
