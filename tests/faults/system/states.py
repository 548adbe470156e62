"""The state of a table, as the model and the observer describe it."""

from collections.abc import Mapping
from typing import NamedTuple

LEASES = b"\xff" * 8 + b"\0lease\0\0"  # a lease is stored as a key with this prefix
GONE = 2**64  # the index of the last state of a deleted table
HISTORY_OFF = 2**64 - 1


class Record(NamedTuple):
    """The value of a key, and all that is stored with it."""

    value: bytes
    created: int = 0
    modified: int = 0
    expires_ms: int = 0
    lease: int = 0

    @property
    def content(self) -> tuple[bytes, bool, int]:
        """What a copy of the record keeps, even if it gets new revisions and a new expiry time."""
        return self.value, self.expires_ms > 0, self.lease


Records = Mapping[bytes, Record]


class Options(NamedTuple):
    """A table's settings; 0 stands for the default."""

    retention_ms: int = 0
    quota_bytes: int = 0
    quota_keys: int = 0


class State(NamedTuple):
    """What a table's name stands for in one cluster. The defaults describe a missing table."""

    exists: bool = False
    records: Mapping[bytes, Record] = {}
    options: Options = Options()
    revision: int = 0
    incarnation: bytes = b""
    offsets: Mapping[int, int] = {}  # of a Kafka topic, by partition
    is_closed: bool = False  # its deletion has begun
    is_followed: bool = False
    is_held: bool = False
    has_diverged: bool = False

    def values(self, prefix: bytes = b"") -> dict[bytes, bytes]:
        """Return what a client reads."""
        return {key: one.value for key, one in selected(self.records, prefix).items()}

    def __str__(self) -> str:
        if not self.exists:
            return "no table"
        options = f" with {self.options}" * any(self.options)
        return f"{shown(self.records)} at revision {self.revision}{options}"


class Sighting(NamedTuple):
    """The state of a replica after an entry of its log."""

    table: str
    group: int
    applied: int  # 0 if the replica is new, and may be waiting for a snapshot
    state: State
    time_ms: int


def selected(records: Records, prefix: bytes) -> dict[bytes, Record]:
    """Return the records with a prefix, without those of leases."""
    return {
        key: record
        for key, record in records.items()
        if key.startswith(prefix) and not key.startswith(LEASES)
    }


def contents(records: Records) -> dict[bytes, tuple[bytes, bool, int]]:
    return {key: record.content for key, record in records.items()}


def lease_key(lease: int) -> bytes:
    return LEASES + lease.to_bytes(8)


def difference(before: State, after: State) -> str:
    """Describe a change, without the keys that stay the same."""
    same = before.records.items() & after.records.items()
    old, new = (one._replace(records=dict(one.records.items() - same)) for one in (before, after))
    return f"{old} -> {new}" + f", {len(same)} unchanged" * bool(same)


def shown(records: Records) -> str:
    """Return records as {key=value@created/modified}, with expiry times and leases."""

    def text(key: bytes, one: Record) -> str:
        pair = f"{key.decode(errors='replace')}={one.value.decode(errors='replace')}"
        pair = f"lease {int.from_bytes(key[-8:])}" if key.startswith(LEASES) else pair
        expiry = f" until {one.expires_ms % 10**8 / 1000}" * bool(one.expires_ms)
        return f"{pair}@{one.created}/{one.modified}{expiry}" + f" lease {one.lease}" * bool(
            one.lease
        )

    return "{" + ", ".join(text(*item) for item in sorted(records.items())) + "}"
