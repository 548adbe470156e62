"""Computes the keys that a chain of backup files restores, without a node and in bounded memory.

The first file has the table's keys in ascending order, mixed with changes to the keys before them.
All changes go into a temporary database, which sorts them. A second pass over the first file then
merges its ascending keys with the changes.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import chain

from regatta.base import limits
from regatta.base.errors import RegattaError, StartError
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import leases
from regatta.tables.backups.backup_stream import RecordReader
from regatta_client.backup_files import File, Folder, chunks, md5

try:
    import sqlite3
except ImportError:
    raise StartError(
        "--verify needs the module sqlite3", "Use a Python that was built with SQLite."
    ) from None

Record = tuple[bytes, bytes]  # a key and its value
OnRead = Callable[[int], None]  # called with the number of bytes that were just read
NO_END = b"\xff" * (limits.key_bytes_max + 1)  # above all keys
SCHEMA = f"""
PRAGMA journal_mode = OFF;
PRAGMA cache_size = -{limits.verify_cache_bytes // limits.KIB};
CREATE TABLE changes (key BLOB PRIMARY KEY, value BLOB);  -- NULL: deleted
CREATE TABLE deleted_ranges (low BLOB PRIMARY KEY, high BLOB);
"""
CHANGE = "REPLACE INTO changes VALUES (?, ?)"


class NetChanges:
    """The net changes to the ascending keys of a full backup."""

    def __init__(self) -> None:
        self._database = sqlite3.connect("")  # an unlinked file in TMPDIR, once the cache is full
        self._database.executescript(SCHEMA)
        self._last_key = b""  # the last of the ascending keys so far

    def close(self) -> None:
        """Delete the changes."""
        self._database.close()

    def end_first_file(self) -> None:
        """Take all further puts as changes."""
        self._last_key = NO_END

    def add(self, command: Command) -> None:
        """Apply a command of a restore. Renewals change neither keys nor values."""
        if command.type == Command.PUT_BATCH:
            changed = []
            for record in command.batch:
                if (key := record.key) > self._last_key:
                    self._last_key = key
                else:
                    changed.append((key, record.value))
            self._database.executemany(CHANGE, changed)
        elif command.type == Command.DELETE_BATCH:
            keys = (record.key for record in command.batch)
            self._database.executemany(
                CHANGE, ((key, None) for key in keys if key <= self._last_key)
            )
        elif command.type == Command.DELETE:
            high = NO_END if command.range_end == b"\0" else command.range_end
            high = min(high, self._last_key + b"\0")
            # A range leaves out the records of leases.
            self._delete_range(command.kv.key, min(high, leases.PREFIX))
            self._delete_range(max(command.kv.key, leases.PREFIX_END), high)

    def _delete_range(self, low: bytes, high: bytes) -> None:
        if low < high:
            self._database.execute("DELETE FROM changes WHERE key >= ? AND key < ?", (low, high))
            self._database.execute(
                "INSERT INTO deleted_ranges VALUES (?, ?) "
                "ON CONFLICT (low) DO UPDATE SET high = max(high, excluded.high)",
                (low, high),
            )

    def applied_to(self, ascending: Iterator[Record]) -> Iterator[Record]:
        """Yield the records of the restored table in key order."""
        changes = self._database.execute("SELECT key, value FROM changes ORDER BY key")
        changed_key, changed_value = next(changes, (NO_END, None))
        ranges = self._database.execute("SELECT low, high FROM deleted_ranges ORDER BY low")
        (low, high), deleted_below = next(ranges, (NO_END, NO_END)), b""
        for record in chain(ascending, [(NO_END, b"")]):
            key, is_changed = record[0], False
            while changed_key <= key and changed_key != NO_END:
                if changed_value is not None:
                    yield changed_key, changed_value
                is_changed = changed_key == key
                changed_key, changed_value = next(changes, (NO_END, None))
            while low <= key and low != NO_END:
                deleted_below = max(deleted_below, high)
                low, high = next(ranges, (NO_END, NO_END))
            if not is_changed and deleted_below <= key != NO_END:
                yield record


@contextmanager
def replayed(folder: Folder, files: Sequence[File], on_read: OnRead) -> Iterator[Iterator[Record]]:
    """Read all files of a chain, and yield an iterator over the records of the restored table.

    The first file is read twice. Raises ValueError if a file is damaged, OSError and StartError.
    """
    try:
        with closing(NetChanges()) as changes:
            for file in files:
                for command in commands_in(folder, file, on_read):
                    changes.add(command)
                changes.end_first_file()
            yield changes.applied_to(ascending_records(commands_in(folder, files[0], on_read)))
    except sqlite3.Error as error:
        raise StartError(
            f"cannot sort the changes in a temporary file: {error}",
            "Set TMPDIR to a directory with space for the increments.",
        ) from None


def ascending_records(commands: Iterator[Command]) -> Iterator[Record]:
    """Yield the records of a first file that are not changes."""
    last_key = b""
    for command in commands:
        if command.type == Command.PUT_BATCH:
            for record in command.batch:
                if (key := record.key) > last_key:
                    last_key = key
                    yield key, record.value


def commands_in(folder: Folder, file: File, on_read: OnRead) -> Iterator[Command]:
    """Yield the commands that a node would make of a file, and verify its checksum."""
    reader, digest, damage = RecordReader(0, 0), md5(), None
    for chunk in chunks(folder / file.file_name):
        digest.update(chunk)
        on_read(len(chunk))
        if damage is None:
            reader.add(chunk)
            try:
                while steps := reader.take():
                    yield from (Command.FromString(step.command) for step in steps)
            except RegattaError as error:
                damage = error
    if digest.hexdigest() != file.md5:
        raise ValueError(f"file '{file.file_name}' corrupted (checksum mismatch)")
    try:
        if damage is not None:
            raise damage
        reader.check_end()
    except RegattaError as error:
        raise ValueError(f"file '{file.file_name}': {error}") from None
