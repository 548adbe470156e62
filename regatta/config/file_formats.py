"""Parsers for the configuration file formats. Each returns keys and values, possibly nested.

Numbers are returned as written wherever the format allows it, because the meaning of 010 or 1:30
depends on the setting, not on the format. Duplicate keys are rejected.
"""

import json
import re
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import yaml

from regatta.config.stray_characters import slip_on

COMMENT = {"ini": re.compile(r"(?:^|\s)[#;].*"), "env": re.compile(r"(?:^|\s)#.*")}
NULL = "tag:yaml.org,2002:null"
# Matches up to the first closing quote that is followed by nothing but a comment.
IN_QUOTES = {
    "ini": re.compile(r"""(['"])(.*?)\1(?:\s+[#;].*)?"""),
    "env": re.compile(r"""(['"])(.*?)\1(?:\s+#.*)?"""),
}
YAML_REASONS = {
    "mapping values are not allowed here": ": the line is indented too far, or has a colon in an "
    "unquoted string",
    "found character '\\t' that cannot start any token": ": indent with spaces, not tabs",
}
LINE = re.compile(r"\bline ([0-9]+)")
INI_PAIR = re.compile(r"([^=:\s][^=:]*?)\s*[=:]\s*(.*)")
ENV_PAIR = re.compile(r"(?:export\s+)?([^=\s]+)\s*=\s*(.*)")
PROPERTY = re.compile(r"((?:\\.|[^\\=:\s])+)\s*[=:]?\s*(.*)")
PROPERTY_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)")
CONTINUED = re.compile(r"(?<!\\)(?:\\\\)*\\$")
problem_length_max = 300


class FormatError(ValueError):
    """A parse error; str() returns the reason and the location on one line."""

    def __init__(self, problem: str) -> None:
        super().__init__(" ".join(problem.split())[:problem_length_max])


def parse(form: str, text: str) -> Mapping[str, Any]:
    """Return the keys and values of *text* in one of the formats of PARSERS. Raises FormatError."""
    try:
        found = PARSERS[form](text)
    except RecursionError:
        raise FormatError("nesting is too deep") from None
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        first = error.context_mark.line + 1 if error.context_mark else line
        reason = likely_cause(text, first, line) or YAML_REASONS.get(str(error.problem), "")
        raise FormatError(f"{error.problem} (line {line}){reason}") from None
    except (ValueError, yaml.YAMLError) as error:
        lines = map(int, LINE.findall(str(error)))
        raise FormatError(f"{error}{likely_cause(text, *lines)}") from None
    if found is None:
        return {}  # an empty YAML file
    if not isinstance(found, Mapping):
        raise FormatError(f"it contains no keys{likely_cause(text, 1)}")
    return found


def likely_cause(text: str, *numbers: int) -> str:
    """Return the likely cause of an error on these lines or the preceding ones, if detectable."""
    lines = text.split("\n")
    near = [number - back for back in (0, 1) for number in numbers]
    reasons = (slip_on(lines[number - 1]) for number in near if 0 < number <= len(lines))
    return next((f": {reason}" for reason in reasons if reason), "")


class TextLoader(yaml.BaseLoader):
    """Loads YAML with every scalar except null as a string, and rejects duplicate keys."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Return the mapping for *node*."""
        seen: set[str] = set()
        for key, _ in node.value:
            if not isinstance(key, yaml.ScalarNode):
                raise yaml.MarkedYAMLError(
                    problem="a key is not a string", problem_mark=key.start_mark
                )
            if key.value in seen:
                problem = f"duplicate key {key.value}"
                raise yaml.MarkedYAMLError(problem=problem, problem_mark=key.start_mark)
            seen.add(key.value)
        return super().construct_mapping(node, deep)


# Only a plain null or an empty scalar becomes None. YAML's other implicit conversions (010 to 8,
# 1:30 to 90, no to false) are not what the author of a configuration file intends.
TextLoader.add_implicit_resolver(NULL, re.compile(r"(?:~|null|Null|NULL|)\Z"), ["~", "n", "N", ""])
TextLoader.add_constructor(NULL, lambda loader, node: None)


