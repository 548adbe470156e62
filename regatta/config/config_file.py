"""Finds the configuration file and reads its settings.

Keys nest at the dots in flag names and are case-insensitive. Empty values count as unset. An
invalid value is an error that names the file and the key; an unknown key causes a warning.
"""

import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from regatta.base.errors import StartError
from regatta.base.files import hint_on_missing, is_foreign, is_open_to_others
from regatta.base.saved_text import NotText, decode
from regatta.config.environment import doubles, names_of, source_of
from regatta.config.flags import Flag, FlagInput, Flags, Source, nearest, quoted
from regatta.config.stray_characters import slip_on
from regatta.config.usage import usage_error

# In search order. HCL files are searched for only to report that they are not supported.
extensions = ("yaml", "yml", "json", "toml", "hcl", "properties", "ini", "env")
# Only an administrator can create files in these directories.
administrators_directories = (Path("/etc/regatta"), Path("/config"))
readable = "yaml, yml, json, toml, properties, ini or env"
file_bytes_max = 1 << 20
unknown_keys_shown = 10


def searched(environment: Mapping[str, str]) -> list[Path]:
    """Return the search path for the configuration file. The first existing file is used."""
    home = environment.get("HOME")
    own_directories = [*([Path(home, ".regatta")] if home else []), Path()]
    directories = [*administrators_directories, *own_directories]
    return [directory / f"config.{end}" for directory in directories for end in extensions]


def find_files(environment: Mapping[str, str]) -> list[Path]:
    """Return the existing configuration files, in search order.

    A directory that the current user cannot access counts as empty.
    """
    return [path for path in searched(environment) if os.path.isfile(path)]


def read_file(flags: Flags, path: Path, *, is_named: bool = True) -> tuple[Source, list[str]]:
    """Return the settings in the file at *path*, and a warning for each unknown key.

    Raises StartError (a usage error) if the file cannot be read, if a value has the wrong type, or
    if the file was found by searching and other users can write to it.
    """
    # Imported here so that a node without a configuration file does not load YAML.
    from regatta.config import file_formats

    form = path.suffix.removeprefix(".").lower()
    if form not in file_formats.PARSERS:
        raise usage_error(f"{path}: unsupported file format", f"Use {readable}.")
    try:
        tree = file_formats.parse(form, read_text(path, is_named=is_named))
    except file_formats.FormatError as error:
        what_to_do = f"Fix the file, or specify another one with --config ({readable})."
        raise usage_error(f"{path} is not valid {form}: {error}", what_to_do) from None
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
            raise usage_error(f"{path} is larger than 1 MiB", "Specify a configuration file.")
        return decode(data)
    except OSError as error:
        hint = hint_on_missing(path)
        problem = f"cannot read the configuration file {path}: {error.strerror}{hint}"
        remedy = "Specify a readable file with --config."
        raise usage_error(problem, remedy) from None
    except NotText as error:
        raise usage_error(f"cannot read {path}: {error}", "Or specify another file.") from None


def check_writers(path: Path, found: os.stat_result) -> None:
    """Reject a discovered file that other users may have written: settings can load code."""
    if path.parent in administrators_directories:
        return
    if is_foreign(found) or is_open_to_others(found):
        problem = f"the configuration file {path.absolute()} is writable by another user"
        remedy = f"Start in another directory or, if you trust the file, pass --config={path}"
        raise usage_error(problem, remedy)


def settings_of_variables(
    flags: Flags, variables: Mapping[str, str], path: Path
) -> tuple[Source, list[str]]:
    """Return the settings in an env file. Variable names are case-insensitive."""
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
            raise usage_error(f"duplicate key {quoted(key)} in {path}", "Remove one of them.")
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
        name: FlagInput(found, f"{name} in {path}") for name, found in texts.items() if any(found)
    }
    return source, misplaced + unknown_warnings(unknown, known, path)


def shape_of(value: Any) -> str:
    """Describe a value that appears in place of a group of settings, with the likely cause."""
    if isinstance(value, list):
        return "a list instead of nested settings: remove the hyphens"
    reason = slip_on(text_of(value))
    return "a string instead of nested settings" + (f": {reason}" if reason else "")


def known_flags(flags: Flags) -> dict[str, Flag]:
    """Return the flags that a file may set: all except --config."""
    return {name: flag for name, flag in flags.by_name.items() if name != "config"}


def leaves(tree: Mapping[str, Any], above: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the full dotted key and the value of each non-null leaf."""
    for key, value in tree.items():
        name = f"{above}{key}".lower()
        if isinstance(value, Mapping):
            yield from leaves(value, f"{name}.")
        elif value is not None:
            yield name, value


def owner(known: Mapping[str, Flag], key: str) -> Flag | None:
    """Return the flag that *key* sets, in whole or as a map entry; None if there is none."""
    if key in known:
        return known[key]
    return next((flag for name, flag in known.items() if key.startswith(f"{name}.")), None)


def texts_of(flag: Flag, entry: str, value: Any, path: Path) -> list[str]:
    """Convert a value to flag strings. *entry* is its key if the value is part of a map."""
    kind = flag.kind
    if entry and not kind.is_map:
        raise wrong_shape(flag, "a map", path)
    if not isinstance(value, list):
        text = text_of(value)
        if entry:
            return [f"{entry}={text}"]
        return kind.split(text) if kind.repeatable else [text]
    if (entry and not kind.has_lists) or not kind.repeatable:
        raise wrong_shape(flag, "a list", path)
    if any(isinstance(part, list | Mapping) for part in value):
        raise wrong_shape(flag, "a list of lists or maps", path)
    texts = [text_of(part) for part in value]
    return [f"{entry}={','.join(texts)}"] if entry else texts


def text_of(value: Any) -> str:
    """Return a scalar as it would be typed on the command line."""
    if isinstance(value, bool):
        return "true" if value else "false"
    return "" if value is None else str(value)


def wrong_shape(flag: Flag, shape: str, path: Path) -> StartError:
    """Return the error for a value of the wrong type for *flag*."""
    problem = f"{flag.name} in {path}: expected {flag.kind.noun}, found {shape}"
    return usage_error(problem, f"Use a value such as {flag.kind.example}.")


def unknown_warnings(unknown: list[str], known: Iterable[str], path: Path) -> list[str]:
    """Return a warning for each of the first unknown keys, and one that counts the rest."""
    warnings = []
    for key in unknown[:unknown_keys_shown]:
        near = nearest(key, known)
        hint = f": did you mean {near}?" if near else ""
        warnings.append(f"unknown key {quoted(key)} in {path}{hint}")
    if len(unknown) > unknown_keys_shown:
        warnings.append(f"{len(unknown) - unknown_keys_shown} more unknown keys in {path}")
    return warnings
