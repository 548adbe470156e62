"""Names and reads the backups under a path of a bucket.

    20261227T140230Z-5f0c1e/                  a full backup and its increments
        manifest.json                         written last, and replaced by each later run
        9d41b7aa03c2-1.bak                    a file, named after the run that wrote it
    running/20261227T140230Z-5f0c1e.9d41b7aa03c2    the lease of a run that adds to that backup

A folder has the format of a backup directory. Its manifest never stops listing a file, and no file
is written twice, so a run cannot damage what an earlier or a concurrent one has stored.
"""

import json
import re
import secrets
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime

from regatta.base import clock, limits
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError
from regatta_client.backup_files import MANIFEST, SavedTable, files_of, now, to_table

LEASES = "running"
TIME_FORMAT = "%Y%m%dT%H%M%SZ"
FOLDER = re.compile(r"[0-9]{8}T[0-9]{6}Z-[0-9a-f]{6}")
FILE = re.compile(r"[0-9a-f]{12}-[0-9]+\.(?:bak|changes)")
LEASE = re.compile(rf"({FOLDER.pattern})\.[0-9a-f]{{12}}")


@dataclass(frozen=True)
class EndedTable:
    """The files of a table until it was deleted, or got a full backup again."""

    table: SavedTable
    ended_ms: int  # when a run noticed that


@dataclass(frozen=True)
class StoredBackup:
    """The manifest of a folder."""

    folder: str
    tables: dict[str, SavedTable] = field(default_factory=dict)
    ended: list[EndedTable] = field(default_factory=list)  # oldest first
    sizes: dict[str, int] = field(default_factory=dict)  # by file name

    @property
    def chains(self) -> list[SavedTable]:
        """The current and the ended tables, newest first."""
        return [*self.tables.values(), *(one.table for one in reversed(self.ended))]

    @property
    def file_names(self) -> set[str]:
        """The names of all files that the backup needs."""
        return files_of(self.chains)

    def encode(self, started: str) -> bytes:
        """Return the manifest."""
        content = {
            "started": started,
            "finished": now(),
            "tables": [asdict(table) for table in self.tables.values()],
            "ended": [asdict(one) for one in self.ended],
            "sizes": self.sizes,
        }
        return json.dumps(content, ensure_ascii=False).encode()


def read_backup(bucket: Bucket, folder: str) -> StoredBackup | None:
    """Return the backup in a folder, or directly at the path if *folder* is empty.

    Return None if there is no manifest. Raises ValueError if it is invalid, or BucketError.
    """
    name = in_folder(folder, MANIFEST)
    try:
        body = bucket.call("get_object", name)["Body"]
    except BucketError as error:
        if error.is_missing:
            return None
        raise
    with bucket.explained():
        text = body.read(limits.s3_manifest_bytes_max) + body.read(1)  # which detects an early end
        body.close()
    try:
        content = json.loads(text)
        return StoredBackup(
            folder,
            {table.name: table for table in map(to_table, content["tables"])},
            [
                EndedTable(to_table(one["table"]), int(one["ended_ms"]))
                for one in content.get("ended", ())
            ],
            {file: int(size) for file, size in content.get("sizes", {}).items()},
        )
    except (
        ValueError,
        KeyError,
        TypeError,
        AttributeError,
        OverflowError,
        RecursionError,
    ) as error:
        problem = f"invalid manifest {bucket}/{name}: {type(error).__name__} {error}"
        raise ValueError(problem) from None


def backups_in(bucket: Bucket, folders: list[str]) -> Iterator[StoredBackup]:
    """Yield the backups of those *folders* that have a manifest. Raises like read_backup()."""
    return filter(None, (read_backup(bucket, folder) for folder in folders))


def in_folder(folder: str, name: str) -> str:
    """Return the name of an object relative to the path."""
    return f"{folder}/{name}" if folder else name


def folders_among(children: list[str]) -> list[str]:
    """Return the names of the backups' folders, newest first."""
    names = (child[:-1] for child in children if child.endswith("/"))
    return sorted(filter(begun_s, filter(FOLDER.fullmatch, names)), reverse=True)


def begun_s(folder: str) -> float:
    """Return the Unix time in a folder's name, or 0 if that is not a valid time."""
    try:
        return datetime.strptime(folder[:16], TIME_FORMAT).replace(tzinfo=UTC).timestamp()
    except ValueError:
        return 0.0


def new_folder(folders: list[str]) -> str:
    """Return a name that sorts after all *folders*, even if this machine's clock is behind."""
    at_s = max([clock.unix_time(), *(begun_s(folder) + 1 for folder in folders[:1])])
    return f"{datetime.fromtimestamp(at_s, UTC):{TIME_FORMAT}}-{secrets.token_hex(3)}"
