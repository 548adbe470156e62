"""The configuration file: where it is looked for, and the settings that it gives.

Keys nest at the dots of the flags' names and may be written in any case. Empty values count as not
given. What a key of ours can't be is an error that names file and key; an unknown key is warned of.
"""

import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from regatta.base.errors import StartError
from regatta.base.files import hint_on_missing, is_foreign, is_open_to_others
from regatta.base.saved_text import NotText, decode
from regatta.config.environment import doubles, names_of, source_of
from regatta.config.flags import Flag, Flags, Given, Source, nearest, quoted
from regatta.config.stray_characters import slip_on
from regatta.config.usage import usage_error

# In this order; HCL is only looked for to report that it is not supported.
extensions = ("yaml", "yml", "json", "toml", "hcl", "properties", "ini", "env")
# Only an administrator can put a file there.
administrators_directories = (Path("/etc/regatta"), Path("/config"))
readable = "yaml, yml, json, toml, properties, ini or env"
file_bytes_max = 1 << 20
unknown_keys_shown = 10


def searched(environment: Mapping[str, str]) -> list[Path]:
    """Return where a configuration file is looked for; the first one that is there counts."""
    home = environment.get("HOME")
    own_directories = [*([Path(home, ".regatta")] if home else []), Path()]
    directories = [*administrators_directories, *own_directories]
    return [directory / f"config.{end}" for directory in directories for end in extensions]


def find_files(environment: Mapping[str, str]) -> list[Path]:
    """Return the files that are there, in this order.

    A directory that this user may not look into counts as empty.
    """
    return [path for path in searched(environment) if os.path.isfile(path)]


def read_file(flags: Flags, path: Path, *, is_named: bool = True) -> tuple[Source, list[str]]:
    """Return what the file at *path* gives, and a warning for each unknown key.

    Raises StartError, marked as wrong usage, when it can't be read, a value has the wrong shape, or
    nobody has named the file and others may have written it.
    """
    # Imported here: a node without a file need not wait for YAML.
    from regatta.config import file_formats

    form = path.suffix.removeprefix(".").lower()
    if form not in file_formats.PARSERS:
        raise usage_error(f"{path}: this form of file is not read", f"Write it as {readable}.")
    try:
        tree = file_formats.parse(form, read_text(path, is_named=is_named))
    except file_formats.FormatError as error:
        what_to_do = f"Mend it, or name another file with --config ({readable})."
        raise usage_error(f"{path} is not {form}: {error}", what_to_do) from None
    if form == "env":
        return settings_of_variables(flags, tree, path)
    return settings_of_tree(flags, tree, path)


def read_text(path: Path, *, is_named: bool) -> str:
    """Return the whole text of the file."""
    try:
        with open(path, "rb") as file:
            if not is_named:
                check_writers(path, os.fstat(file.fileno()))
            data = file.read(file_bytes_max + 1)
        if len(data) > file_bytes_max:
            raise usage_error(f"{path} is larger than 1 MiB", "Name a configuration file.")
        return decode(data)
    except OSError as error:
        hint = hint_on_missing(path)
        problem = f"can't read the configuration file {path}: {error.strerror}{hint}"
        remedy = "Name one that can be read with --config."
        raise usage_error(problem, remedy) from None
    except NotText as error:
        raise usage_error(f"{path} can't be read: {error}", "Or name another file.") from None


def check_writers(path: Path, found: os.stat_result) -> None:
    """Refuse a file that was found where others may have put it: settings can name code to load."""
    if path.parent in administrators_directories:
        return
    if is_foreign(found) or is_open_to_others(found):
        problem = f"{path.absolute()} was found, and another user can write to it"
        remedy = f"Start in another directory, or, if it is meant, name it: --config={path}"
        raise usage_error(problem, remedy)


def settings_of_variables(
    flags: Flags, variables: Mapping[str, str], path: Path
) -> tuple[Source, list[str]]:
    """Return the settings of a file of environment variables, whose names have any case."""
    capitals = {name.upper(): text for name, text in variables.items()}
    known = [name for flag in known_flags(flags).values() for name in names_of(flag)]
    unknown = [name for name in capitals if name not in known]
    warnings = [*doubles(flags, capitals, str(path)), *unknown_warnings(unknown, known, path)]
    return source_of(flags, capitals, str(path)), warnings


