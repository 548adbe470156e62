"""Node flags with the syntax of Go's pflag: types, command-line parsing and help output.

A source of settings (the command line, the environment or a file) maps flag names to raw strings
and their location. `resolve` picks the first source that sets a flag and parses its strings.
"""

import json
import math
import re
import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address
from typing import Any, NamedTuple

from regatta.base import durations
from regatta.base.durations import parse_duration
from regatta.base.errors import StartError
from regatta.base.numbers import OFF, parse_size, parse_uint
from regatta.base.suggestions import closest
from regatta.config.paths import parse_path
from regatta.config.stray_characters import DASH, quotes_around, reason_for, slip_in


class FlagInput(NamedTuple):
    """The raw strings that a source sets for a flag, in order, and their location for errors."""

    texts: Sequence[str]
    place: str  # such as --raft.node-id, or raft.node-id in config.yaml
    advice: str = ""  # an additional remedy for an invalid value
    is_default: bool = False  # only replaces the default, so the flag does not count as given


Source = Mapping[str, FlagInput]  # by flag name

TRUE = ("1", "t", "T", "TRUE", "true", "True")
FALSE = ("0", "f", "F", "FALSE", "false", "False")
# Flags that print something instead of starting a node, whatever else is on the command line.
HELP_AND_VERSION = {
    "-h": "help",
    "--help": "help",
    "-v": "version",
    "-V": "version",
    "--version": "version",
}
# Labels of up to 63 characters (RFC 1035, 2.3.4). Underscores are allowed: real names have them.
HOST_NAME = re.compile(r"(?=.{1,253}$)[A-Za-z0-9_][A-Za-z0-9_-]{0,62}(\.[A-Za-z0-9_-]{1,63})*\.?")
quoted_length_max = 200  # characters of an invalid value shown in an error
help_width = 100  # columns
help_indent = 38  # column at which descriptions start


class Address(NamedTuple):
    """A host, empty for all interfaces, and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"


@dataclass(frozen=True)
class Kind:
    """A flag type: its name in help, its noun in errors, and a parser that raises ValueError."""

    name: str
    noun: str
    parse: Callable[[str], Any]
    example: str = ""
    # Whether an empty string yields the value *empty* instead of being parsed.
    has_empty: bool = False
    empty: Any = None
    # Whether the values of a repeated flag accumulate; otherwise the last one wins.
    repeatable: bool = False
    # Whether the values are key=value pairs, which a file may write as a map.
    is_map: bool = False
    # Whether each value of a repeated flag is parsed separately, instead of joined by commas.
    one_by_one: bool = False
    # Whether the value may contain a secret, which errors must not show.
    secret: bool = False
    # Whether a file may write the value of a map's entry as a list, which is joined by commas.
    has_lists: bool = False

    def split(self, text: str) -> list[str]:
        """Split a string from the environment or a file into the values of a repeated flag."""
        if not self.one_by_one:
            return split_pairs(text) if self.is_map else split_list(text)
        lines = text.split("\n") if "\n" in text else text.split()
        return [line.strip() for line in lines if line.strip()]


@dataclass(frozen=True)
class Flag:
    """A flag definition. *name* has no leading dashes; *default* is in command-line syntax."""

    name: str
    kind: Kind
    default: str
    help: str


class Values(dict[str, Any]):
    """The value of every flag by name, and the location where each was set."""

    def __init__(self, flags: Iterable[Flag], sources: Sequence[Source]) -> None:
        """Take each flag from the first of *sources* that has it, else from its default."""
        super().__init__()
        self._places: dict[str, str] = {}
        self.shown: dict[str, str] = {}  # values as strings, with secrets masked
        self.given: dict[str, str] = {}  # locations of the flags that a source sets
        self.warnings: list[str] = []  # about values that are probably mistakes
        self._defaults: dict[str, str] = {}
        for flag in flags:
            self._defaults[flag.name] = flag.default
            of_default = FlagInput([flag.default], f"--{flag.name}", is_default=True)
            given = next((s[flag.name] for s in sources if flag.name in s), of_default)
            self[flag.name] = resolve_flag(flag, given)
            self._places[flag.name] = given.place
            if not given.is_default:
                self.given[flag.name] = given.place
            text = whole_text(flag.kind, given)
            self.shown[flag.name] = starred if flag.kind.secret and text else text
            if odd := oddity(flag.kind, text, self[flag.name]):
                shown = "the value" if flag.kind.secret else quoted(text)
                self.warnings.append(f"{given.place}: {shown} is used literally but contains {odd}")

    def place(self, name: str) -> str:
        """Return the location where the flag was set, for error messages."""
        return self._places[name]

    def is_given(self, name: str) -> bool:
        """Return whether a source sets the flag."""
        return name in self.given

    def is_changed(self, name: str) -> bool:
        """Return whether a source sets the flag to a non-default value."""
        return self.is_given(name) and self.shown[name] != self._defaults[name]


def parse_secret(text: str) -> str:
    """Return *text* if it can be sent unchanged in an HTTP header. Raises ValueError."""
    if not (text.isascii() and text.isprintable() and text == text.strip()):
        raise ValueError(text)
    return text


def parse_bool(text: str) -> bool:
    """Parse a boolean. Raises ValueError for any spelling that Go does not accept."""
    if text not in TRUE + FALSE:
        raise ValueError(text)
    return text in TRUE


def parse_uint_or_auto(text: str) -> int | None:
    """Parse an unsigned integer; return None for auto."""
    return None if text == "auto" else parse_uint(text)


def parse_address(text: str) -> Address:
    """Parse host:port. An IPv6 host must be in brackets."""
    host, colon, port = text.rpartition(":")
    if not colon or not re.fullmatch(r"[0-9]{1,5}", port) or int(port) > 65535:
        raise ValueError(text)
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
        if ip_address(host).version != 6:
            raise ValueError(text)
    elif host and not HOST_NAME.fullmatch(host):
        raise ValueError(text)
    return Address(host, int(port))


def parse_strings(text: str) -> tuple[str, ...]:
    """Parse a list separated by commas or whitespace."""
    return without_comment(split_list(text))


def parse_names(text: str) -> tuple[str, ...]:
    """Parse a comma-separated list, ignoring whitespace around the items."""
    return without_comment(part.strip() for part in text.split(",") if part.strip())


def without_comment(parts: Iterable[str]) -> tuple[str, ...]:
    """Return the items of a list. Raises ValueError if a # seems to start a comment in it."""
    found = tuple(parts)
    if any(part == "#" or part.startswith("# ") or " # " in part for part in found):
        raise ValueError(found)
    return found


