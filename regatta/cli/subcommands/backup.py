"""`regatta backup`: backs up the tables of a running node to a directory or to S3."""

import argparse
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.arguments.times import span_s
from regatta.cli.backup_files.common import (
    ResultPrinter,
    add_flags,
    files_explained,
    list_backups,
    location_of,
    parse,
)
from regatta.cli.backup_files.go_format import rewrite_for_original
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.output.text import counted

if TYPE_CHECKING:
    from regatta.cli.backup_files.s3_bucket import Bucket

DESCRIPTION = """\
Back up the tables of a running node to a directory, or to S3-compatible storage. Each table is
saved as a consistent snapshot, and stays writable meanwhile. If the backup fails, the previous one
is kept.

A directory holds one backup, and an S3 path any number. For S3, the endpoint and the credentials
come from the standard AWS variables and files, such as AWS_ENDPOINT_URL and AWS_ACCESS_KEY_ID."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parse(parser(), arguments)
    location, report = location_of(options), ResultPrinter("backing up", as_json=options.json)
    if options.list:
        list_backups(location, as_json=options.json)
    elif isinstance(location, Path):
        to_directory(location, options, report)
    else:
        to_bucket(location, options, report)
    return SUCCESS


def to_directory(directory: Path, options: argparse.Namespace, report: ResultPrinter) -> None:
    """Replace the backup in a directory, or add to it."""
    if options.keep or options.full_every:
        flag = "--keep" if options.keep else "--full-every"
        problem = f"{flag} applies only to S3: a directory holds one backup"
        raise StartError(problem, "Omit the flag, or back up to s3://bucket/path.", usage=True)
    with files_explained("write", directory), connected(options) as client:
        tables = client.backup(
            directory,
            tables=options.table,
            incremental=options.incremental,
            rewrite=rewrite_for_original if options.for_regatta else None,
            listener=report,
        )
    report.result("finished", f"backed up {counted(len(tables), 'table')}", tables=len(tables))


def to_bucket(bucket: "Bucket", options: argparse.Namespace, report: ResultPrinter) -> None:
    """Add a backup to a bucket, and then delete what is no longer needed."""
    from regatta.cli.backup_files.s3_cleanup import clean_up
    from regatta.cli.backup_files.s3_target import BucketTarget

    if options.for_regatta:
        problem = "--for-regatta applies only to a directory, which is all that Go Regatta reads"
        raise StartError(problem, "Back up to a directory.", usage=True)
    incremental = options.incremental or options.full_every is not None
    with files_explained("write", bucket):
        target = BucketTarget(bucket, options.full_every, report)
        with connected(options) as client:
            tables = client.backup(
                target, tables=options.table, incremental=incremental, listener=report
            )

    def on_deleted(folder: str) -> None:
        report.result("deleted", f"deleted {bucket}/{folder}", location=f"{bucket}/{folder}")

    def on_failure(error: Exception) -> None:
        report.note(f"the backup is complete, but the cleanup is not: {error}")

    try:
        clean_up(bucket.patient(), options.keep, on_deleted, on_failure, spared=target.folder)
    except OSError as error:
        on_failure(error)
    url, count = f"{bucket}/{target.folder}", len(tables)
    text = f"backed up {counted(count, 'table')} to {url}"
    report.result("finished", text, tables=count, location=url)


def period_s(text: str) -> float:
    """Parse a positive duration with a unit. Raises ArgumentTypeError."""
    try:
        if (found := span_s(text)) > 0:
            return found
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(f"{text!r} is not a duration such as 24h or 7d")


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta backup", description=DESCRIPTION)
    ways = found.add_mutually_exclusive_group()
    ways.add_argument(
        "--incremental",
        action="store_true",
        help="add only the changes since the last backup",
    )
    ways.add_argument(
        "--for-regatta",
        action="store_true",
        help="write a backup for Go Regatta, whose restore otherwise loses one record per 3 MiB",
    )
    found.add_argument(
        "--full-every",
        type=period_s,
        metavar="DURATION",
        help="S3: like --incremental, but begin a new full backup once the newest is this old",
    )
    found.add_argument(
        "--keep",
        type=number,
        metavar="N",
        help="S3: delete all but the newest N full backups and their increments (default: all)",
    )
    add_flags(found)
    return found
