"""Runs the backup and restore commands against a node."""

import subprocess
from pathlib import Path
from typing import Any

from testing.daemon import Daemon

LAST_BACKUP = "regatta_backup_last_success_timestamp_seconds"


def command(word: str, node: Daemon, directory: Path, *flags: str) -> list[str]:
    return node.asking(word, f"--dir={directory}", *flags)


def run(word: str, node: Daemon, directory: Path, *flags: str, **options: Any) -> tuple[int, str]:
    """Run a command and return its exit code and combined output."""
    directory.mkdir(exist_ok=True)
    done = subprocess.run(
        command(word, node, directory, *flags),
        **{"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True},
        **{"check": False, "timeout": 120, **options},
    )
    return done.returncode, done.stdout
