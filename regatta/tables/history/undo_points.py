"""The catalogue's record of the revisions that are protected, so that a change can be undone.

It is updated like the membership record. Unlike a table's own log, the catalogue outlives a deleted
table, and an entry in it takes no revision.
"""

import struct
import zlib
from collections.abc import Iterable
from typing import NamedTuple

from regatta.base import limits
from regatta.pb.mvcc_pb2 import Command, KeyValue

HEAD = struct.Struct(">QI")  # the index of the entry that wrote the record; CRC-32 of the points
POINT = struct.Struct("<QQQB")  # as in UndoPoint, and the size of the name that follows
key = b"\x04undo"  # used in log entries instead of a table name


class UndoPoint(NamedTuple):
    """The state of a table before a change."""

    name: bytes
    revision: int
    until_ms: int
    byte_count: int  # the history that the change was expected to add

    def covers(self, other: "UndoPoint") -> bool:
        """Return whether another point of the same table adds nothing to this one."""
        return (
            self.revision == other.revision
            and self.until_ms >= other.until_ms
            and self.byte_count >= other.byte_count
        )


def read(stored: bytes) -> list[UndoPoint]:
    """Return the points in a record, including expired ones; none if it is damaged."""
    if len(stored) < HEAD.size or HEAD.unpack_from(stored)[1] != zlib.crc32(stored[HEAD.size :]):
        return []
    points, at = [], HEAD.size
    while at + POINT.size <= len(stored):
        *numbers, name_size = POINT.unpack_from(stored, at)
        at += POINT.size + name_size
        points.append(UndoPoint(stored[at - name_size : at], *numbers))
    return points


def replace_command(before: bytes, points: Iterable[UndoPoint]) -> Command:
    """Return the command that replaces the stored record *before*, which may be empty."""
    content = b"".join(POINT.pack(*point[1:], len(point.name)) + point.name for point in points)
    index = HEAD.unpack_from(before.ljust(HEAD.size, b"\0"))[0]
    value = HEAD.pack(index, zlib.crc32(content)) + content
    return Command(type=Command.PUT, kv=KeyValue(key=key, value=value))


def by_name(points: Iterable[UndoPoint], now_ms: int) -> dict[bytes, list[UndoPoint]]:
    """Return the points that have not expired, by table and in the order of their revisions."""
    found: dict[bytes, list[UndoPoint]] = {}
    for point in sorted(point for point in points if point.until_ms > now_ms):
        found.setdefault(point.name, []).append(point)
    return found


def merged(own: Iterable[UndoPoint], others: Iterable[UndoPoint], now_ms: int) -> list[UndoPoint]:
    """Return the sorted points that have not expired, with as many *others* as the limits allow."""
    found = by_name(own, now_ms)
    count = sum(map(len, found.values()))
    for point in others:
        old = found.get(point.name, [])
        if point.until_ms <= now_ms or any(other.covers(point) for other in old):
            continue
        new = [*(other for other in old if not point.covers(other)), point]
        new_count = count + len(new) - len(old)
        if len(new) <= limits.undo_points_per_table_max and new_count <= limits.undo_points_max:
            found[point.name], count = new, new_count
    return sorted(point for some in found.values() for point in some)
