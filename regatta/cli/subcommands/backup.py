"""`regatta backup`: backs up the tables of a running node to a directory or to S3."""

import argparse
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.arguments.times import span_s
from regatta.cli.backup_files.common import (
    ResultPrinter,
    add_flags,
    files_explained,
    parse,
    print_list,
    storage_of,
)
from regatta.cli.backup_files.go_format import rewrite_for_go_regatta
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS, CommandError
from regatta.cli.output.text import counted
from regatta_client.backup_directory import DirectoryStorage
from regatta_client.backup_files import Folder
from regatta_client.backup_manifest import StoredBackup
from regatta_client.backup_reader import BackupReader
from regatta_client.backup_storage import Storage
from regatta_client.backup_writer import BackupPolicy, BackupWriter
from regatta_client.blocking.backup import prepare

if TYPE_CHECKING:
    from regatta.cli.backup_files.verifying import Verifier
    from regatta_client import Client

USAGE = "[DIRECTORY | s3://BUCKET/PATH] [--incremental] [--keep N] [--verify] [flags]"
DESCRIPTION = """\
Back up the tables of a running node to a directory, or to S3-compatible storage. Each table is
saved as a consistent snapshot, and stays writable meanwhile. If the backup fails, the earlier ones
are kept.

In a directory, a full backup replaces the previous one of the same cluster, unless --keep is given.
No other backup is deleted without --keep. For S3, the endpoint and the credentials come from the
standard AWS variables and files, such as AWS_ENDPOINT_URL and AWS_ACCESS_KEY_ID."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parse(parser(), arguments)
    report = ResultPrinter("backing up", options)
    is_incremental = options.incremental or options.full_every is not None
    only_verifies = options.verify and not is_incremental
    storage = storage_of(
        *(options, report),
        may_create=not (options.list or only_verifies),
        rewrite=rewrite_for_go_regatta if options.for_regatta else None,
    )
    check_flags(options, storage, only_verifies=only_verifies)
    if options.list:
        print_list(storage, report, options)
    elif only_verifies:
        with report:
            verify_all(storage, options, report)
    else:
        policy = BackupPolicy(is_incremental, options.full_every, options.keep)
        with report:
            back_up(storage, policy, options, report)
    return SUCCESS


def check_flags(options: argparse.Namespace, storage: Storage, *, only_verifies: bool) -> None:
    """Raise StartError if the flags contradict each other or the location."""
    if options.list and options.verify:
        raise StartError("--list and --verify cannot be combined", "Give only one.", usage=True)
    if options.list:
        return
    if only_verifies and (options.keep or options.for_regatta):
        problem = (
            f"{'--keep' if options.keep else '--for-regatta'} does not apply to --verify alone"
        )
        raise StartError(problem, "Take the backup first, and then verify it.", usage=True)
    if options.for_regatta and not isinstance(storage, DirectoryStorage):
        problem = "--for-regatta applies only to a directory, which is all that Go Regatta reads"
        raise StartError(problem, "Back up to a directory.", usage=True)
    if options.for_regatta and options.full_every is not None:
        problem = (
            "--for-regatta cannot be combined with --full-every: Go Regatta reads no increments"
        )
        raise StartError(problem, "Omit --full-every.", usage=True)


def back_up(
    storage: Storage, policy: BackupPolicy, options: argparse.Namespace, report: ResultPrinter
) -> None:
    """Take a backup, verify it if that was requested, and delete what is no longer needed."""

    def verify(backup: StoredBackup) -> None:
        verifier = verifier_for(storage, storage, options, client, report)
        verifier.verify(replace(backup, ended=[]), is_newest=True)
        check_outcome(verifier, "No earlier backup was deleted. Take a full backup.")

    writer = BackupWriter(storage, policy, report, verify if options.verify else None)
    with files_explained("write", storage), connected(options) as client:
        count = len(client.backup(writer, tables=options.table, listener=report))
    report.summary = {"location": writer.location, "deleted": list(writer.deleted)}
    for location in writer.deleted:
        report.result("deleted", f"deleted {location}", location=location)
    place = "" if writer.location == str(storage) else f" to {writer.location}"
    text = f"backed up {counted(count, 'table')}{place}"
    report.result("finished", text, tables=count, location=writer.location)


def verify_all(storage: Storage, options: argparse.Namespace, report: ResultPrinter) -> None:
    """Verify all backups at a location, oldest first."""
    with files_explained("read", storage), ExitStack() as stack:
        reader = BackupReader(storage, report)
        backups = list(reader.backups(skips_invalid=True))
        if not backups:
            reader.newest()  # raises
        if options.table and not reader.invalid_count:
            reader.names(options.table, None)  # raises for a table that no backup has
        client = client_if_any(options, backups[:1], report, stack)
        verifier = verifier_for(storage, reader, options, client, report)
        verifier.failed_count += reader.invalid_count
        for backup in reversed(backups):
            verifier.verify(backup, is_newest=backup is backups[0])
    check_outcome(verifier, "Take a full backup, and keep the earlier ones until it is verified.")
    count = verifier.verified_count
    within = f" in {len(backups)} backups" if len(backups) > 1 else ""
    report.result("finished", f"verified {counted(count, 'table')}{within}", tables=count)


def client_if_any(
    options: argparse.Namespace,
    backups: list[StoredBackup],
    report: ResultPrinter,
    stack: ExitStack,
) -> "Client | None":
    """Return a client if the user has named a cluster to compare *backups* with.

    One that only a variable or a context names may be the lost cluster, or an unrelated one.
    """
    if options.address is not None or options.context is not None:
        client = stack.enter_context(connected(options))
        client.status()  # fail before the files are read
        return client
    if not target.has_default_address():
        return None
    found = target.find(options)
    try:
        with connected(options, found) as client:
            cluster = prepare(client._nodes).cluster.hex()
    except CommandError as error:
        report.note(f"the backup is not compared with the cluster: {error}")
        return None
    if not all(
        table.may_be_from(cluster) for backup in backups for table in backup.tables.values()
    ):
        report.note("the backup is not compared with the cluster: it is from another one")
        return None
    return stack.enter_context(connected(options, found))


def verifier_for(
    storage: Storage,
    folder: Folder,
    options: argparse.Namespace,
    client: "Client | None",
    report: ResultPrinter,
) -> "Verifier":
    """Return a verifier. Its modules take a while to load."""
    from regatta.cli.backup_files.verifying import Verifier

    return Verifier(storage, folder, options.table, client, report)


def check_outcome(verifier: "Verifier", remedy: str) -> None:
    """Raise StartError unless all chains were sound."""
    if verifier.failed_count:
        total = counted(verifier.failed_count + verifier.verified_count, "table")
        raise StartError(f"the verification failed for {verifier.failed_count} of {total}", remedy)


def period_s(text: str) -> float:
    """Parse a positive duration with a unit. Raises ArgumentTypeError."""
    try:
        if (found := span_s(text)) > 0:
            return found
    except ValueError:
        pass
    raise argparse.ArgumentTypeError(f"{text!r} is not a duration above 0, such as 24h or 7d")


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta backup", USAGE, description=DESCRIPTION)
    ways = found.add_mutually_exclusive_group()
    ways.add_argument(
        "--incremental",
        action="store_true",
        help="add the changes since the last run to the newest backup, or take the first one",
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
        help="like --incremental, but begin a new full backup once the newest is this old",
    )
    found.add_argument(
        "--keep",
        type=number,
        metavar="N",
        help="delete all but the cluster's newest N full backups and their increments",
    )
    found.add_argument(
        "--verify",
        action="store_true",
        help="replay the stored backups, and compare them with the cluster if an address is given; "
        "with --incremental or --full-every, take a backup first and verify only that backup",
    )
    add_flags(found)
    return found
