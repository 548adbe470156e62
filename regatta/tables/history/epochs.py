"""The ids of clusters, and the revisions that a cluster has for itself once it is promoted.

A promoted cluster takes the id of the one that it replaces, with the next epoch.
"""

import secrets
import struct

# What all epochs have in common, the epoch, and what tells two promotions to one epoch apart.
CLUSTER_ID = struct.Struct(">12sH2s")
# A follower's log begins at a multiple of this, above the revisions of its leader. So its indexes
# can become revisions, and these still only grow.
REVISION_BLOCK = 10**13


def first_id() -> bytes:
    """Return the id for a new cluster."""
    return CLUSTER_ID.pack(secrets.token_bytes(12), 0, bytes(2))


def next_id(replaced: bytes) -> bytes:
    """Return the id for a cluster that takes the place of another one."""
    common, epoch, _ = CLUSTER_ID.unpack(replaced)
    return CLUSTER_ID.pack(common, epoch + 1, secrets.token_bytes(2))


def epoch_of(cluster: bytes) -> int:
    """Return how many promotions have led to an id; 0 for what is no id."""
    return CLUSTER_ID.unpack(cluster)[1] if len(cluster) == CLUSTER_ID.size else 0


def replaces(new: bytes, old: bytes) -> bool:
    """Return whether one cluster was promoted in the place of another one, or of its successors."""
    return new[:12] == old[:12] and epoch_of(new) > epoch_of(old)


def block_of(revision: int) -> int:
    """Return the block of a revision or an index."""
    return revision // REVISION_BLOCK


def log_base(revision: int, depth: int) -> int:
    """Return the index before the log of a follower that is *depth* clusters below the origin.

    Each level has a block of its own, so that it can still be promoted after a level above it.
    """
    return (block_of(revision) + depth) * REVISION_BLOCK
