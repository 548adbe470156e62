"""Compares --kafka.ttl with the TTL that a table's records were stored with.

A key gets its expiry time when its record is applied, so a changed flag affects only later
records. Each position stores the TTL of the records before it.
"""

from collections.abc import Sequence
from shlex import quote

from regatta.config.topic_settings import TopicSettings
from regatta.kafka.descriptions import unix_ms
from regatta.tables.engine import Engine, Position, due_keys

UNKNOWN, NO_TTL, SEVERAL = 0, -1, -2  # special values of Position.ttl_ms
latest_ms = 2**63 - 1


class StoredTtls:
    """The TTLs that a topic's table was filled with, and the configured one."""

    def __init__(
        self, positions: Sequence[Position], ttl_ms: int, *, has_expiries: bool | None
    ) -> None:
        """*ttl_ms* is 0 for none. *has_expiries* is None if the table is empty."""
        self.configured = ttl_ms or NO_TTL
        # For positions stored by an older version, only the keys show whether a TTL was set.
        if has_expiries is None:
            assumed = self.configured
        else:
            assumed = (ttl_ms or SEVERAL) if has_expiries else NO_TTL
        filled = [position for position in positions if position.applied]
        self._stored = {position.partition: position.ttl_ms or assumed for position in filled}
        self._mixed = {position.partition for position in filled if position.ttl_ms == SEVERAL}
        known = {position.ttl_ms for position in filled} - {UNKNOWN}
        self.differs = bool((known or set(self._stored.values())) - {self.configured})

    def after_records(self, partition: int) -> int:
        """Return the Position.ttl_ms of a partition once more of its records are applied."""
        is_same = self._stored.get(partition, self.configured) == self.configured
        return self.configured if is_same else SEVERAL

    def for_batches(self, partition: int) -> int:
        """Return the Source.ttl_ms of a partition's next batches.

        A stored SEVERAL is not repeated, since that would mark a table that is refilled meanwhile.
        """
        return UNKNOWN if partition in self._mixed else self.after_records(partition)


def stored_ttls(engine: Engine, settings: TopicSettings, ttl_ms: int) -> StoredTtls:
    """Read the TTLs of a topic's table. Raises DataLoss if it is damaged."""
    with engine.snapshot() as snapshot:
        table = snapshot.find(settings.table.encode())
        if table is None:
            return StoredTtls([], ttl_ms, has_expiries=None)
        positions = [
            position
            for position in snapshot.positions(table.group)
            if position.topic == settings.topic
        ]
        has_expiries = bool(due_keys(snapshot, table.table_id, latest_ms, 1, 1))
    return StoredTtls(positions, ttl_ms, has_expiries=has_expiries if table.key_count else None)


def mismatch_warning(settings: TopicSettings, ttl_ms: int) -> str:
    """Return the log message for a table with records that were stored with a different TTL."""
    setting = f"is {ttl_ms / 1000:.15g}s" if ttl_ms else "is not set"
    return (
        f"topic {settings.topic}: --kafka.ttl {setting}, but earlier records were stored with a "
        "different setting, and their keys keep their expiry time, or lack of one, until they are "
        "written again. To apply the setting to all keys, give all nodes the same --kafka.ttl, and "
        f"run `regatta tables refill {quote(settings.table)}`. The new table lacks the keys that "
        "the topic no longer has"
    )


def expiry_time_ms(engine: Engine) -> int:
    """Return the time up to which records have expired. Raises the errors of Engine.time_ms."""
    # The earlier of two clocks, so that a single wrong one deletes nothing.
    return min(engine.time_ms(), unix_ms())
