"""Where settings are from: the command line, the environment, and a file that is named or found."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from regatta.base.files import hint_on_missing
from regatta.config.config_file import find_files, read_file, searched
from regatta.config.definitions import FLAGS
from regatta.config.environment import read_environment
from regatta.config.flags import Source, resolve_flag, whole_text
from regatta.config.usage import usage_error

# The container image has variables for these, which flags are to replace.
set_by_image = {"raft.node-host-dir", "raft.state-machine-dir"}


def find_sources(
    given: Source, environment: Mapping[str, str]
) -> tuple[list[Source], list[str], Path | None]:
    """Return the sources beside and with the command line, *given*; in their order of precedence.

    Also the warnings of reading them, and the path of the file, None if there is none.
    """
    variables, warnings = read_environment(FLAGS, environment)
    named = named_file(given, variables)
    found = [] if named else find_files(environment)
    if not named:
        hints = filter(None, map(hint_on_missing, searched(environment)))
        warnings += [f"no configuration file is read{hint}" for hint in hints if not found]
    path = named or next(iter(found), None)
    warnings += [f"{other} is not read: {path} was found first" for other in found[1:]]
    sources = [given, variables]
    if path is not None:
        file, more_warnings = read_file(FLAGS, path, is_named=named is not None)
        sources.append(file)
        warnings += more_warnings
    return sources, [*warnings, *overruled(sources)], path


def overruled(sources: Sequence[Source]) -> Iterator[str]:
    """Yield a warning for each setting that counts for nothing, since another source has it too."""
    for name, flag in FLAGS.by_name.items():
        found = [source[name] for source in sources if name in source]
        if not found:
            continue
        first, *others = found
        text = whole_text(flag.kind, first)
        if not flag.kind.repeatable and any(one.strip() != text for one in first.texts):
            yield f"{first.place} is given several times, and only the last one counts"
        for other in others:
            is_of_image = name in set_by_image and other is sources[1].get(name)
            if whole_text(flag.kind, other) != text and not is_of_image:
                yield f"{other.place} does not count: {first.place} says otherwise"


def named_file(*sources: Source) -> Path | None:
    """Return the configuration file that the first of *sources* to name one names."""
    given = next((source["config"] for source in sources if "config" in source), None)
    if given is None:
        return None
    path: str = resolve_flag(FLAGS.by_name["config"], given)
    if not path:
        remedy = "Name a file, or leave it out to have one searched for."
        raise usage_error(f"{given.place} must not be empty", remedy)
    return Path(path)
