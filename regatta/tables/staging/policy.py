"""What each purpose of a staged table means: its precedence, its limits, and the state it carries.

The replicas enforce quotas and carry state by the purpose in the log, so changing either needs a
new purpose. `tests/unit/tables/staging` compares their results with these tables.
"""

from enum import Enum, IntEnum
from typing import NamedTuple

from regatta.base import limits


class Purpose(IntEnum):
    """Why a table is staged; as in Command.Restore.Purpose."""

    RESTORE = 1  # also a migration from etcd
    REFILL = 2
    FOLLOWER_COPY = 3  # also a rewind
    UNDELETE = 4
    ROLLBACK = 5
    SYNC = 6
    REPLACEMENT = 7
    DRY_RUN = 8


class StagingPolicy(NamedTuple):
    """The rules of one purpose."""

    noun: str
    rank: int  # it discards a staged table of the same or a lower rank, and others reject it
    idle_s_max: float | None  # then it is discarded; None if it is kept, to be resumed
    is_write: bool = False  # the quota applies, and the changed keys get the revision of the swap
    retries: bool = False  # the node repeats a step that has failed; otherwise its source does
    is_from_client: bool = False  # each request of a client is one step
    ends_following: bool = False  # it may replace the copy that a former leader cluster has left
    reads_history: bool = False  # so it must not make the node trim any for lack of disk space


_node_s, _client_s = limits.rollback_idle_s_max, limits.replacement_idle_s_max
POLICIES = {
    Purpose.FOLLOWER_COPY: StagingPolicy("full copy", 3, None),
    Purpose.RESTORE: StagingPolicy("restore", 3, None, retries=True, ends_following=True),
    Purpose.REFILL: StagingPolicy(
        "refill", 3, limits.refill_idle_s_max, retries=True, ends_following=True
    ),
    Purpose.UNDELETE: StagingPolicy("undelete", 2, _node_s, retries=True, reads_history=True),
    Purpose.ROLLBACK: StagingPolicy(
        "rollback", 2, _node_s, is_write=True, retries=True, reads_history=True
    ),
    Purpose.SYNC: StagingPolicy("sync", 1, _client_s, is_write=True, is_from_client=True),
    Purpose.REPLACEMENT: StagingPolicy(
        "replacement", 1, _client_s, is_write=True, is_from_client=True
    ),
    # It is rejected whenever a replacement is, but has its own slot, and so discards nothing.
    Purpose.DRY_RUN: StagingPolicy("dry run", 1, _client_s, is_write=True, is_from_client=True),
}


def outranks(running: Purpose, starting: Purpose) -> bool:
    """Return whether a staged table rejects another one."""
    return POLICIES[running].rank > POLICIES[starting].rank


class Fate(Enum):
    """What the swap does with a kind of table state."""

    KEPT = "the table keeps its own"
    SOURCE = "it is taken from the backup, the topic, the leader or the deleted table"
    IF_NEW = "the same, but only for a table that is created"
    RESET = "it gets its initial value"


KEPT, SOURCE, IF_NEW, RESET = Fate
# fmt: off
_FATES = {
    #                     restore refill  copy    undelete rollback sync  replacement dry run
    "leases":            (SOURCE, RESET,  SOURCE, SOURCE,  KEPT,    KEPT,  KEPT,      KEPT),
    "key_revisions":     (SOURCE, RESET,  SOURCE, SOURCE,  KEPT,    KEPT,  KEPT,      KEPT),
    "kafka_positions":   (RESET,  SOURCE, RESET,  RESET,   KEPT,    KEPT,  KEPT,      KEPT),
    "history":           (KEPT,   KEPT,   KEPT,   KEPT,    KEPT,    KEPT,  KEPT,      KEPT),
    "incarnation":       (RESET,  RESET,  SOURCE, RESET,   RESET,   RESET, RESET,     KEPT),
    "role":              (RESET,  SOURCE, KEPT,   RESET,   KEPT,    KEPT,  KEPT,      KEPT),
    "upstream":          (RESET,  RESET,  SOURCE, RESET,   RESET,   RESET, RESET,     KEPT),
    "promotion":         (RESET,  RESET,  RESET,  RESET,   RESET,   RESET, RESET,     KEPT),
    "revision_offset":   (RESET,  KEPT,   KEPT,   RESET,   RESET,   RESET, RESET,     KEPT),
    "key_space":         (RESET,  RESET,  SOURCE, RESET,   KEPT,    KEPT,  KEPT,      KEPT),
    "options":           (IF_NEW, KEPT,   KEPT,   IF_NEW,  KEPT,    KEPT,  KEPT,      KEPT),
    "has_logical_quota": (IF_NEW, KEPT,   KEPT,   IF_NEW,  KEPT,    KEPT,  KEPT,      KEPT),
    "is_hidden":         (RESET,  RESET,  RESET,  RESET,   RESET,   RESET, RESET,     KEPT),
}
# fmt: on
FATES = {state: dict(zip(Purpose, row, strict=True)) for state, row in _FATES.items()}
