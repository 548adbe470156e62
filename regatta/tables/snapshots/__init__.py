"""Sends a snapshot of a table to a replica that is too far behind for the log."""

from regatta.tables.snapshots.fetcher import Fetcher
from regatta.tables.snapshots.sender import Sender

__all__ = ["Fetcher", "Sender"]