def parse_members(text: str) -> tuple[tuple[int, Address], ...]:
    """Return the (node id, address) pairs of a list such as 1=10.0.0.1:5012,2=10.0.0.2:5012."""
    pairs = (part.partition("=") for part in split_list(text))
    return tuple((parse_uint(node_id), parse_address(address)) for node_id, _, address in pairs)


def parse_ttls(text: str) -> tuple[tuple[str, float], ...]:
    """Return the names and seconds of a list such as orders=24h,carts=30m."""
    pairs = (part.partition("=") for part in split_pairs(text))
    return tuple((name, parse_duration(duration)) for name, _, duration in pairs)


def parse_property(text: str) -> tuple[str, str]:
    """Parse key=value. The value may be empty or contain any character."""
    key, equals, value = text.partition("=")
    if not key.strip(" \"'") or key[0] in "\"'" or not equals or "\0" in text:
        raise ValueError(text)
    text.encode()  # invalid UTF-8 was decoded to surrogates, so this raises a ValueError
    return key.strip(), value


def or_off(kind: Kind) -> Kind:
    """Return a kind that also accepts off, which means 0."""
    return replace(
        kind,
        parse=lambda text: kind.parse("0" if text in OFF else text),
        example=f"{kind.example}, or off",
    )


starred = "*" * 10  # shown instead of a secret

