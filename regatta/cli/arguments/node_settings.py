"""Loads a node's settings from its flags, environment variables and configuration file."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from regatta.base.errors import StartError
from regatta.config import FLAGS, RaftSettings, Settings, load
from regatta.config.flags import Source, Values
from regatta.config.raft import raft_settings
from regatta.config.sources import find_sources


def node_flags_in(arguments: Sequence[str]) -> Source:
    """Parse arguments that must all be node flags. Raises StartError."""
    given, words = FLAGS.read(arguments)
    if words:  # the value of key=value is not shown: it may be a password
        raise StartError(f'unexpected argument: "{words[0].partition("=")[0]}"', usage=True)
    return given


def secrets_in(given: Source) -> list[str]:
    """Return the secrets on a command line."""
    secret = {name for name, flag in FLAGS.by_name.items() if flag.kind.secret}
    return [text for name in secret & given.keys() for text in given[name].texts]


def gather(
    given: Source, environment: Mapping[str, str], *defaults: Source
) -> tuple[Settings, Path | None]:
    """Return the settings from the command line, environment and file, in order of precedence.

    *defaults* have the lowest precedence. Also return the configuration file's path, or None.
    Raises StartError if any source is invalid.
    """
    sources, warnings, path = find_sources(given, environment)
    return load(*sources, *defaults, warnings=warnings), path


def raft_settings_of(given: Source) -> RaftSettings:
    """Return the raft.* settings for these flags, even if other settings are invalid."""
    return raft_settings(raft_values(given))


def raft_values(given: Source) -> Values:
    """Return the values of the flags that describe the node's cluster."""
    sources, _, _ = find_sources(given, os.environ)
    groups = ("raft.", "memberlist.")
    return Values(
        [flag for name, flag in FLAGS.by_name.items() if name.startswith(groups)], sources
    )
