"""The metadata of a table, with the fields of mvcc.v1.TableMeta, and its last write."""

from enum import IntEnum
from typing import NamedTuple


class TableRole(IntEnum):
    """Where a table's writes come from."""

    ORDINARY = 0
    KAFKA = 1
    FOLLOWED = 2


class Upstream(NamedTuple):
    """The position of a followed table in the upstream cluster, which accepts its writes."""

    cluster: bytes  # id of the upstream cluster; empty until the initial copy is complete
    revision: int  # 0 until the initial copy is complete
    checksum: int = 0  # checksum of that revision's log entry; 0 if unknown
    has_diverged: bool = False  # the table has changes that the upstream cluster has lost
    was_own: bool = False  # this cluster accepted the writes until the upstream was promoted
    is_held: bool = False  # the table accepts no changes until an operator releases it
    needs_copy: bool = False  # it accepts no log entries until a full copy has replaced it


class Promotion(NamedTuple):
    """Where a table last stopped or began to follow, or a recovered one lost its cluster."""

    revision: int  # the last revision before that
    last_index: int  # index of the last log entry before that
    floor: int = 0  # later revisions are above it; 0 stands for `last_index`

    @property
    def is_recovery(self) -> bool:
        """Whether `regatta recover` has skipped the revisions between `revision` and `floor`."""
        return bool(self.floor) and not self.last_index


class LastWrite(NamedTuple):
    """The time of the last write up to a revision.

    It is the same in all clusters that have the revision. A swap and a raised revision count as
    writes.
    """

    revision: int = 0
    written_ms: int = 0  # 0 if unknown


class TableOptions(NamedTuple):
    """The settings of a table."""

    history_retention_ms: int = 0  # 0 selects the node's default
    quota_bytes: int = 0  # 0 for no limit
    quota_keys: int = 0

    @property
    def quotas(self) -> tuple[int, int]:
        """The limits on bytes and on keys."""
        return self.quota_bytes, self.quota_keys


class KeySpaceState(NamedTuple):
    """The revisions of a table that is served through etcd's API; zeroes for any other table."""

    changed: int = 0  # the revision of the last change to a key
    compacted: int = 0  # that API cannot read earlier revisions


class TableMeta(NamedTuple):
    """The state of a table other than its keys. Only entries of its own log change it."""

    role: int = TableRole.ORDINARY
    upstream: Upstream | None = None  # if the table is followed
    promotion: Promotion | None = None  # if it was promoted, or has handed over
    revision_offset: int = 0  # the revision of a write is its log index plus this offset
    options: TableOptions = TableOptions()
    key_space: KeySpaceState = KeySpaceState()
    is_hidden: bool = False  # it does not exist for clients until it is filled
    has_logical_quota: bool = False  # its revisions do not count against the byte quota

    @property
    def has_stored_size_quota(self) -> bool:
        """Whether the table has a byte quota that counts revisions, as before format 16."""
        return bool(self.options.quota_bytes) and not self.has_logical_quota

    @property
    def is_awaited(self) -> bool:
        """Whether the table is followed and lacks its initial copy, and so cannot be read."""
        return self.upstream is not None and not self.upstream.revision


DEFAULT = TableMeta()
