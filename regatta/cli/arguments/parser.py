"""The parser of a command's arguments; its errors have two lines."""

import argparse
import os
import re
from collections import deque
from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Any, NoReturn

from regatta.base.errors import StartError
from regatta.cli.arguments.examples import EXAMPLES
from regatta.cli.exits import Misread

PLAIN = "\0"  # stands before a word that is no flag; none has it by itself
DASHES = "-\u2010\u2011\u2012\u2013\u2014\u2015\u2212\ufe58\ufe63\uff0d"  # editors make them of --
NUMBER = re.compile(r"-\d*\.?\d+")
SWITCHED = {"true": True, "1": True, "false": False, "0": False}  # as in --insecure=true


class Formatter(argparse.RawDescriptionHelpFormatter):
    """Finds the terminal's width without shutil, which takes long to load."""

    def __init__(self, prog: str, **settings: Any) -> None:
        columns = os.environ.get("COLUMNS", "")
        width = int(columns) if columns.isdecimal() else 0
        with suppress(OSError):
            width = width or os.get_terminal_size(1).columns
        super().__init__(prog, **{"width": (width or 80) - 2, **settings})


class Parser(argparse.ArgumentParser):
    """Reads the words behind `regatta`; its help ends with examples.

    Flags stand before, between or behind the other words, and behind -- there are none.
    """

    def __init__(
        self,
        prog: str,
        usage: str | None = None,
        epilog: str | None = None,
        *,
        others: Collection[str] = (),
        **settings: Any,
    ) -> None:
        """*usage* is what stands behind *prog*; without it, it is made of all flags.

        *others* are names of flags that somebody else reads, with all words that are no flags.
        """
        examples = EXAMPLES.get(prog.removeprefix("regatta "), ())
        lines = [f"  {command}\n      {text}" for text, command in examples]
        if lines:
            epilog = "\n".join(["examples:", *lines]).replace("%", "%%")
        super().__init__(
            prog,
            f"{prog} {usage}" if usage else None,
            epilog=epilog,
            formatter_class=Formatter,
            allow_abbrev=False,
            **settings,
        )
        self._others = others
        self.register("type", int, int64)

    @property
    def flags(self) -> dict[str, argparse.Action]:
        """All flags, by how they are written."""
        return self._option_string_actions

    @property
    def names(self) -> list[str]:
        """All flags with those that somebody else reads."""
        return [*self.flags, *(f"--{name}" for name in self._others)]

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[Any, list[str]]:
        """Do what argparse does, which also calls this for what stands behind an action."""
        return super().parse_known_args(self._arranged(deque(args or ())), namespace)

    def _arranged(self, waiting: deque[str]) -> list[str]:
        """Return the words with flags first, each with its value, so that none is mistaken."""
        flags: list[str] = []
        plain: list[str] = []
        while waiting:
            word = waiting.popleft()
            if word == "--" and not self._others:
                plain += [f"{PLAIN}{one}" for one in waiting]
                break
            if self._others and (not self.is_flag(word) or name_of(word) in self._others):
                plain.append(word)
            elif self.is_flag(word):
                flags += self._read_flag(word, waiting)
            elif self._subparsers is not None:
                return [*flags, word, *waiting]
            else:
                plain.append(f"{PLAIN}{word}")
        return [*flags, *plain]

    def is_flag(self, word: str) -> bool:
        """Tell whether a word is a flag, be it a misspelt one, rather than a key or a value."""
        name = word.partition("=")[0]
        if name in self.flags or word[:2] in self.flags:  # as in -ojson
            return True
        if len(word) < 2 or word[0] not in DASHES or NUMBER.fullmatch(word):
            return False
        if word[0] == "-" and " " not in word:
            return True
        from regatta.cli.arguments.spelling import resembles_flag

        return " " not in name and resembles_flag(word, self)

    def _read_flag(self, word: str, waiting: deque[str]) -> list[str]:
        """Return a flag and its value, which may be the next word. Raises Misread."""
        name, equals, value = word.partition("=")
        if word[:2] in self.flags and word[2:] in (self.flags[word[:2]].choices or ()):
            name, equals, value = word[:2], "=", word[2:]  # as in -ojson
        if name_of(word) == "help":
            name = "--help"
        flag = self.flags.get(name)
        if flag is None:
            raise Misread(f"unknown flag: {name}", self._remedy_for(word))
        if name == "-h" and waiting and not (self._subparsers or self.is_flag(waiting[0])):
            raise Misread("-h asks for help, and has no value", f"Write `{self.prog} --help`.")
        if flag.nargs == 0 and not equals:
            return [name]
        if flag.nargs == 0:
            if value.lower() not in SWITCHED:
                raise Misread(f"{name} takes no value", f"Write {name} alone.")
            return [name] if SWITCHED[value.lower()] else []
        if not equals and waiting and waiting[0] != "--" and not self.is_flag(waiting[0]):
            equals, value = "=", waiting.popleft()
        if equals:
            return [name, f"{PLAIN}{value}"]
        if flag.nargs == argparse.OPTIONAL:
            return [name]
        if waiting and waiting[0] not in self.flags and name != "--token":
            import shlex

            remedy = f"If {waiting[0]} is its value, write {shlex.quote(f'{name}={waiting[0]}')}."
            raise StartError(f"{name} needs a value", remedy, usage=True)
        raise Misread(f"{name} needs a value", f"`{self.prog} --help` shows how it is written.")

    def _remedy_for(self, word: str) -> str:
        """Return what to do about a flag that there is not."""
        from regatta.cli.arguments.advice import flag_note
        from regatta.cli.arguments.spelling import flag_meant

        if note := flag_note(word, self):
            return note
        if near := flag_meant(word, self):
            return f"Did you mean {near}?"
        remedy = "A key or a value that begins with a dash stands behind --."
        return f"`{self.prog} --help` lists them. {remedy}"

    def _get_value(self, action: argparse.Action, word: str) -> Any:
        return super()._get_value(action, word.removeprefix(PLAIN))

    def error(self, message: str) -> NoReturn:
        """Raise Misread for what argparse finds wrong."""
        message = message.replace(PLAIN, "")
        raise Misread(message, f"`{self.prog} --help` shows how it is written.")


def name_of(word: str) -> str:
    """Return the name of a flag as it was typed, without dashes and value."""
    return word.partition("=")[0].lstrip(DASHES)


def int64(text: str) -> int:
    """Return an integer that fits into a request. Raises ValueError or ArgumentTypeError."""
    found = int(text)
    if not -(1 << 63) <= found < 1 << 63:
        raise argparse.ArgumentTypeError(f"{text} is out of range for a 64-bit integer")
    return found


def number(text: str, most: int = (1 << 63) - 1) -> int:
    """Return a number from 1 to *most*; nodes take no larger one. Raises ArgumentTypeError."""
    try:
        found = int(text)
    except ValueError:
        found = 0
    if not 1 <= found <= most:
        raise argparse.ArgumentTypeError(f"{text!r} is no number from 1 to {most:,}")
    return found
