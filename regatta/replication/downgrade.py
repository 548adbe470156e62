"""Rewrites log entries for follower clusters that do not know the commands that add a TTL.

Such a follower would skip these commands, or stop. It receives an older command with the same
effect if there is one, and otherwise has to copy the table again.
"""

import struct

from regatta.base.errors import OutOfRange
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.history.logged_commands import decode_logged

TYPE_FIELDS = [
    Command(type=kind).SerializeToString() for kind in (Command.INCREMENT_WITH_TTL, Command.ADD_TTL)
]
MARK_OTHERWISE, MARK_PART = b"\x02", b"\x03"  # see ext/regatta/storage/_outcomes.pxd
INCREMENT_OUTCOME = struct.Struct(">3xQ")  # mark, size and expiry time; the new value follows


class CannotAddTtl(OutOfRange):
    """A follower needs a full copy, because it cannot give a key its first TTL."""


class CannotHaveKeySpace(OutOfRange):
    """A follower cannot store a table, because it would drop its versions and leases."""

    def __init__(self) -> None:
        super().__init__(
            "the table is served through etcd's API, which this follower does not support: "
            "upgrade all its nodes"
        )


def without_added_ttls(entries: bytes) -> bytes:
    """Return a batch of entries that uses only older commands. Raises CannotAddTtl."""
    if not any(field in entries for field in TYPE_FIELDS):
        return entries
    batch = decode_logged(entries)
    for entry in batch.sequence:
        if entry.type == Command.INCREMENT_WITH_TTL:
            rewrite_increment(entry)
        elif entry.type == Command.ADD_TTL:
            if entry.marks != MARK_OTHERWISE:
                raise CannotAddTtl(
                    "a touch has added a TTL, which this follower can only get by a new copy: "
                    "upgrade all its nodes"
                )
            entry.type, entry.marks = Command.TOUCH, b""
    return batch.SerializeToString()


def rewrite_increment(entry: Command) -> None:
    """Turn an increment into a put of its result, or into a no-op if it was rejected."""
    if entry.marks.startswith(MARK_PART):
        (entry.kv.deadline_ms,) = INCREMENT_OUTCOME.unpack_from(entry.marks)
        entry.type, entry.kv.value = Command.PUT, entry.marks[INCREMENT_OUTCOME.size :]
    else:
        entry.type = Command.DUMMY
    entry.marks, entry.time_ms, entry.by = b"", 0, 0
