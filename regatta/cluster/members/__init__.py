"""The members of the cluster: the catalogue stores them, and the groups of all tables follow."""

from regatta.cluster.members.reconciler import Reconciler

__all__ = ["Reconciler"]
