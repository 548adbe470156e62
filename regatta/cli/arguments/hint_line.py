"""Formats a suggested command line so that it is safe to paste into a shell."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from regatta.base.errors import StartError
from regatta.base.printable import UNSAFE
from regatta.cli.arguments.parser import Parser
from regatta.cli.output.commands import shell_line
from regatta.cli.registry import module_of

length_max = 300
RUN_COMMANDS = ("lock", "watch")  # for these, a command follows --
# A backtick would end the hint, and fish reads these backslashes as escapes even in quotes.
UNQUOTABLE = re.compile(r"`|\\(?:[\\']|$)")


class HintLine(NamedTuple):
    """A command with its arguments."""

    command: str
    operands: Sequence[str]  # the action, if any, comes first
    flags: Sequence[str] = ()  # each with its value, as --name=value
    run: Sequence[str] = ()  # -- and the command after it

    def text(self) -> str:
        """Return the shell command line; empty if it is invalid or cannot be quoted safely."""
        root = module_of(self.command).parser()
        parser = parser_for(root, self.operands)
        start = int(any(word in root.actions for word in self.operands[:1]))
        action, operands = self.operands[:start], self.operands[start:]
        flags = [word for flag in self.flags for word in words_of(flag)]
        words = [*action, *operands, *flags]
        if any(word == "--" or parser.is_flag(word) for word in operands):
            if self.command in RUN_COMMANDS:
                return ""
            words = [*action, *flags, "--", *operands]
        if not is_valid(root, words):
            return ""
        words = [self.command, *words, *self.run]
        if any(UNSAFE.search(word) or UNQUOTABLE.search(word) for word in words):
            return ""
        line = shell_line(words)
        return line if len(line) <= length_max else ""


def parser_for(root: Parser, words: Sequence[str]) -> Parser:
    """Return the parser of the action that *words* begin with, of the default one, or *root*."""
    return root.actions.get(words[0] if words else "") or root.actions.get(
        root.default_action, root
    )


def is_valid(parser: Parser, words: Sequence[str]) -> bool:
    """Return whether *parser* accepts *words*, which must not ask for help."""
    try:
        parser.parse_args(words)
    except StartError:
        return False
    return True


def words_of(flag: str) -> list[str]:
    """Return a flag as it is usually written: a short one has its value as the next word."""
    return [flag] if flag.startswith("--") else flag.split("=", 1)
