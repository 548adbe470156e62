"""The flags with which a read selects its revision, and reports it."""

import argparse
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from regatta.cli.arguments import moments
from regatta.cli.exits import CommandError

if TYPE_CHECKING:
    from regatta_client import Snapshot


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add --at and --revision-file."""
    text = "read the table as it was at a revision or a time, such as 1234, 14:02 or '10m ago'"
    moments.add_flag(parser, "--at", text)
    parser.add_argument(
        "--revision-file",
        metavar="FILE",
        help="write the revision that was read to FILE, for --at, or for --since of watch",
    )


@contextmanager
def snapshot_of(options: argparse.Namespace) -> "Iterator[Snapshot | None]":
    """Yield the argument `at` for reads, and record their revision if the block succeeds.

    Without either flag it is None, which older nodes also support. Raises CommandError.
    """
    path = options.revision_file
    if options.at is None and path is None:
        yield None
        return
    from regatta_client import Snapshot

    snapshot = Snapshot(options.at)
    if path is None:
        yield snapshot
        return
    with file_errors_explained(path):  # fail early, and leave no stale revision if the read fails
        file = open(path, "wb", buffering=0)  # noqa: SIM115
    with file:
        yield snapshot
        with file_errors_explained(path):
            file.write(b"%d\n" % snapshot.revision)


@contextmanager
def file_errors_explained(path: str) -> Iterator[None]:
    """Convert an OSError to a CommandError about the file given by --revision-file."""
    try:
        yield
    except OSError as error:
        raise CommandError(f"--revision-file: cannot write {path}: {error.strerror}") from None
