"""The settings of a node, by the flags, variables and file that it is started with."""

import os
from collections.abc import Mapping
from pathlib import Path

from regatta.config import FLAGS, RaftSettings, Settings, load
from regatta.config.flags import Source, Values
from regatta.config.raft import raft_settings
from regatta.config.sources import find_sources


def secrets_in(given: Source) -> list[str]:
    """Return the secrets on a command line."""
    secret = {name for name, flag in FLAGS.by_name.items() if flag.kind.secret}
    return [text for name in secret & given.keys() for text in given[name].texts]


def gather(
    given: Source, environment: Mapping[str, str], *defaults: Source
) -> tuple[Settings, Path | None]:
    """Return the settings of command line, environment and file, in this order of precedence.

    *defaults* come last. The path is that of the file, None if there is none. Raises StartError for
    what is wrong in any of them.
    """
    sources, warnings, path = find_sources(given, environment)
    return load(*sources, *defaults, warnings=warnings), path


def raft_settings_of(given: Source) -> RaftSettings:
    """Return the raft.* settings of a node with these flags, even if other settings are wrong."""
    sources, _, _ = find_sources(given, os.environ)
    needed = [flag for name, flag in FLAGS.by_name.items() if name.startswith("raft.")]
    return raft_settings(Values(needed, sources))