def parse_yaml(text: str) -> Any:
    """Parse a YAML document."""
    return yaml.load(text, TextLoader)


def parse_json(text: str) -> Any:
    """Parse a JSON document."""
    try:
        return json.loads(
            text, parse_int=str, parse_float=str, parse_constant=str, object_pairs_hook=unique
        )
    except json.JSONDecodeError as error:
        # The error is at the bracket, or since Python 3.13 at the comma.
        rest = text[error.pos :].removeprefix(",").lstrip()
        at = len(text) - len(rest)
        if text[:at].rstrip().endswith(",") and rest[:1] in "}]":
            line = text.count("\n", 0, at) + 1
            raise FormatError(f"trailing comma before a closing bracket (line {line})") from None
        raise


def parse_ini(text: str) -> dict[str, str]:
    """Parse an INI file. Each key is prefixed with its section and a dot."""
    pairs, section = [], ""
    for number, line in lines_of(text, "#;"):
        if line.startswith("["):
            name = COMMENT["ini"].sub("", line).rstrip()
            if not name.endswith("]"):
                raise FormatError(f"missing ] after the section name (line {number})")
            section = name[1:-1].strip()
            continue
        key, value = match_pair(INI_PAIR, line, number)
        pairs.append((f"{section}.{key}" if section else key, unquoted(value, "ini", number)))
    return unique(pairs)


def parse_env(text: str) -> dict[str, str]:
    """Parse a file of shell-style variable assignments."""
    pairs = []
    for number, line in lines_of(text, "#"):
        name, value = match_pair(ENV_PAIR, line, number)
        pairs.append((name, unquoted(value, "env", number)))
    return unique(pairs)


def parse_properties(text: str) -> dict[str, str]:
    """Parse a Java properties file."""
    pairs = []
    for number, line in joined(lines_of(text, "#!")):
        key, value = match_pair(PROPERTY, line, number)
        pairs.append((unescaped(key), unescaped(value)))
    return unique(pairs)


PARSERS: dict[str, Callable[[str], Any]] = {
    "yaml": parse_yaml,
    "yml": parse_yaml,
    "json": parse_json,
    "toml": tomllib.loads,
    "properties": parse_properties,
    "ini": parse_ini,
    "env": parse_env,
}


def lines_of(text: str, comment_marks: str) -> Iterator[tuple[int, str]]:
    """Yield the number and the stripped text of every line that is neither empty nor a comment."""
    for number, line in enumerate(text.split("\n"), start=1):
        stripped = line.strip()
        if stripped and stripped[0] not in comment_marks:
            yield number, stripped


def joined(lines: Iterable[tuple[int, str]]) -> Iterator[tuple[int, str]]:
    """Yield the lines, joining each line that ends in a backslash with the next."""
    waiting = iter(lines)
    for number, line in waiting:
        while CONTINUED.search(line):
            line = line[:-1] + next(waiting, (0, ""))[1]
        yield number, line


def match_pair(pattern: re.Pattern[str], line: str, number: int) -> tuple[str, str]:
    """Return the key and the value on a line."""
    found = pattern.fullmatch(line)
    if found is None:
        raise FormatError(f"expected a key and a value (line {number})")
    return found[1], found[2]


def unquoted(value: str, form: str, number: int) -> str:
    """Return a value without its quotes, or without the comment after it."""
    if not value.startswith(("'", '"')):
        return COMMENT[form].sub("", value).rstrip()
    if found := IN_QUOTES[form].fullmatch(value):
        return found[2]
    raise FormatError(f"unterminated quote (line {number})")


def unescaped(text: str) -> str:
    """Return a property key or value with its backslash escapes resolved."""

    def character(found: re.Match[str]) -> str:
        escape = found[1]
        if len(escape) == 5:
            return chr(int(escape[1:], 16))
        return {"n": "\n", "r": "\r", "t": "\t", "f": "\f"}.get(escape, escape)

    return PROPERTY_ESCAPE.sub(character, text)


def unique(pairs: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    """Return the pairs as a dictionary. Raises FormatError for a duplicate key."""
    found: dict[str, Any] = {}
    for key, value in pairs:
        if key in found:
            raise FormatError(f"duplicate key {key}")
        found[key] = value
    return found
