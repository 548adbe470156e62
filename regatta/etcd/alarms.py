"""Decides whether a node has etcd's alarm NOSPACE."""

from regatta.etcd.key_space import KeySpace
from regatta.storage import TableState
from regatta.tables.engine.status import QuotaRejection


class SpaceAlarm:
    """Is raised while the disk is nearly full, or a table's quota is."""

    def __init__(self, space: KeySpace) -> None:
        self._space, self._status = space, space.engine.status
        self._cleared = 0, 0  # the group and index of a rejection that no longer counts
        self._forwarded: QuotaRejection | None = None  # a rejection by the leader cluster
        space.on_quota_exceeded = self._note_forwarded

    def is_raised(self, table: TableState) -> bool:
        """Return whether the alarm is raised. Call it regularly, to notice that a table shrinks.

        Few tables fill their quota exactly. So a write that it has rejected raises the alarm too,
        until the table gets smaller, or the quota changes.
        """
        quota_bytes, quota_keys = table.meta.options.quotas
        last = self._status.last_quota_rejection(table.group)
        if is_outdated(last, table):
            self._cleared = last.group, last.log_index
        if self._forwarded and is_outdated(self._forwarded, table):
            self._forwarded = None
        return (
            self._status.is_disk_full
            or (last.group, last.log_index) != self._cleared
            or self._forwarded is not None
            or 0 < quota_bytes <= table.charged_bytes
            or 0 < quota_keys <= table.key_count
        )

    def disarm(self, table: TableState) -> None:
        """Forget the writes that were rejected so far."""
        last = self._status.last_quota_rejection(table.group)
        self._cleared, self._forwarded = (last.group, last.log_index), None

    def _note_forwarded(self) -> None:
        table = self._space.state()
        sizes = table.key_count, table.byte_count, table.meta.options.quotas
        self._forwarded = QuotaRejection(table.group, table.applied_index, *sizes)


def is_outdated(rejection: QuotaRejection, table: TableState) -> bool:
    """Return whether a table has shrunk since a rejection, has other quotas, or is another one."""
    has_shrunk = table.key_count < rejection.key_count or table.byte_count < rejection.byte_count
    has_changed = has_shrunk or table.meta.options.quotas != rejection.quotas
    return rejection.group != table.group or (
        has_changed and table.applied_index >= rejection.log_index
    )
