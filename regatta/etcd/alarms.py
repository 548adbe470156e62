"""Decides whether a node has etcd's alarm NOSPACE."""

from regatta.storage import TableState
from regatta.tables.engine import Engine


class SpaceAlarm:
    """Is raised while the disk is nearly full, or a table's quota is."""

    def __init__(self, engine: Engine) -> None:
        self._status = engine.status
        self._cleared = 0, 0  # the group and index of a rejection that no longer counts

    def is_raised(self, table: TableState) -> bool:
        """Return whether the alarm is raised. Call it regularly, to notice that a table shrinks.

        Few tables fill their quota exactly. So a write that it has rejected raises the alarm too,
        until the table gets smaller, or the quota changes.
        """
        quota_bytes, quota_keys = quotas = table.meta.options.quotas
        last = self._status.last_quota_rejection(table.group)
        has_shrunk = table.key_count < last.key_count or table.byte_count < last.byte_count
        if (has_shrunk or quotas != last.quotas) and table.applied_index >= last.log_index:
            self._cleared = last.group, last.log_index
        return (
            self._status.is_disk_full
            or (last.group == table.group and (last.group, last.log_index) != self._cleared)
            or 0 < quota_bytes <= table.charged_bytes
            or 0 < quota_keys <= table.key_count
        )

    def disarm(self, table: TableState) -> None:
        """Forget the writes that were rejected so far."""
        last = self._status.last_quota_rejection(table.group)
        self._cleared = last.group, last.log_index
