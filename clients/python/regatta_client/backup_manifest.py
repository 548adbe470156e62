"""The manifest of a backup, and the names of the backups at a location.

Go Regatta's tools read and write the same manifest; this one has additional fields. It is written
last and replaced atomically, so the files that it lists are always complete.
"""

import json
import re
import secrets
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime

from regatta_client.backup_files import SavedTable, files_of, md5, now_ms, to_table

MANIFEST = "manifest.json"
TIME_FORMAT = "%Y%m%dT%H%M%SZ"
NAME = re.compile(r"[0-9]{8}T[0-9]{6}Z-[0-9a-f]{6}")  # of a backup, and of its folder
manifest_bytes_max = 256 << 20
added_files_max = 100_000  # that incremental runs add to a backup; each takes 500 bytes
INVALID = ValueError, KeyError, TypeError, AttributeError, OverflowError, RecursionError, OSError


@dataclass(frozen=True)
class EndedTable:
    """The files of a table until it was deleted, or got a full backup again."""

    table: SavedTable
    ended_ms: int  # when a run noticed that


@dataclass(frozen=True)
class StoredBackup:
    """A full backup with its increments."""

    name: str  # names sort by age
    folder: str  # the name, or "" for the backup at the top of a location
    tables: dict[str, SavedTable] = field(default_factory=dict)
    ended: list[EndedTable] = field(default_factory=list)  # oldest first
    # By file name: the size, and the storage's stamp when the checksum was last known to be right.
    sizes: dict[str, int] = field(default_factory=dict)
    stamps: dict[str, str] = field(default_factory=dict)

    @property
    def chains(self) -> list[SavedTable]:
        """The current and the ended tables, newest first."""
        return [*self.tables.values(), *(chain.table for chain in reversed(self.ended))]

    @property
    def clusters(self) -> set[str]:
        """The known ids of the clusters that the chains were taken at."""
        return {table.cluster for table in self.chains} - {""}

    @property
    def table_names(self) -> set[str]:
        """The names of the current and the ended tables."""
        return {table.name for table in self.chains}

    @property
    def file_names(self) -> set[str]:
        """The names of all files that the backup needs."""
        return files_of(self.chains)

    @property
    def has_keys(self) -> bool:
        """Whether any key can be restored from the backup."""
        return any(table.has_keys for table in self.chains)

    def encode(self, started: str) -> bytes:
        """Return the manifest."""
        content = {
            "started": started,
            "finished": now(),
            "tables": [asdict(table) for table in self.tables.values()],
            "name": self.name,
            "ended": [asdict(chain) for chain in self.ended],
            "sizes": self.sizes,
            "stamps": self.stamps,
        }
        return json.dumps(content, indent=2, ensure_ascii=False).encode() + b"\n"


def decode(manifest: bytes, folder: str, location: object) -> StoredBackup:
    """Parse the manifest of a folder at a location. Raises ValueError."""
    try:
        content = json.loads(manifest)
        tables = {table.name: table for table in map(to_table, content["tables"])}
        name = folder or str(content.get("name"))
        if not is_name(name):
            name = name_for(tables.values())
        return StoredBackup(
            *(name, folder, tables),
            [
                EndedTable(to_table(entry["table"]), int(entry["ended_ms"]))
                for entry in content.get("ended", ())
            ],
            {file: int(size) for file, size in content.get("sizes", {}).items()},
            {file: str(stamp) for file, stamp in content.get("stamps", {}).items()},
        )
    except INVALID as error:
        path = f"{location}/{in_folder(folder, MANIFEST)}"
        raise ValueError(f"invalid manifest {path}: {type(error).__name__} {error}") from None


def now() -> str:
    """Return the current time in the manifest's format."""
    return datetime.fromtimestamp(now_ms() / 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def in_folder(folder: str, name: str) -> str:
    """Return the name of a file relative to the location."""
    return f"{folder}/{name}" if folder else name


def is_name(text: str) -> bool:
    """Return whether a text is the name of a backup."""
    try:
        return bool(NAME.fullmatch(text)) and begun_s(text) >= 0
    except ValueError:
        return False


def begun_s(name: str) -> float:
    """Return the Unix time in the name of a backup."""
    return datetime.strptime(name[:16], TIME_FORMAT).replace(tzinfo=UTC).timestamp()


def new_name(others: Iterable[str]) -> str:
    """Return a name that sorts after all *others*, even if this machine's clock is behind."""
    at_s = max([now_ms() / 1000, *(begun_s(name) + 1 for name in others)])
    return name_at(at_s, secrets.token_hex(3))


def name_for(tables: Iterable[SavedTable]) -> str:
    """Return a name for a backup that has none, since an earlier version has written it."""
    tables = list(tables)
    first_ms = min((table.first_ms for table in tables), default=0)
    digest = md5("".join(table.md5 for table in tables).encode()).hexdigest()
    return name_at(first_ms / 1000, digest[:6])


def name_at(time_s: float, suffix: str) -> str:
    """Return the name of a backup that was begun at a Unix time."""
    return f"{datetime.fromtimestamp(time_s, UTC):{TIME_FORMAT}}-{suffix}"
