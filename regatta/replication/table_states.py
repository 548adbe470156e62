"""The states of a followed table on one node, and the transitions between them.

Only the node that leads the table's Raft group copies or streams the table, and only the leader of
the catalogue creates it. On all other nodes the table stays IDLE. Holds and divergence marks are
not states: they are stored in the table's metadata, and apply to the whole cluster.
"""

from enum import Enum


class FollowState(Enum):
    """What this node is doing for a followed table."""

    IDLE = "idle"  # nothing, until `FollowedTable.advance` finds work
    CREATING = "creating"  # adding an empty table to the catalogue
    COPYING = "copying"  # receiving a full copy
    STREAMING = "streaming"  # proposing the leader cluster's log entries
    NEEDS_COPY = "needs_copy"  # the leader cluster no longer has the next entries
    HALTED = "halted"  # the connected node's entries do not fit; another node's may
    DELETING = "deleting"  # the leader cluster has not listed the table for a day


# Every state can also change to IDLE: after an error, or when this node loses the leadership.
TRANSITIONS = {
    FollowState.IDLE: {
        FollowState.CREATING,
        FollowState.COPYING,
        FollowState.STREAMING,
        FollowState.DELETING,
    },
    FollowState.CREATING: set(),
    FollowState.COPYING: {FollowState.NEEDS_COPY},  # a repeated copy failed
    FollowState.STREAMING: {FollowState.NEEDS_COPY, FollowState.HALTED},
    FollowState.NEEDS_COPY: {FollowState.COPYING},
    FollowState.HALTED: set(),
    FollowState.DELETING: set(),
}


def can_change(old: FollowState, new: FollowState) -> bool:
    """Return whether a table may change from one state to another."""
    return new is FollowState.IDLE or new in TRANSITIONS[old]


class Availability(Enum):
    """What a followed table offers to readers and to downstream clusters."""

    AWAITED = "awaited"  # its first copy is not complete
    OFFERED = "offered"  # it is followed, and other clusters can follow it
    STOPPED = "stopped"  # it is not followed until an operator acts
    UNLISTED = "unlisted"  # the leader cluster does not offer it at present