STRING = Kind("string", "a string", str)
SECRET = Kind("string", "a printable ASCII string", parse_secret, "YFsOsHSMm4PvNLIV", secret=True)
PATH = Kind("path", "a path", parse_path, "/var/lib/regatta")
BOOL = Kind("bool", "true or false", parse_bool, "true or false")
UINT = Kind("uint", "an unsigned 64-bit integer", parse_uint, "1")
UINT_OR_AUTO = Kind("count", "an unsigned integer or auto", parse_uint_or_auto, "1")
SIZE = Kind("size", "a size in bytes", parse_size, "512MiB")
DURATION = Kind("duration", "a duration with a unit", parse_duration, durations.EXAMPLES)
SIZE_OR_OFF, DURATION_OR_OFF = or_off(SIZE), or_off(DURATION)
# The check of the flag states its range.
RETENTION = or_off(replace(DURATION, parse=lambda text: parse_duration(text, math.inf)))
ADDRESS = Kind("host:port", "host:port", parse_address, "10.0.0.1:5012", has_empty=True, empty=None)
STRINGS = Kind(
    "strings", "a list", parse_strings, "one,two", has_empty=True, empty=(), repeatable=True
)
# For table names, which may contain spaces.
NAMES = Kind("strings", "a list", parse_names, "one,two", has_empty=True, empty=(), repeatable=True)
MEMBERS = Kind(
    "id=host:port,…",
    "a list of id=host:port",
    parse_members,
    "1=10.0.0.1:5012,2=10.0.0.2:5012",
    has_empty=True,
    empty=(),
    repeatable=True,
    is_map=True,
)
TTLS = Kind(
    "topic=time,…",
    "a list of topic=time",
    parse_ttls,
    "orders=7d,carts=30m",
    has_empty=True,
    empty=(),
    repeatable=True,
    is_map=True,
)
PROPERTIES = Kind(
    "key=value",
    "key=value",
    parse_property,
    "session.timeout.ms=10000",
    repeatable=True,
    is_map=True,
    one_by_one=True,
    secret=True,
)
TOPIC_SETTINGS = Kind(
    "topic.key=value",
    "topic.setting=value",
    parse_property,
    "orders.format=avro",
    repeatable=True,
    is_map=True,
    one_by_one=True,
    has_lists=True,
)
REGISTRY_PROPERTIES = replace(PROPERTIES, example="ssl.ca.location=ca.crt")


class Flags:
    """A set of flags, indexed by name and ordered as in the help output."""

    def __init__(
        self, flags: Iterable[Flag], titles: Mapping[str, str], suggestions: Mapping[str, str]
    ) -> None:
        self.by_name: dict[str, Flag] = {}
        for flag in flags:
            if flag.name in self.by_name:
                raise ValueError(f"duplicate flag --{flag.name}")
            self.by_name[flag.name] = flag
        # Maps flag names used by other programs to ours, for the hint on an unknown flag.
        self.suggestions = suggestions
        # Group headings in the help output, by the part of the flag name before the last dot.
        self.titles = titles

    def read(self, arguments: Sequence[str]) -> tuple[Source, list[str]]:
        """Return the command line as a source, and the positional arguments.

        The source contains "help" or "version" if either was requested.

        Raises StartError for an unknown flag or a missing value.
        """
        texts: dict[str, list[str]] = {}
        rest: list[str] = []
        waiting = iter(arguments)
        for argument in waiting:
            if argument == "--":
                rest += waiting
            elif argument in HELP_AND_VERSION:
                texts[HELP_AND_VERSION[argument]] = ["true"]
            elif not argument.startswith("-") or argument == "-":
                if DASH.match(argument):
                    shown = quoted(argument.partition("=")[0])
                    raise StartError(
                        f"{shown} starts with a typographic dash",
                        "Word processors turn two hyphens into a dash. Retype it as --.",
                        usage=True,
                    )
                rest.append(argument)
            else:
                name, equals, text = argument.removeprefix("--").partition("=")
                flag = self.find(argument, name)
                if not equals:
                    text = "true" if flag.kind is BOOL else next_text(waiting, flag)
                texts.setdefault(name, []).append(text)
        return {name: FlagInput(texts[name], f"--{name}") for name in texts}, rest

    def find(self, argument: str, name: str) -> Flag:
        """Return the flag called *name*, or raise StartError with the closest match."""
        if argument.startswith("--") and name in self.by_name:
            return self.by_name[name]
        shown = argument.partition("=")[0]
        name = name.lstrip("-").lower()
        near = self.suggestions.get(name) or nearest(name, self.by_name)
        hint = f"Did you mean --{near}?" if near else "See `regatta --help` for all flags."
        raise StartError(f"unknown flag: {shown}", hint, usage=True)

    def resolve(self, *sources: Source) -> Values:
        """Return a value for every flag: from the first source that has it, else its default."""
        return Values(self.by_name.values(), sources)

    def help(self) -> str:
        """Return the help text, grouped by the part of each name before the last dot."""
        lines: list[str] = []
        for group, flags in self.groups().items():
            lines += ["", f"{self.titles[group]}:"]
            for flag in flags:
                lines += help_lines(flag)
        return "\n".join(lines[1:])

    def groups(self) -> dict[str, list[Flag]]:
        """Return the flags grouped by the part of the name before the last dot ("" if none)."""
        groups: dict[str, list[Flag]] = {}
        for flag in self.by_name.values():
            groups.setdefault(flag.name.rpartition(".")[0], []).append(flag)
        return groups


