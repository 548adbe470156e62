"""Cluster membership: stored in the catalogue and propagated to every table's Raft group."""

from regatta.cluster.members.reconciler import Reconciler

__all__ = ["Reconciler"]
