"""`regatta context`: keeps addresses, certificates and tokens by names."""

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
Keep the flags that a node needs under a name, so that commands go without them. The file can be
read by you alone, as it may hold tokens. A context counts for its own nodes: if --address
names another one, commands leave it out."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    found = context_file.read()
    if options.action is None:
        show(found)
        return SUCCESS
    if not options.name:
        raise StartError("a context needs a name", usage=True)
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
    """Return the flags that are given, with absolute paths. Raises StartError."""
    found = target.given_in(options)
    if "address" not in found:
        raise StartError("a context needs an --address", usage=True)
    found |= {name: os.path.abspath(found[name]) for name in FILES if name in found}
    target.target_of(found)  # raises StartError for what is wrong
    return found


def show(found: Contexts) -> None:
    """Print all contexts, the one in use with a star."""
    if not found.by_name:
        print_text("There are none yet. `regatta context set NAME --address=URL` makes one.")
        return
    for name, context in sorted(found.by_name.items()):
        shown = context | ({"token": "***"} if "token" in context else {})
        flags = " ".join(
            f"--{key.replace('_', '-')}" + ("" if value is True else f"={value}")
            for key, value in shown.items()
        )
        print_text(printable(f"{'*' if name == found.used else ' '} {name}  {flags}"))


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta context", description=DESCRIPTION)
    actions = found.add_subparsers(dest="action", metavar="ACTION")
    texts = {
        "set": "keep the flags that are given; the first context is used from then on",
        "use": "have commands use a context",
        "remove": "forget a context",
    }
    for name, text in texts.items():
        action = actions.add_parser(name, help=text, description=text)
        action.add_argument("name", metavar="NAME")
        if name == "set":
            target.add_connection_flags(action, reads=True)
    return found
