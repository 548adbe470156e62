"""`regatta cheat`: shows three examples of each command."""

from collections.abc import Sequence

from regatta.cli.arguments.examples import EXAMPLES
from regatta.cli.arguments.parser import Parser
from regatta.cli.exits import SUCCESS
from regatta.cli.output.text import print_text

DESCRIPTION = "Show three examples of each command, or of the given command."


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    names = [options.command] if options.command else list(EXAMPLES)
    print_text("\n\n".join(shown(name) for name in names))
    return SUCCESS


def shown(name: str) -> str:
    """Return the examples of a command, as lines that can be pasted."""
    return "\n".join(f"# {text}\n{example}" for text, example in EXAMPLES[name])


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta cheat", description=DESCRIPTION)
    found.add_argument("command", nargs="?", choices=[*EXAMPLES], metavar="COMMAND")
    return found
