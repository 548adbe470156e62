"""Selects the revision at which a table is read."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, SupportsIndex, TypeAlias

from regatta_client.arguments import wrong_type

if TYPE_CHECKING:
    from datetime import datetime

At: TypeAlias = "int | datetime | Snapshot"


class Moment(NamedTuple):
    """A revision or a time, as in a request. Both are 0 for the present."""

    revision: int = 0
    time_ms: int = 0

    def encode(self, number: int) -> bytes:
        """Return the field *number* for the revision, or the next field for the time."""
        if self.time_ms:
            return varint((number + 1) << 3) + varint(self.time_ms)
        return varint(number << 3) + varint(self.revision)


class Snapshot:
    """One revision of one table, for the argument `at` of its reads.

    The first read sees the table as of *at*, by default the present, and sets `revision`. Later
    reads see the same revision, as long as the table's history has it.
    """

    def __init__(self, at: int | datetime | None = None) -> None:
        self._wanted = to_moment(at, "at")
        # One entry each. setdefault() lets the first of several threads decide, without a lock.
        self._table: dict[None, bytes] = {}
        self._seen: dict[None, int] = {}

    @property
    def revision(self) -> int:
        """The revision that the reads see; 0 until it is known."""
        return self._seen.get(None, self._wanted.revision)

    def __repr__(self) -> str:
        return f"Snapshot({self.revision or ''})"

    @property
    def _moment(self) -> Moment:
        """What the next read asks for."""
        return Moment(self.revision) if self.revision else self._wanted

    def _settle(self, asked: int, revision: int) -> bool:
        """Record the revision of a read that *asked* for a revision, or for none.

        Return false if a concurrent read has set another, so that this read must be repeated.
        """
        return asked > 0 or self._seen.setdefault(None, revision) == revision


def to_snapshot(at: At | None, table: bytes, name: str = "at") -> Snapshot:
    """Convert the argument called *name*. Raises TypeError or ValueError."""
    if not isinstance(at, Snapshot):
        snapshot = Snapshot()
        snapshot._wanted = to_moment(at, name)
        return snapshot
    if at._table.setdefault(None, table) != table:
        raise ValueError(f"{name}: the snapshot belongs to another table; create one for each")
    return at


def to_moment(at: int | datetime | None, name: str) -> Moment:
    """Convert a revision or a time. A time without a time zone is local."""
    if at is None:
        return Moment()
    if isinstance(at, int | SupportsIndex) and not isinstance(at, bool):
        if not 0 < (revision := at.__index__()) < 1 << 63:
            raise ValueError(f"{name}: must be a revision between 1 and 2**63 - 1")
        return Moment(revision)
    from datetime import UTC, datetime, timedelta  # rarely needed

    if not isinstance(at, datetime):
        remedy = f": write datetime.now() - {name}" if isinstance(at, timedelta) else ""
        raise wrong_type(name, "a revision or a datetime", at, remedy)
    time_ms = (at.astimezone(UTC) - datetime.fromtimestamp(0, UTC)) // timedelta(milliseconds=1)
    if time_ms <= 0:
        raise ValueError(f"{name}: must be a time after the start of 1970")
    return Moment(time_ms=time_ms)


def varint(number: int) -> bytes:
    """Return a number as protobuf encodes it."""
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)
