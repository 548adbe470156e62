"""Collects the sources of settings: the command line, the environment and a configuration file."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from regatta.base.files import hint_on_missing
from regatta.config.config_file import find_files, read_file, searched
from regatta.config.definitions import FLAGS
from regatta.config.environment import read_defaults, read_environment
from regatta.config.flags import Source, resolve_flag, whole_text
from regatta.config.usage import usage_error

# The container image sets these through variables, so overriding them causes no warning.
set_by_image = {"raft.node-host-dir", "raft.state-machine-dir"}


def find_sources(
    given: Source, environment: Mapping[str, str]
) -> tuple[list[Source], list[str], Path | None]:
    """Return all sources in order of precedence, starting with the command line, *given*.

    Also return the warnings from reading them, and the configuration file's path or None.
    """
    variables, warnings = read_environment(FLAGS, environment)
    named = named_file(given, variables)
    found = [] if named else find_files(environment)
    if not named:
        hints = filter(None, map(hint_on_missing, searched(environment)))
        warnings += [f"no configuration file was found{hint}" for hint in hints if not found]
    path = named or next(iter(found), None)
    warnings += [f"{other} is ignored: {path} was found first" for other in found[1:]]
    sources = [given, variables]
    if path is not None:
        file, more_warnings = read_file(FLAGS, path, is_named=named is not None)
        sources.append(file)
        warnings += more_warnings
    return [*sources, read_defaults(environment)], [*warnings, *overruled(sources)], path


def overruled(sources: Sequence[Source]) -> Iterator[str]:
    """Yield a warning for each value that is overridden by a repeated flag or another source."""
    for name, flag in FLAGS.by_name.items():
        found = [source[name] for source in sources if name in source]
        if not found:
            continue
        first, *others = found
        text = whole_text(flag.kind, first)
        if not flag.kind.repeatable and any(other.strip() != text for other in first.texts):
            yield f"{first.place} is given more than once; only the last value is used"
        for other in others:
            is_of_image = name in set_by_image and other is sources[1].get(name)
            if whole_text(flag.kind, other) != text and not is_of_image:
                yield f"{other.place} is ignored: {first.place} overrides it"


def named_file(*sources: Source) -> Path | None:
    """Return the configuration file named by the first of *sources* that sets --config."""
    given = next((source["config"] for source in sources if "config" in source), None)
    if given is None:
        return None
    path: str = resolve_flag(FLAGS.by_name["config"], given)
    if not path:
        remedy = "Specify a file, or omit the setting to search the default locations."
        raise usage_error(f"{given.place} must not be empty", remedy)
    return Path(path)
