"""Builds one parser for the whole `regatta` command line, for completion and manual pages."""

from regatta import __version__
from regatta.cli.arguments.parser import Parser
from regatta.cli.registry import COMMANDS, listed, module_of
from regatta.config import FLAGS
from regatta.config.flags import BOOL

DESCRIPTION = """\
Regatta is a read-optimised key-value store. Without a command, start a node that runs until SIGINT
or SIGTERM. With a command, act as a client of a node."""


def node() -> Parser:
    """Return a parser with all node flags."""
    found = Parser("regatta", "[flags] | COMMAND ...", description=DESCRIPTION, epilog=listed())
    found.add_argument("--version", action="version", version=__version__)
    for flag in FLAGS.by_name.values():
        default = f" (default {flag.default})" if flag.default and flag.kind is not BOOL else ""
        text = (flag.help + default).replace("%", "%%")
        if flag.kind is BOOL:
            found.add_argument(f"--{flag.name}", action="store_true", help=text)
        else:
            found.add_argument(f"--{flag.name}", metavar=flag.kind.name, help=text)
    return found


def whole() -> Parser:
    """Return a parser with all node flags and all commands."""
    found = node()
    commands = found.add_subparsers(metavar="COMMAND")
    for name, text in COMMANDS.items():
        own = module_of(name).parser()
        added = commands.add_parser(
            name, parents=[own], add_help=False, help=text, description=text
        )
        if own.default_action:  # its flags are valid without it, as in `regatta tables --deleted`
            for flag in own.actions[own.default_action]._actions:
                if flag.option_strings and flag.dest != "help":
                    added._add_action(flag)
    return found
