"""Flags in the manner of Go's pflag: what one is, how a line of them is read, how help shows them.

A source of settings (the command line, the environment, a file) gives texts by flag name, each with
the place where it stands; `resolve` picks the first source that has a flag and turns its texts into
a value.
"""

import difflib
import json
import re
import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any, NamedTuple

from regatta.base.errors import StartError
from regatta.config.durations import parse_duration
from regatta.config.numbers import parse_size, parse_uint
from regatta.config.paths import parse_path
from regatta.config.stray_characters import DASH, quotes_around, reason_for, slip_in


class Given(NamedTuple):
    """The texts that a source gives for a flag, in their order, and their place for errors."""

    texts: Sequence[str]
    place: str  # such as --raft.node-id, or raft.node-id in config.yaml
    advice: str = ""  # a second remedy for a wrong text


Source = Mapping[str, Given]  # by flag name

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
# Labels of up to 63 characters (RFC 1035, 2.3.4); some have underscores all the same.
HOST_NAME = re.compile(r"(?=.{1,253}$)[A-Za-z0-9_][A-Za-z0-9_-]{0,62}(\.[A-Za-z0-9_-]{1,63})*\.?")
quoted_length_max = 200  # of a wrong text in an error
help_width = 100  # columns
help_indent = 38  # where the explanations begin


class Address(NamedTuple):
    """A host, empty for all interfaces, and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"


@dataclass(frozen=True)
class Kind:
    """A type of flag: how help calls it, how an error does, its parser (ValueError refuses)."""

    name: str
    noun: str
    parse: Callable[[str], Any]
    example: str = ""
    # Whether an empty text stands for a value of its own, *empty*, rather than going to the parser.
    has_empty: bool = False
    empty: Any = None
    # Whether the texts of a repeated flag add up, rather than the last one winning.
    repeatable: bool = False
    # Whether the texts are key=value, so that a file may write them as a map.
    is_map: bool = False
    # Whether each text of a repeated flag is parsed by itself, rather than all joined by commas.
    one_by_one: bool = False
    # Whether a wrong text may hold a secret, so that its error must not show it.
    secret: bool = False

    def split(self, text: str) -> list[str]:
        """Return the texts of a repeated flag that stand in one, outside of the command line."""
        if not self.one_by_one:
            return split_list(text)
        lines = text.split("\n") if "\n" in text else text.split()
        return [line.strip() for line in lines if line.strip()]


@dataclass(frozen=True)
class Flag:
    """One flag; *name* without its dashes, *default* as one would type it."""

    name: str
    kind: Kind
    default: str
    help: str


class Values(dict[str, Any]):
    """The value of every flag by its name, and the place that each is from."""

    def __init__(self, flags: Iterable[Flag], sources: Sequence[Source]) -> None:
        """Take each flag from the first of *sources* that has it, else from its default."""
        super().__init__()
        self._places: dict[str, str] = {}
        self.shown: dict[str, str] = {}  # as text, without secrets
        self.given: dict[str, str] = {}  # the places of those that are from a source
        self.warnings: list[str] = []  # of values that are most likely not meant so
        self._defaults: dict[str, str] = {}
        for flag in flags:
            self._defaults[flag.name] = flag.default
            of_default = Given([flag.default], f"--{flag.name}")
            given = next((s[flag.name] for s in sources if flag.name in s), of_default)
            self[flag.name] = resolve_flag(flag, given)
            self._places[flag.name] = given.place
            if given is not of_default:
                self.given[flag.name] = given.place
            text = whole_text(flag.kind, given)
            self.shown[flag.name] = starred if flag.kind.secret and text else text
            if odd := oddity(flag.kind, text, self[flag.name]):
                shown = "what is given" if flag.kind.secret else quoted(text)
                self.warnings.append(f"{given.place}: {shown} is taken as it is, and has {odd}")

    def place(self, name: str) -> str:
        """Return how an error calls the place that the flag's value is from."""
        return self._places[name]

    def is_given(self, name: str) -> bool:
        """Return whether the flag's value is from a source, rather than its default."""
        return name in self.given

    def is_changed(self, name: str) -> bool:
        """Return whether the flag is given, and has another value than by default."""
        return self.is_given(name) and self.shown[name] != self._defaults[name]


