"""The storage engine of a node: tables by name, reads, writes, and cluster participation."""

from regatta.cluster.replica.replica import Applied, Replica
from regatta.storage import META_GROUP, Position, RangeScan, ReadSnapshot, ReadTxn, TableState
from regatta.storage._diff import DiffScan
from regatta.storage._expiry_reader import due_keys
from regatta.storage._history_reads import names_with_ended_eras
from regatta.storage.eras import HISTORY_OFF
from regatta.storage.leases import PREFIX as LEASE_PREFIX
from regatta.tables.engine.engine import Engine, NativeParts, patience_s
from regatta.tables.engine.local_tables import check_table_name, is_table_name
from regatta.tables.engine.status import TableFigures
from regatta.tables.history.change_pages import ChangeCursor, ChangePage, KeySelection
from regatta.tables.history.compacted import Clearance, revision_logged_by
from regatta.tables.history.revisions import newest_revision, readable, swaps_of
from regatta.tables.history.skipped import change_before_jump
from regatta.tables.history.timeline import Moment, Timeline
from regatta.tables.history.trimmer import HistoryBounds
from regatta.tables.kv._node_handler import NodeHandler
from regatta.tables.kv._txn_request import TxnBytes, check_fields, delete_response, txn_response
from regatta.tables.kv._write_request import SingleWrite
from regatta.tables.kv.read_snapshots import Reading
from regatta.tables.watch.progress_check import ProgressTimer, lag_ms_since
from regatta.tables.watch.resume_tokens import WatchPosition, parse_token, position_of
from regatta.tables.watch.watching import TableWatch

__all__ = [
    "HISTORY_OFF",
    "LEASE_PREFIX",
    "META_GROUP",
    "Applied",
    "ChangeCursor",
    "ChangePage",
    "Clearance",
    "DiffScan",
    "Engine",
    "HistoryBounds",
    "KeySelection",
    "Moment",
    "NativeParts",
    "NodeHandler",
    "Position",
    "ProgressTimer",
    "RangeScan",
    "ReadSnapshot",
    "ReadTxn",
    "Reading",
    "Replica",
    "SingleWrite",
    "TableFigures",
    "TableState",
    "TableWatch",
    "Timeline",
    "TxnBytes",
    "WatchPosition",
    "change_before_jump",
    "check_fields",
    "check_table_name",
    "delete_response",
    "due_keys",
    "is_table_name",
    "lag_ms_since",
    "names_with_ended_eras",
    "newest_revision",
    "parse_token",
    "patience_s",
    "position_of",
    "readable",
    "revision_logged_by",
    "swaps_of",
    "txn_response",
]
