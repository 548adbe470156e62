"""All that `regatta` takes as one parser, for completion and manual pages."""

from regatta import __version__
from regatta.cli.arguments.parser import Parser
from regatta.cli.registry import COMMANDS, listed, module_of
from regatta.config import FLAGS
from regatta.config.flags import BOOL

DESCRIPTION = """\
Start a node of Regatta, a read-optimised key-value store, which runs until SIGINT or SIGTERM; or,
with a command, ask a node for something."""


def node() -> Parser:
    """Return a parser that knows every flag of a node."""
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
    """Return the same with every command."""
    found = node()
    commands = found.add_subparsers(metavar="COMMAND")
    for name, text in COMMANDS.items():
        parents = [module_of(name).parser()]
        commands.add_parser(name, parents=parents, add_help=False, help=text, description=text)
    return found
