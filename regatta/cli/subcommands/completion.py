"""`regatta completion`: prints a shell completion script."""

import argparse
from collections.abc import Iterator, Sequence

from regatta.cli.arguments.parser import Parser
from regatta.cli.exits import SUCCESS
from regatta.cli.output.text import print_text

SHELLS = ("bash", "zsh", "fish")
# Metavars that denote a file or a directory; the shell completes them with existing paths.
FILES = ("FILE", "FILE | -", "VALUE | @FILE | -", "path")
DIRECTORIES = ("DIR", "DIRECTORY")

# Lists the tables of the node selected by environment variables or the current context.
LIST = "regatta tables --timeout=1 2>/dev/null"
TABLES = {
    "bash": "_regatta_tables",
    "zsh": "_regatta_tables",
    "fish": f"({LIST})",
    "preamble": {
        # Names are quoted, or bash would execute a $(...) in a name, as `compgen -W` does.
        "bash": f"""_regatta_tables() {{
  local name
  while IFS= read -r name; do
    printf -v name %q "$name"
    [[ $name == "$1"* ]] && printf '%s\\n' "$name"
  done < <({LIST})
}}""",
        "zsh": f'_regatta_tables() {{ compadd -- ${{(f)"$({LIST})"}} }}',
    },
}

DESCRIPTION = """\
Print a shell script that completes commands, flags and files. The examples show where to install
it for each shell."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    print_text(script_for(parser().parse_args(arguments).shell))
    return SUCCESS


def script_for(shell: str) -> str:
    """Return the script for one of SHELLS."""
    import shtab

    from regatta.cli.arguments.grammar import whole

    found = whole()
    for action in actions_of(found):
        if action.metavar in FILES:
            action.complete = shtab.FILE  # type: ignore[attr-defined]
        elif action.metavar in DIRECTORIES:
            action.complete = shtab.DIRECTORY  # type: ignore[attr-defined]
        elif action.metavar == "TABLE":
            action.complete = TABLES  # type: ignore[attr-defined]
    script: str = shtab.complete(found, shell)
    return script


def actions_of(found: argparse.ArgumentParser) -> Iterator[argparse.Action]:
    """Yield all arguments of a parser and its subparsers."""
    for action in found._actions:
        yield action
        if isinstance(action, argparse._SubParsersAction):
            for below in action.choices.values():
                yield from actions_of(below)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta completion", description=DESCRIPTION)
    found.add_argument("shell", choices=SHELLS, metavar="SHELL", help="bash, zsh or fish")
    return found
