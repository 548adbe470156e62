"""`regatta context`: saves addresses, certificates and tokens under a name."""

import argparse
import os
from collections.abc import Sequence

from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import context_file, target
from regatta.cli.client.context_file import Context, Contexts
from regatta.cli.exits import SUCCESS
from regatta.cli.output.text import print_text

FILES = ("ca", "cert", "key", "token_file")

DESCRIPTION = """\
Save connection flags under a name, so that other commands do not need them. The file may hold
tokens, so only you can read it. A context applies only to its own nodes: if --address names
another node, the current context is ignored."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    found = context_file.read()
    if options.action is None:
        show(found)
        return SUCCESS
    if not options.name:
        raise StartError("missing context name", usage=True)
    if options.action == "set":
        found.by_name[options.name] = flags_to_store(options)
        found.used = found.used or options.name
    else:
        found.find(options.name)
        if options.action == "use":
            found.used = options.name
        else:
            del found.by_name[options.name]
            found.used = "" if found.used == options.name else found.used
    context_file.write(found)
    return SUCCESS


def flags_to_store(options: argparse.Namespace) -> Context:
    """Return the given connection flags, with paths made absolute. Raises StartError."""
    found = target.given_in(options)
    if "address" not in found:
        raise StartError("a context requires --address", usage=True)
    found |= {name: os.path.abspath(found[name]) for name in FILES if name in found}
    target.target_of(found)  # raises StartError for invalid settings
    return found


def show(found: Contexts) -> None:
    """Print all contexts, marking the current one with an asterisk."""
    if not found.by_name:
        print_text("No contexts. Create one with `regatta context set NAME --address=URL`.")
        return
    for name, context in sorted(found.by_name.items()):
        shown = context | ({"token": "***"} if "token" in context else {})
        flags = " ".join(
            f"--{key.replace('_', '-')}" + ("" if value is True else f"={value}")
            for key, value in shown.items()
        )
        print_text(printable(f"{'*' if name == found.used else ' '} {name}  {flags}"))


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta context", description=DESCRIPTION)
    actions = found.add_subparsers(dest="action", metavar="ACTION")
    texts = {
        "set": "save the given flags; the first context saved becomes the current one",
        "use": "make a context the current one",
        "remove": "delete a context",
    }
    for name, text in texts.items():
        action = actions.add_parser(name, help=text, description=text)
        action.add_argument("name", metavar="NAME")
        if name == "set":
            target.add_connection_flags(action, reads=True)
    return found