def next_text(waiting: Iterator[str], flag: Flag) -> str:
    """Return the argument after *flag*. Raises StartError if there is none."""
    text = next(waiting, None)
    if text is None:
        remedy = f"Use --{flag.name}=<{flag.kind.name}>."
        raise StartError(f"--{flag.name} needs a value", remedy, usage=True)
    return text


def resolve_flag(flag: Flag, given: FlagInput) -> Any:
    """Return a flag's parsed value. Raises StartError naming the location and the invalid value."""
    kind = flag.kind
    if kind.one_by_one:
        return tuple(parsed(flag, text, given) for text in given.texts if text)
    text = whole_text(kind, given)
    return kind.empty if not text and kind.has_empty else parsed(flag, text, given)


def whole_text(kind: Kind, given: FlagInput) -> str:
    """Return the effective string, without surrounding whitespace such as a Windows CR."""
    if kind.one_by_one:
        return ",".join(given.texts)
    return (",".join(filter(None, given.texts)) if kind.repeatable else given.texts[-1]).strip()


def parsed(flag: Flag, text: str, given: FlagInput) -> Any:
    """Parse *text* as a value of *flag*. Raises StartError if it is invalid."""
    kind = flag.kind
    try:
        return kind.parse(text)
    except durations.DurationRangeError:
        problem = f"{given.place}: {quoted(text)} is out of range: no duration may exceed 292 years"
        remedy = f"Use a value such as {kind.example}. {given.advice}".rstrip()
        raise StartError(problem, remedy, usage=True) from None
    except ValueError:
        shown = "the value" if kind.secret else quoted(text)
        reason = quotes_around(text) if kind.secret else reason_for(text)
        problem = f"{given.place}: {shown} is not {kind.noun}"
        problem += f": it contains {reason}" if reason else ""
        example = flag.default if kind is UINT and int(flag.default) else kind.example
        remedy = f"Use a value such as {example}. {given.advice}".rstrip()
        raise StartError(problem, remedy, usage=True) from None


def oddity(kind: Kind, text: str, value: Any) -> str:
    """Describe a likely mistake in a value that was accepted; empty if there is none."""
    if kind.secret:
        return quotes_around(text)
    if kind is PATH and value != text:
        return ""
    is_home = kind is PATH and text.startswith("~")
    return "a ~, which is treated as a directory name" if is_home else slip_in(text)


def split_list(text: str) -> list[str]:
    """Split a list at commas and whitespace."""
    return text.replace(",", " ").split()


def split_pairs(text: str) -> list[str]:
    """Split a list of key=value at commas, and at whitespace before a key: "a=7 days b=1h"."""
    parts = re.split(r",| (?=[^ ,=]*=)", " ".join(text.split()))
    return [part.strip() for part in parts if part.strip()]


def nearest(name: str, known: Iterable[str], *, cutoff: float = 0.6) -> str | None:
    """Return the known name that *name* most likely means. *cutoff* is a similarity from 0 to 1.

    A name with the same letters is preferred, then one with the same last part in another group.
    """
    names = list(known)
    same = [candidate for candidate in names if letters(candidate) == letters(name)] or [
        candidate
        for candidate in names
        if letters(last_part(candidate)) == letters(last_part(name))
    ]
    if len(same) == 1:
        return same[0]
    return closest(name, names, cutoff)


def last_part(name: str) -> str:
    """Return the part of a name after its last dot."""
    return name.rpartition(".")[2]


def letters(name: str) -> str:
    """Return a name in lower case, without hyphens, underscores or other punctuation."""
    return "".join(filter(str.isalnum, name)).lower()


def quoted(text: str) -> str:
    """Return *text* quoted on one line, truncated if it is long."""
    if len(text) > quoted_length_max:
        text = text[:quoted_length_max] + "…"
    return json.dumps(text, ensure_ascii=False)


def help_lines(flag: Flag) -> list[str]:
    """Return the help lines for one flag."""
    heading = f"  --{flag.name}" + ("" if flag.kind is BOOL else f" {flag.kind.name}")
    default = f" (default {flag.default})" if flag.default not in ("", "false") else ""
    text = textwrap.wrap(flag.help + default, help_width - help_indent, break_on_hyphens=False)
    if len(heading) > help_indent - 2:
        return [heading, *(" " * help_indent + line for line in text)]
    first, *others = text
    return [heading.ljust(help_indent) + first, *(" " * help_indent + line for line in others)]
