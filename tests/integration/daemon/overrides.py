"""Overrides values of regatta.base.limits in a daemon and its reader processes."""

import os

from testing.daemon import Daemon


def override_limits(daemon: Daemon, **limits: float) -> None:
    """Set these limits at each later start of *daemon*."""
    directory = daemon.directory / "overrides"
    directory.mkdir()
    lines = [f"limits.{name} = {value!r}" for name, value in limits.items()]
    (directory / "sitecustomize.py").write_text(
        "\n".join(["from regatta.base import limits", *lines])
    )
    paths = filter(None, [str(directory), os.environ.get("PYTHONPATH")])
    daemon.command_prefix = ("env", f"PYTHONPATH={os.pathsep.join(paths)}", *daemon.command_prefix)
