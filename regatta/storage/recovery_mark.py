"""Marks a log while a recovery is unfinished, so that no node starts with it.

The mark is in the log directory, since the recovery moves the data to another directory.
"""

import os
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import open_own, sync_directory

file_name = "regatta.recovery"
file_bytes_max = 20  # digits of the highest cluster id


def mark(log_dir: Path, cluster_id: int) -> None:
    """Mark the log: no node starts with it until the recovery has ended."""
    path = log_dir / file_name
    unfinished = path.with_suffix(".new")
    with open(unfinished, "wb", opener=open_own) as file:
        file.write(b"%d" % cluster_id)
        file.flush()
        os.fsync(file.fileno())
    unfinished.replace(path)
    sync_directory(log_dir)


def unmark(log_dir: Path) -> None:
    """Remove the mark, at the end of the recovery."""
    (log_dir / file_name).unlink()
    sync_directory(log_dir)


def marked(log_dir: Path) -> int | None:
    """Return the id of the cluster that an unfinished recovery creates, None if there is none.

    Raises StartError if the mark cannot be read.
    """
    path = log_dir / file_name
    if not os.path.lexists(path):
        return None
    try:
        with open(path, "rb", opener=open_own) as file:
            text = file.read(file_bytes_max)
    except OSError as error:
        raise StartError(f"cannot read {path}: {error.strerror}") from None
    return int(text) if text.isdigit() else 0


def check_ended(log_dir: Path) -> None:
    """Raise StartError if a recovery was begun and has not ended."""
    if (cluster_id := marked(log_dir)) is not None:
        raise StartError(
            f"`regatta recover` was interrupted while creating cluster {cluster_id}",
            "Run it again with the same flags.",
        )