def parse_secret(text: str) -> str:
    """Return a text that an HTTP header can carry as it is."""
    if not (text.isascii() and text.isprintable() and text == text.strip()):
        raise ValueError(text)
    return text


def parse_bool(text: str) -> bool:
    """Return the truth that *text* names; ValueError for other words than Go takes."""
    if text not in TRUE + FALSE:
        raise ValueError(text)
    return text in TRUE


def parse_address(text: str) -> Address:
    """Return host and port; an IPv6 host stands in brackets."""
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
    """Return what stands between commas or white space."""
    return without_comment(split_list(text))


def parse_names(text: str) -> tuple[str, ...]:
    """Return what stands between commas; the space around it does not count."""
    return without_comment(part.strip() for part in text.split(",") if part.strip())


def without_comment(parts: Iterable[str]) -> tuple[str, ...]:
    """Return the parts of a list; ValueError if one is a #: the words behind it are no names."""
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
    pairs = (part.partition("=") for part in split_list(text))
    return tuple((name, parse_duration(duration)) for name, _, duration in pairs)


def parse_property(text: str) -> tuple[str, str]:
    """Return the key and the value of key=value; the value may be empty or hold anything."""
    key, equals, value = text.partition("=")
    if not key.strip(" \"'") or key[0] in "\"'" or not equals or "\0" in text:
        raise ValueError(text)
    text.encode()  # what is not UTF-8 has become what can't be encoded, a ValueError as well
    return key.strip(), value


starred = "*" * 10  # in the place of a secret

STRING = Kind("string", "a text", str)
SECRET = Kind("string", "a text of printable ASCII", parse_secret, "YFsOsHSMm4PvNLIV", secret=True)
PATH = Kind("path", "a path", parse_path, "/var/lib/regatta")
BOOL = Kind("bool", "true or false", parse_bool, "true or false")
UINT = Kind("uint", "a whole number below 2^64", parse_uint, "1")
SIZE = Kind("uint", "a size in bytes", parse_size, "512MiB")
DURATION = Kind("duration", "a duration", parse_duration, "300ms, 10s or 1m30s")
ADDRESS = Kind("host:port", "host:port", parse_address, "10.0.0.1:5012", has_empty=True, empty=None)
STRINGS = Kind(
    "strings", "a list", parse_strings, "one,two", has_empty=True, empty=(), repeatable=True
)
# Of tables, which may have a space in them.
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
    "orders=24h,carts=30m",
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


class Flags:
    """A table of flags, by name and in the order in which help lists them."""

    def __init__(
        self, flags: Iterable[Flag], titles: Mapping[str, str], suggestions: Mapping[str, str]
    ) -> None:
        self.by_name: dict[str, Flag] = {}
        for flag in flags:
            if flag.name in self.by_name:
                raise ValueError(f"there are two flags --{flag.name}")
            self.by_name[flag.name] = flag
        # Names that other programs have for the same flags: an unknown flag's error suggests ours.
        self.suggestions = suggestions
        # What help writes above a group, by the part of the names before the dot.
        self.titles = titles

    def read(self, arguments: Sequence[str]) -> tuple[Source, list[str]]:
        """Return the command line as a source, and the arguments that belong to no flag.

        The source has "help" or "version" when that is asked for.

        Raises StartError for an unknown flag or a missing text.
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
                        f"{shown} begins with a dash that is no hyphen",
                        "Word processors make it of two hyphens: type them anew.",
                        usage=True,
                    )
                rest.append(argument)
            else:
                name, equals, text = argument.removeprefix("--").partition("=")
                flag = self.find(argument, name)
                if not equals:
                    text = "true" if flag.kind is BOOL else next_text(waiting, flag)
                texts.setdefault(name, []).append(text)
        return {name: Given(texts[name], f"--{name}") for name in texts}, rest

    def find(self, argument: str, name: str) -> Flag:
        """Return the flag called *name*; StartError that suggests the nearest one if none is."""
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
        """Return the flags as text, in groups by the part of the name before the first dot."""
        lines: list[str] = []
        for group, flags in self.groups().items():
            lines += ["", f"{self.titles[group]}:"]
            for flag in flags:
                lines += help_lines(flag)
        return "\n".join(lines[1:])

    def groups(self) -> dict[str, list[Flag]]:
        """Return the flags by the part of the name before the first dot, "" where there is none."""
        groups: dict[str, list[Flag]] = {}
        for flag in self.by_name.values():
            groups.setdefault(flag.name.rpartition(".")[0], []).append(flag)
        return groups


def next_text(waiting: Iterator[str], flag: Flag) -> str:
    """Return the argument after *flag*; StartError if there is none."""
    text = next(waiting, None)
    if text is None:
        remedy = f"Write --{flag.name}=<{flag.kind.name}>."
        raise StartError(f"--{flag.name} needs a value", remedy, usage=True)
    return text


def resolve_flag(flag: Flag, given: Given) -> Any:
    """Return one flag's value; StartError names the place and the text that could not be read."""
    kind = flag.kind
    if kind.one_by_one:
        return tuple(parsed(flag, text, given) for text in given.texts if text)
    text = whole_text(kind, given)
    return kind.empty if not text and kind.has_empty else parsed(flag, text, given)


