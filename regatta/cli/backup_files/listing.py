"""Prints the backups at a location, for --list."""

import argparse
import json
from collections.abc import Iterable
from typing import NamedTuple

from regatta.base.printable import printable
from regatta.cli.output import results
from regatta.cli.output.columns import aligned
from regatta.cli.output.text import print_text, time_text
from regatta_client.backup_files import md5
from regatta_client.backup_manifest import StoredBackup
from regatta_client.backup_reader import BackupReader, end_ms, rounded_up
from regatta_client.backup_storage import Storage, location_of

cluster_digits = 8


class ListedBackup(NamedTuple):
    """A full backup with its increments."""

    location: str  # as `regatta restore` takes it
    from_ms: int  # 0 if it is unknown
    to_ms: int
    tables: int
    bytes: int
    clusters: list[str]  # short forms of the ids of the clusters that it was taken at


def list_backups(reader: BackupReader, options: argparse.Namespace) -> None:
    """Print one line for each backup, oldest first. Raises OSError."""
    backups = [describe(reader.storage, backup) for backup in reader.backups(skips_invalid=True)][
        ::-1
    ]
    if results.is_json(options):
        results.print_result(options, list(map(json_fields, backups)))
        return
    lines: Iterable[str]
    if options.json:
        lines = (json.dumps({"event": "backup", **backup._asdict()}) for backup in backups)
    else:
        header = "BACKUP", "FROM", "TO", "TABLES", "BYTES", "CLUSTER"
        lines = aligned([header, *map(row_of, backups)])
    for line in lines:
        print_text(line)


def json_fields(backup: ListedBackup) -> dict[str, object]:
    """Return the fields of -o json, in which `tables` is never a number."""
    fields = backup._asdict()
    fields["table_count"] = fields.pop("tables")
    return fields


def describe(storage: Storage, backup: StoredBackup) -> ListedBackup:
    """Return the summary of a backup."""
    chains, size = backup.chains, sum(backup.sizes.values())
    if unsized := backup.file_names - backup.sizes.keys():  # in a directory of an earlier version
        size += sum(file.size for file in storage.stat(backup.folder, unsized).values())
    first_ms = min((table.first_ms for table in chains), default=0)
    return ListedBackup(
        location=location_of(storage, backup.folder),
        from_ms=min(rounded_up(first_ms), end_ms(backup)),
        to_ms=end_ms(backup),
        tables=len({table.name for table in chains}),
        bytes=size,
        clusters=sorted({short_form(table.cluster) for table in chains if table.cluster}),
    )


def short_form(cluster: str) -> str:
    """Return a digest of a cluster id, whose first digits stay the same in a promotion."""
    return str(md5(cluster.encode()).hexdigest()[:cluster_digits])


def row_of(backup: ListedBackup) -> list[str]:
    """Return the columns of a backup."""
    times = [time_text(at_ms) if at_ms else "-" for at_ms in (backup.from_ms, backup.to_ms)]
    counts = f"{backup.tables:,}", f"{backup.bytes:,}"
    return [printable(backup.location), *times, *counts, ",".join(backup.clusters) or "-"]
