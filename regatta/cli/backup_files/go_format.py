"""Writes backups for the original Regatta.

Its restore supports only puts, and loses the record that crosses each 3 MiB. So each record is
written two times in a row, and records that a later one deletes are left out. It doesn't know
deadlines: pairs that have one stay there for ever.
"""

from collections.abc import Iterator
from pathlib import Path
from struct import Struct

from regatta.pb.mvcc_pb2 import Command
from regatta.tables.backups import snappy_frames
from regatta.tables.backups.snappy_frames import Unpacker
from regatta_client.backup_files import pieces

HEAD = Struct("<Q")
written_bytes = 1 << 20  # at a time


def rewrite_for_original(path: Path) -> None:
    """Rewrite a backup's file. Raises OSError."""
    deletions, new = Deletions(path), path.with_name(f"{path.name}.new")
    try:
        with new.open("wb") as file:
            file.writelines(packed(remaining(path, deletions)))
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)


class Deletions:
    """Which records of a backup are deleted by later ones."""

    def __init__(self, path: Path) -> None:
        self._keys: dict[bytes, int] = {}  # with the number of the last record that deletes it
        self._ranges: list[tuple[bytes, bytes, int]] = []
        for number, (_, command) in enumerate(records(path)):
            if command.type == Command.DELETE and command.range_end:
                self._ranges.append((command.kv.key, command.range_end, number))
            elif command.type == Command.DELETE:
                self._keys[command.kv.key] = number

    def has(self, key: bytes, number: int) -> bool:
        """Tell whether a record is deleted, which puts *key*."""
        return self._keys.get(key, -1) > number or any(
            number < later and low <= key and (high == b"\0" or key < high)
            for low, high, later in self._ranges
        )


def records(path: Path) -> Iterator[tuple[bytes, Command]]:
    """Yield each record of a backup, with its head and as a command."""
    stream, rest = Unpacker(), b""
    for piece in pieces(path):
        stream.add(piece)
        while (found := stream.take()) is not None:
            rest, at = rest + found, 0
            while len(rest) >= at + HEAD.size:
                end = at + HEAD.size + HEAD.unpack_from(rest, at)[0]
                if end > len(rest):
                    break
                yield rest[at:end], Command.FromString(rest[at + HEAD.size : end])
                at = end
            rest = rest[at:]


def remaining(path: Path, deletions: Deletions) -> Iterator[bytes]:
    """Yield each record two times, without those that a later one deletes."""
    for number, (record, command) in enumerate(records(path)):
        if command.type == Command.PUT and not deletions.has(command.kv.key, number):
            yield endless(record, command) * 2


def endless(record: bytes, command: Command) -> bytes:
    """Return a record without its deadline."""
    if not command.kv.deadline_ms:
        return record
    command.kv.ClearField("deadline_ms")
    encoded = command.SerializeToString()
    return HEAD.pack(len(encoded)) + encoded


def packed(found: Iterator[bytes]) -> Iterator[bytes]:
    """Yield records as a stream in Snappy's framed format."""
    yield snappy_frames.stream_identifier
    waiting = bytearray()
    for record in found:
        waiting += record
        if len(waiting) >= written_bytes:
            yield from snappy_frames.pack(bytes(waiting), written_bytes)
            waiting.clear()
    if waiting:
        yield from snappy_frames.pack(bytes(waiting), written_bytes)
