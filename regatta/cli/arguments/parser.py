"""The argument parser for subcommands. Each error has two lines: the problem and a remedy.

Node flags are parsed by regatta.config.flags instead, which must follow the rules of Go's pflag.
"""

import argparse
import os
import re
import sys
from collections import deque
from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Any, NoReturn

from regatta.base.errors import StartError
from regatta.cli.arguments.examples import examples_of
from regatta.cli.arguments.flag_names import DASHES, name_of
from regatta.cli.exits import UsageError
from regatta.cli.formats.grouped_digits import ungrouped

PLAIN = "\0"  # prefix that marks an argument as not a flag; real arguments cannot contain NUL
NUMBER = re.compile(r"-\d*\.?\d+")
SWITCHED = {"true": True, "1": True, "false": False, "0": False}  # as in --insecure=true


class NoColours:
    """A theme for argparse in which every escape sequence is empty."""

    def __getattr__(self, name: str) -> str:
        return ""


class Formatter(argparse.RawDescriptionHelpFormatter):
    """Finds the terminal width without shutil, which is slow to import."""

    def __init__(self, prog: str, **settings: Any) -> None:
        columns = os.environ.get("COLUMNS", "")
        width = int(columns) if columns.isdecimal() else 0
        with suppress(OSError):
            width = width or os.get_terminal_size(1).columns
        super().__init__(prog, **{"width": (width or 80) - 2, **settings})

    if sys.version_info[:2] == (3, 14):

        def _set_color(self, *_: object, **__: object) -> None:
            """Avoid the slow import of colours, which Python 3.14 does even if they are off."""
            self._theme, self._decolor = NoColours(), str


