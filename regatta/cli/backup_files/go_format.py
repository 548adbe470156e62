"""Writes backups that Go Regatta can restore.

Go Regatta's restore supports only puts, and loses the record that crosses each 3 MiB boundary. Each
record is therefore written twice in a row, and records that are deleted later are omitted. Go
Regatta has no TTLs, so keys restored there never expire.
"""

from collections.abc import Iterator
from pathlib import Path
from struct import Struct

from regatta.pb.mvcc_pb2 import Command
from regatta.tables.backups import snappy_frames
from regatta.tables.backups.snappy_frames import Unpacker
from regatta_client.backup_files import chunks

HEAD = Struct("<Q")
chunk_bytes = 1 << 20  # size of each write


def rewrite_for_go_regatta(path: Path) -> None:
    """Rewrite a backup file in place for Go Regatta. Raises OSError."""
    deletions, new = Deletions(path), path.with_name(f"{path.name}.new")
    try:
        with new.open("wb") as file:
            file.writelines(compress_records(surviving_records(path, deletions)))
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)


class Deletions:
    """An index of the delete records in a backup."""

    def __init__(self, path: Path) -> None:
        self._keys: dict[bytes, int] = {}  # key -> number of the last record that deletes it
        self._ranges: list[tuple[bytes, bytes, int]] = []
        for number, (_, command) in enumerate(records(path)):
            if command.type == Command.DELETE and command.range_end:
                self._ranges.append((command.kv.key, command.range_end, number))
            elif command.type == Command.DELETE:
                self._keys[command.kv.key] = number

    def is_deleted_after(self, key: bytes, number: int) -> bool:
        """Return whether *key* is deleted after record *number*."""
        return self._keys.get(key, -1) > number or any(
            number < later and low <= key and (high == b"\0" or key < high)
            for low, high, later in self._ranges
        )


def records(path: Path) -> Iterator[tuple[bytes, Command]]:
    """Yield each record of a backup, both raw (with its length prefix) and decoded."""
    stream, rest = Unpacker(), b""
    for chunk in chunks(path):
        stream.add(chunk)
        while (found := stream.take()) is not None:
            rest, at = rest + found, 0
            while len(rest) >= at + HEAD.size:
                end = at + HEAD.size + HEAD.unpack_from(rest, at)[0]
                if end > len(rest):
                    break
                yield rest[at:end], Command.FromString(rest[at + HEAD.size : end])
                at = end
            rest = rest[at:]


def surviving_records(path: Path, deletions: Deletions) -> Iterator[bytes]:
    """Yield each put record twice, omitting keys that are deleted later."""
    for number, (record, command) in enumerate(records(path)):
        if command.type == Command.PUT and not deletions.is_deleted_after(command.kv.key, number):
            yield without_expiry(record, command) * 2


def without_expiry(record: bytes, command: Command) -> bytes:
    """Return a record with its expiry time removed."""
    if not command.kv.deadline_ms:
        return record
    command.kv.ClearField("deadline_ms")
    encoded = command.SerializeToString()
    return HEAD.pack(len(encoded)) + encoded


def compress_records(found: Iterator[bytes]) -> Iterator[bytes]:
    """Yield records as a stream in Snappy's framed format."""
    yield snappy_frames.stream_identifier
    waiting = bytearray()
    for record in found:
        waiting += record
        if len(waiting) >= chunk_bytes:
            yield from snappy_frames.pack(bytes(waiting), chunk_bytes)
            waiting.clear()
    if waiting:
        yield from snappy_frames.pack(bytes(waiting), chunk_bytes)
