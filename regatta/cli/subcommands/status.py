"""`regatta status`: shows the status of a node and its tables, once or continuously."""

import argparse
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NoReturn

from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import health, target
from regatta.cli.client.connection import connected, one_node
from regatta.cli.exits import FAILED, SUCCESS, CommandError
from regatta.cli.formats.json_lines import to_json
from regatta.cli.output import results
from regatta.cli.output.commands import with_connection
from regatta.cli.output.status import as_text
from regatta.cli.output.text import is_terminal, print_text, write

if TYPE_CHECKING:
    from regatta_client import Status

poll_s = 1.0
clear = "\x1b[H\x1b[J"  # move the cursor home and clear the screen

USAGE = "[--all | --watch] [flags]"
DESCRIPTION = """\
Show the status of a node and, for each table, its leader, its size, and the number of log entries
that this node has yet to apply. Kafka topics that wait or have stopped are listed first. With a
list of nodes, the first node that responds is used.

With --all, query every node of the cluster at its advertised client URL, and show whether it is
healthy. The exit code is 1 if any node is unhealthy."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    show = as_json if results.is_json(options) else as_text
    found = target.find(options)
    if options.watch:
        watch(options, found, show)
    found = one_node(found)
    with connected(options, found) as client:
        if options.all:
            nodes = health.check_all(client, found)
            results.print_result(options, [node._asdict() for node in nodes], health.as_text(nodes))
            return FAILED if any(other.problems for other in nodes) else SUCCESS
        print_text(show(client.status()))
    return SUCCESS


def watch(
    options: argparse.Namespace, found: target.Target, show: "Callable[[Status], str]"
) -> NoReturn:
    """Print a node's status or its error every second. After an error, choose a node again."""
    before = clear if is_terminal() and show is as_text else ""

    def display(text: str) -> None:
        # Unlike print_text(), this ends the command when the reader has closed the pipe.
        write([f"{before}{text}\n".encode()])
        time.sleep(poll_s)

    while True:
        try:
            with connected(options, one_node(found)) as client:
                while True:
                    display(show(client.status()))
        except CommandError as error:
            if error.usage:
                raise
            with results.text_aside(options):
                display(printable(with_connection(str(error))))


def as_json(status: "Status") -> str:
    """Return the node's full status as one line of JSON."""
    tables = {name: table._asdict() for name, table in status.tables.items()}
    problems = [problem._asdict() for problem in status.topic_problems]
    return to_json(status._asdict() | {"tables": tables, "topic_problems": problems})


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta status", USAGE, description=DESCRIPTION)
    kinds = found.add_mutually_exclusive_group()
    kinds.add_argument("--all", action="store_true", help="show the health of all cluster nodes")
    kinds.add_argument("--watch", action="store_true", help="refresh every second until Ctrl-C")
    results.add_flag(found)
    target.add_flags(found)
    return found
