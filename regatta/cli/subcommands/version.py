"""`regatta version`: prints the version."""

from collections.abc import Sequence

from regatta.cli import installation
from regatta.cli.arguments.flag_names import name_of
from regatta.cli.arguments.node_settings import node_flags_in
from regatta.cli.arguments.parser import Parser
from regatta.cli.exits import SUCCESS
from regatta.cli.output import results
from regatta.config import FLAGS
from regatta.config.flags import HELP_AND_VERSION

DESCRIPTION = "Print the versions of Regatta and Python. `regatta status` shows that of a node."


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options, others = parser().parse_known_args(arguments)
    node_flags_in(others)  # a container may be given them together with any command
    results.print_result(options, installation.version_facts(), installation.version())
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    own = [name_of(flag) for flag, request in HELP_AND_VERSION.items() if request == "version"]
    found = Parser("regatta version", description=DESCRIPTION, others=(*FLAGS.by_name, *own))
    results.add_flag(found)
    return found