class Parser(argparse.ArgumentParser):
    """Parses the arguments after `regatta`. Its help ends with examples.

    Flags may appear before, between or after operands. Everything after -- is an operand. A command
    may have actions, each with its own parser; the first operand then names the action.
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
        """*usage* is the text after *prog* in the usage line; by default it lists all flags.

        *others* names flags that are left, together with all operands, for another parser.
        """
        lines = [f"  {command}\n      {text}" for text, command in examples_of(prog)]
        if lines:
            epilog = "\n".join(["examples:", *lines])
        if sys.version_info >= (3, 14):
            # argparse would suggest `members remove` for `members demote`.
            settings |= {"color": False, "suggest_on_error": False}
        super().__init__(
            prog,
            f"{prog} {usage}" if usage else None,
            epilog=epilog,
            formatter_class=Formatter,
            allow_abbrev=False,
            **settings,
        )
        self._others = others
        self.aliases: dict[str, str] = {}  # the documented flag, by its other spelling
        self.actions: dict[str, Parser] = {}
        self.default_action = ""
        self._chooser: argparse._SubParsersAction[Parser] | None = None
        self.register("type", int, int64)

    def add_alias(self, alias: str, flag: str) -> None:
        """Accept a released spelling of *flag*, which help and completion do not show."""
        self.aliases[alias] = flag

    def add_action(
        self,
        name: str,
        summary: str,
        usage: str = "[flags]",
        description: str = "",
        *,
        is_default: bool = False,
    ) -> "Parser":
        """Add an action, and return its parser. Parsing stores its name as `action`."""
        if self._chooser is None:
            self._chooser = self.add_subparsers(
                title="actions", dest="action", metavar="ACTION", prog=self.prog
            )
            lead = f"`regatta help {self.prog.removeprefix('regatta ')} ACTION`"
            self.description = f"{self.description}\n\n{lead} shows the flags of an action."
        self.actions[name] = self._chooser.add_parser(
            name,
            help=summary + " (default)" * is_default,
            usage=usage,
            description=description or f"{summary[0].upper()}{summary[1:]}.",
            others=self._others,
        )
        if is_default:
            self.default_action = name
        return self.actions[name]

    @property
    def flags(self) -> dict[str, argparse.Action]:
        """All flags, by each of their spellings."""
        found = self._option_string_actions
        return found | {alias: found[flag] for alias, flag in self.aliases.items()}

    @property
    def names(self) -> list[str]:
        """All flag names, including those left for another parser."""
        return [*self.flags, *(f"--{name}" for name in self._others)]

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[Any, list[str]]:
        """Reorder and parse the arguments, with the parser of their action if there is one."""
        words = list(args or ())
        if not self.actions:
            return super().parse_known_args(self._arranged(deque(words)), namespace)
        place = self.place_of_action(words)
        if any(word == "-h" or name_of(word) == "help" for word in words[:place]):
            self.print_help()
            self.exit()
        name = words.pop(place) if place < len(words) else self.default_action
        if name not in self.actions:
            problem = f'unknown action: "{name.partition("=")[0]}"' if name else "missing action"
            remedy = f"Give one of {', '.join(self.actions)}; see `{self.prog} --help`."
            raise UsageError(problem, remedy)
        end = [*words, "--"].index("--")
        words[:end] = [word for word in words[:end] if not self._is_switched_off(word)]
        options, rest = self.actions[name].parse_known_args(words, namespace)
        options.action = name
        return options, rest

    def _is_switched_off(self, word: str) -> bool:
        """Return whether *word* turns off a switch of any action, as --force=false does."""
        name, _, value = word.partition("=")
        flags = [action.flags[name] for action in self.actions.values() if name in action.flags]
        is_switch = bool(flags) and all(flag.nargs == 0 for flag in flags)
        return is_switch and not SWITCHED.get(value.lower(), True)

    def place_of_action(self, words: Sequence[str]) -> int:
        """Return the index of the first operand, or the number of words if there is none.

        Raises UsageError for a flag before it that no action has, since it may take a value.
        """
        flags = {
            name: flag for action in self.actions.values() for name, flag in action.flags.items()
        }
        usual = self.actions.get(self.default_action, self)
        for place, word in enumerate(words):
            before = flags.get(words[place - 1]) if place else None
            if word == "--":
                return place + 1
            if not usual.is_flag(word):
                if before is None or before.nargs == 0:
                    return place
            elif not (
                word.partition("=")[0] in flags
                or word[:2] in flags
                or name_of(word) in ("help", *self._others)
            ):
                raise UsageError(f"unknown flag: {word.partition('=')[0]}", usual._remedy_for(word))
        return len(words)

    def _arranged(self, waiting: deque[str]) -> list[str]:
        """Move flags and their values before the operands, so that argparse cannot mix them up."""
        flags: list[str] = []
        plain: list[str] = []
        while waiting:
            word = waiting.popleft()
            if word == "--" and not self._others:
                plain += [f"{PLAIN}{word}" for word in waiting]
                break
            if self._others and (not self.is_flag(word) or name_of(word) in self._others):
                plain.append(word)
            elif self.is_flag(word):
                flags += self._read_flag(word, waiting)
            else:
                plain.append(f"{PLAIN}{word}")
        return [*flags, *plain]

    def is_flag(self, word: str) -> bool:
        """Return whether a word is a flag, possibly misspelt, rather than a key or a value."""
        name = word.partition("=")[0]
        if name in self.flags or word[:2] in self.flags:  # as in -ojson
            return True
        if len(word) < 2 or word[0] not in DASHES or NUMBER.fullmatch(word):
            return False
        if word[0] == "-" and " " not in word:
            return True
        from regatta.cli.arguments.spelling import resembles_flag  # only for unusual input

        return " " not in name and resembles_flag(word, self)

    def _read_flag(self, word: str, waiting: deque[str]) -> list[str]:
        """Return a flag and its value, which may be the next word. Raises UsageError."""
        name, equals, value = word.partition("=")
        if word[:2] in self.flags and word[2:] in (self.flags[word[:2]].choices or ()):
            name, equals, value = word[:2], "=", word[2:]  # as in -ojson
        if name_of(word) == "help":
            name = "--help"
        flag = self.flags.get(name)
        if flag is None:
            raise UsageError(f"unknown flag: {name}", self._remedy_for(word))
        if name == "-h" and waiting and not self.is_flag(waiting[0]):
            raise UsageError("-h means --help and takes no value", f"Run `{self.prog} --help`.")
        meant = self.aliases.get(name, name)
        if flag.nargs == 0 and not equals:
            return [meant]
        if flag.nargs == 0:
            if value.lower() not in SWITCHED:
                raise UsageError(f"{name} takes no value", f"Use {name} without a value.")
            return [meant] if SWITCHED[value.lower()] else []
        if not equals and waiting and waiting[0] != "--" and not self.is_flag(waiting[0]):
            equals, value = "=", waiting.popleft()
        if equals:
            return [meant, f"{PLAIN}{value}"]
        if flag.nargs == argparse.OPTIONAL:
            return [meant]
        if waiting and waiting[0] not in self.flags and name != "--token":
            from regatta.cli.output.commands import quoted

            remedy = f"If {waiting[0]} is its value, write {quoted(f'{name}={waiting[0]}')}."
            raise StartError(f"{name} needs a value", remedy, usage=True)
        raise UsageError(f"{name} needs a value", f"Run `{self.prog} --help` for usage.")

    def _remedy_for(self, word: str) -> str:
        """Return the remedy for an unknown flag."""
        from regatta.cli.arguments.advice import flag_note
        from regatta.cli.arguments.spelling import flag_meant

        if note := flag_note(word, self):
            return note
        if near := flag_meant(word, self):
            return f"Did you mean {self.aliases.get(near, near)}?"
        remedy = "Put a key or value that starts with a dash after --."
        return f"`{self.prog} --help` lists the flags. {remedy}"

    def _get_value(self, action: argparse.Action, word: str) -> Any:
        return super()._get_value(action, word.removeprefix(PLAIN))

    def error(self, message: str) -> NoReturn:
        """Raise UsageError for an error that argparse detects."""
        message = message.replace(PLAIN, "")
        raise UsageError(message, f"Run `{self.prog} --help` for usage.")


def revision(text: str) -> int:
    """Parse a revision that may be 0. Raises ValueError or ArgumentTypeError."""
    return int64(ungrouped(text))


def int64(text: str) -> int:
    """Parse a signed 64-bit integer. Raises ValueError or ArgumentTypeError."""
    found = int(text)
    if not -(1 << 63) <= found < 1 << 63:
        raise argparse.ArgumentTypeError(f"{text} is out of range for a 64-bit integer")
    return found


def number(text: str, most: int = (1 << 63) - 1) -> int:
    """Parse an integer from 1 to *most*, the limit that nodes accept. Raises ArgumentTypeError."""
    try:
        found = int(ungrouped(text))
    except ValueError:
        found = 0
    if not 1 <= found <= most:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 to {most:,}")
    return found