def settings_of_tree(flags: Flags, tree: Mapping[str, Any], path: Path) -> tuple[Source, list[str]]:
    """Return the settings of nested keys."""
    known = known_flags(flags)
    texts: dict[str, list[str]] = {}
    unknown: list[str] = []
    misplaced: list[str] = []
    seen: set[str] = set()
    for key, value in leaves(tree):
        if key in seen:
            raise usage_error(f"{quoted(key)} is there twice in {path}", "Keep one of the two.")
        seen.add(key)
        flag = owner(known, key)
        if flag is None and any(name.startswith(f"{key}.") for name in known):
            misplaced.append(f"{quoted(key)} in {path} has {shape_of(value)}")
        elif flag is None:
            unknown.append(key)
        else:
            entry = key[len(flag.name) + 1 :]
            texts.setdefault(flag.name, []).extend(texts_of(flag, entry, value, path))
    source = {
        name: Given(found, f"{name} in {path}") for name, found in texts.items() if any(found)
    }
    return source, misplaced + unknown_warnings(unknown, known, path)


def shape_of(value: Any) -> str:
    """Return what stands where the settings of a group should be, and why."""
    if isinstance(value, list):
        return "a list where its settings should be: leave out the hyphens"
    reason = slip_on(text_of(value))
    return "a text where its settings should be" + (f": {reason}" if reason else "")


def known_flags(flags: Flags) -> dict[str, Flag]:
    """Return the flags that a file may set: all but the one that names the file."""
    return {name: flag for name, flag in flags.by_name.items() if name != "config"}


def leaves(tree: Mapping[str, Any], above: str = "") -> Iterator[tuple[str, Any]]:
    """Yield what has a value: the key, with those above it and dots between, and the value."""
    for key, value in tree.items():
        name = f"{above}{key}".lower()
        if isinstance(value, Mapping):
            yield from leaves(value, f"{name}.")
        elif value is not None:
            yield name, value


def owner(known: Mapping[str, Flag], key: str) -> Flag | None:
    """Return the flag that *key* sets, or sets an entry of; None if there is none."""
    if key in known:
        return known[key]
    return next((flag for name, flag in known.items() if key.startswith(f"{name}.")), None)


def texts_of(flag: Flag, entry: str, value: Any, path: Path) -> list[str]:
    """Return the texts that a value comes to; *entry* is its key where it is one of a map."""
    kind = flag.kind
    if entry and not kind.is_map:
        raise wrong_shape(flag, "a map", path)
    if not isinstance(value, list):
        text = text_of(value)
        if entry:
            return [f"{entry}={text}"]
        return kind.split(text) if kind.repeatable else [text]
    if entry or not kind.repeatable:
        raise wrong_shape(flag, "a list", path)
    if any(isinstance(part, list | Mapping) for part in value):
        raise wrong_shape(flag, "a list of lists or maps", path)
    return [text_of(part) for part in value]


def text_of(value: Any) -> str:
    """Return a single value as one would type it."""
    if isinstance(value, bool):
        return "true" if value else "false"
    return "" if value is None else str(value)


def wrong_shape(flag: Flag, shape: str, path: Path) -> StartError:
    """Return the error of a value that has the wrong shape for *flag*."""
    problem = f"{flag.name} in {path}: {shape} is not {flag.kind.noun}"
    return usage_error(problem, f"Write it like {flag.kind.example}.")


def unknown_warnings(unknown: list[str], known: Iterable[str], path: Path) -> list[str]:
    """Return a warning for each unknown key, and one for all that are more than a few."""
    warnings = []
    for key in unknown[:unknown_keys_shown]:
        near = nearest(key, known)
        hint = f": did you mean {near}?" if near else ""
        warnings.append(f"unknown key {quoted(key)} in {path}{hint}")
    if len(unknown) > unknown_keys_shown:
        warnings.append(f"{len(unknown) - unknown_keys_shown} more unknown keys in {path}")
    return warnings
