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
from regatta.cli.output import results

FILES = ("ca", "cert", "key", "token_file")
NO_CONTEXTS = "No contexts. Create one with `regatta context set NAME --address=URL`."

DESCRIPTION = """\
Save connection flags under a name, so that other commands do not need them. The file may hold
tokens, so only you can read it. A context applies only to its own nodes: if --address names
another node, the current context is ignored."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    found = context_file.read()
    if options.action == "list":
        results.print_result(options, objects_of(found), text_of(found))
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
    results.print_result(options, objects_of(found))
    return SUCCESS


def flags_to_store(options: argparse.Namespace) -> Context:
    """Return the given connection flags, with paths made absolute. Raises StartError."""
    found = target.given_in(options)
    if "address" not in found:
        raise StartError("a context requires --address", usage=True)
    found |= {name: os.path.abspath(found[name]) for name in FILES if name in found}
    target.target_of(found)  # raises StartError for invalid settings
    return found


def without_secret(context: Context) -> Context:
    """Return a context whose token is masked."""
    return context | ({"token": "***"} if "token" in context else {})


def text_of(found: Contexts) -> str:
    """List all contexts, marking the current one with an asterisk."""
    lines = []
    for name, context in sorted(found.by_name.items()):
        flags = " ".join(
            f"--{key.replace('_', '-')}" + ("" if value is True else f"={value}")
            for key, value in without_secret(context).items()
        )
        lines.append(printable(f"{'*' if name == found.used else ' '} {name}  {flags}"))
    return "\n".join(lines) or NO_CONTEXTS


def objects_of(found: Contexts) -> list[Context]:
    """Return the JSON fields of all contexts."""
    objects = []
    for name, context in sorted(found.by_name.items()):
        fields: Context = {
            "name": name,
            "is_current": name == found.used,
            **without_secret(context),
        }
        if "timeout" in fields:
            fields["timeout_ms"] = round(fields.pop("timeout") * 1000)
        objects.append(fields)
    return objects


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta context", "[ACTION] [flags]", description=DESCRIPTION)
    found.add_action("list", "show all contexts, and which is the current one", is_default=True)
    texts = {
        "set": "save the given flags; the first context saved becomes the current one",
        "use": "make a context the current one",
        "remove": "delete a context",
    }
    for name, text in texts.items():
        action = found.add_action(name, text, "NAME [flags]")
        action.add_argument("name", metavar="NAME", help="name of the context")
    target.add_connection_flags(found.actions["set"], reads=True)
    for action in found.actions.values():
        results.add_flag(action)
    return found
