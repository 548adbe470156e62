"""The storage engine of a node: tables by name, reads, writes, and its part in a cluster."""

from regatta.engine.engine import Engine
from regatta.engine.engine import patience_s
from regatta.engine.status import TableFigures
from regatta.engine.tables import check_table_name
from regatta.engine.tables import is_table_name
from regatta.history import TableWatch
from regatta.history.positions import WatchPosition
from regatta.history.positions import parse_token
from regatta.history.positions import position_of
from regatta.history.progress import ProgressTimer
from regatta.history.revisions import readable
from regatta.kv._node_handler import NodeHandler
from regatta.kv._txn_request import TxnBytes
from regatta.kv._txn_request import check_fields
from regatta.kv._txn_request import delete_answer
from regatta.kv._txn_request import txn_answer
from regatta.kv._write_request import SingleWrite
from regatta.kv.snapshots import Reading
from regatta.replica.replica import Applied
from regatta.replica.replica import Replica
from regatta.store import META_GROUP
from regatta.store import Position
from regatta.store import RangeScan
from regatta.store import ReadSnapshot
from regatta.store import ReadTxn
from regatta.store._due import due_keys

__all__ = [
    "META_GROUP",
    "Applied",
    "Engine",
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
    "TableWatch",
    "TxnBytes",
    "WatchPosition",
    "check_fields",
    "check_table_name",
    "delete_answer",
    "due_keys",
    "is_table_name",
    "parse_token",
    "patience_s",
    "position_of",
    "readable",
    "txn_answer",
]
