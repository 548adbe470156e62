"""The parsers of all commands and actions."""

import argparse

from regatta.cli.arguments.parser import Parser
from regatta.cli.registry import COMMANDS, module_of


def leaves() -> dict[str, Parser]:
    """Return the parser of each action and of each command without actions, by its words."""
    roots = [module_of(name).parser() for name in COMMANDS]
    parsers = [parser for root in roots for parser in root.actions.values() or [root]]
    return {parser.prog.removeprefix("regatta "): parser for parser in parsers}


LEAVES = leaves()
# The commands that have no -o, each with the reason.
WITHOUT_JSON = {
    "lock": "standard output belongs to the command that it runs",
    "demo": "it runs a node, and prints instructions for a person",
    "cheat": "it prints help",
    "completion": "it prints a script",
}


def hidden_flags(command: str) -> set[str]:
    """Return the flags that a command or an action accepts, but omits in its help."""
    parser = LEAVES[command]
    omitted = {name for name, flag in parser.flags.items() if flag.help == argparse.SUPPRESS}
    return omitted | parser.aliases.keys()