def whole_text(kind: Kind, given: Given) -> str:
    """Return the text that counts, without the space around it, such as a CR of Windows."""
    if kind.one_by_one:
        return ",".join(given.texts)
    return (",".join(filter(None, given.texts)) if kind.repeatable else given.texts[-1]).strip()


def parsed(flag: Flag, text: str, given: Given) -> Any:
    """Return the value of *text*; StartError if it has none."""
    kind = flag.kind
    try:
        return kind.parse(text)
    except ValueError:
        shown = "what is given" if kind.secret else quoted(text)
        reason = quotes_around(text) if kind.secret else reason_for(text)
        problem = f"{given.place}: {shown} is not {kind.noun}"
        problem += f": it has {reason}" if reason else ""
        example = flag.default if kind is UINT and int(flag.default) else kind.example
        remedy = f"Write it like {example}. {given.advice}".rstrip()
        raise StartError(problem, remedy, usage=True) from None


def oddity(kind: Kind, text: str, value: Any) -> str:
    """Return what is odd about a text that was taken as it is; empty if nothing is."""
    if kind.secret:
        return quotes_around(text)
    if kind is PATH and value != text:
        return ""
    is_home = kind is PATH and text.startswith("~")
    return "a ~ that is the name of a directory here" if is_home else slip_in(text)


def split_list(text: str) -> list[str]:
    """Return the parts of a list that stands in one text outside of the command line."""
    return text.replace(",", " ").split()


def nearest(name: str, known: Iterable[str], *, cutoff: float = 0.6) -> str | None:
    """Return the one of *known* that *name* may stand for; *cutoff* is 0 for any, 1 for equal.

    One with the same letters comes first, then one with the same last part, in another group.
    """
    names = list(known)
    same = [one for one in names if letters(one) == letters(name)] or [
        one for one in names if letters(last_part(one)) == letters(last_part(name))
    ]
    if len(same) == 1:
        return same[0]
    return next(iter(difflib.get_close_matches(name, names, n=1, cutoff=cutoff)), None)


def last_part(name: str) -> str:
    """Return what a name has behind its last dot."""
    return name.rpartition(".")[2]


def letters(name: str) -> str:
    """Return a name without what people write differently: case, hyphens and underscores."""
    return "".join(filter(str.isalnum, name)).lower()


def quoted(text: str) -> str:
    """Return *text* in quotes and on one line, cut off where it is long."""
    if len(text) > quoted_length_max:
        text = text[:quoted_length_max] + "…"
    return json.dumps(text, ensure_ascii=False)


def help_lines(flag: Flag) -> list[str]:
    """Return the lines that explain one flag."""
    heading = f"  --{flag.name}" + ("" if flag.kind is BOOL else f" {flag.kind.name}")
    default = f" (default {flag.default})" if flag.default not in ("", "false") else ""
    text = textwrap.wrap(flag.help + default, help_width - help_indent, break_on_hyphens=False)
    if len(heading) > help_indent - 2:
        return [heading, *(" " * help_indent + line for line in text)]
    first, *others = text
    return [heading.ljust(help_indent) + first, *(" " * help_indent + line for line in others)]
