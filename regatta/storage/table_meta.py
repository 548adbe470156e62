"""The metadata of a table. The fields are those of mvcc.v1.TableMeta."""

from enum import IntEnum
from typing import NamedTuple


class TableRole(IntEnum):
    """Where a table's writes come from."""

    ORDINARY = 0
    KAFKA = 1
    FOLLOWED = 2


class Upstream(NamedTuple):
    """The position of a followed table in the cluster that takes its writes."""

    cluster: bytes  # the id of that cluster; empty until the first copy is complete
    revision: int  # 0 until then
    checksum: int = 0  # of the log entry of that revision; 0 if unknown
    has_diverged: bool = False  # the table has changes that the upstream cluster has lost
    was_own: bool = False  # this cluster took the writes until the upstream cluster was promoted
    is_held: bool = False  # the table takes no changes until an operator releases it


class Promotion(NamedTuple):
    """Where a promoted table stopped following, or a recovered one lost its cluster."""

    revision: int  # the last upstream revision
    last_index: int  # of the log entries that belong to the upstream cluster
    floor: int = 0  # the table's own revisions are above it; 0 stands for `last_index`

    @property
    def is_recovery(self) -> bool:
        """Whether `regatta recover` has skipped the revisions between `revision` and `floor`."""
        return bool(self.floor) and not self.last_index


class TableOptions(NamedTuple):
    """The settings of a table; 0 selects the node's default."""

    history_retention_ms: int = 0
    quota_bytes: int = 0


class TableMeta(NamedTuple):
    """The state of a table besides its pairs. Only entries of its own log change it."""

    role: int = TableRole.ORDINARY
    upstream: Upstream | None = None  # if the table is followed
    promotion: Promotion | None = None  # if it was promoted
    revision_offset: int = 0  # the revision of a write is its log index plus this offset
    options: TableOptions = TableOptions()

    @property
    def is_awaited(self) -> bool:
        """Whether the table is followed and lacks its first copy, so that it can't be read."""
        return self.upstream is not None and not self.upstream.revision


DEFAULT = TableMeta()
