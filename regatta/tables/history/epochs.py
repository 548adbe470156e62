"""Cluster ids.

A promoted cluster takes the id of the one that it replaces, with the next epoch.
"""

import secrets
import struct

# A prefix shared by all epochs, the epoch, and random bytes that distinguish promotions to it.
CLUSTER_ID = struct.Struct(">12sH2s")


def first_id() -> bytes:
    """Return the id for a new cluster."""
    return CLUSTER_ID.pack(secrets.token_bytes(12), 0, bytes(2))


def next_id(replaced: bytes) -> bytes:
    """Return the id for a cluster that replaces the cluster with the id *replaced*."""
    common, epoch, _ = CLUSTER_ID.unpack(replaced)
    return CLUSTER_ID.pack(common, epoch + 1, secrets.token_bytes(2))


def epoch_of(cluster: bytes) -> int:
    """Return the number of promotions that led to a cluster id; 0 for an invalid id."""
    return CLUSTER_ID.unpack(cluster)[1] if len(cluster) == CLUSTER_ID.size else 0


def are_related(one: bytes, other: bytes) -> bool:
    """Return whether two ids differ at most by promotions."""
    return one[:12] == other[:12]


def replaces(new: bytes, old: bytes) -> bool:
    """Return whether cluster *new* was promoted to replace *old* or one of its successors."""
    return are_related(new, old) and epoch_of(new) > epoch_of(old)


def are_rivals(one: bytes, other: bytes) -> bool:
    """Return whether two clusters were promoted, but neither replaces the other."""
    return one != other and are_related(one, other) and epoch_of(one) == epoch_of(other) > 0
