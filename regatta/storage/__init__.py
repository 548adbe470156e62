"""On-disk storage: LMDB environments, the Raft log, the state machine, and read snapshots.

`opening` opens a node's two environments. `RaftLog` and `StateMachine` each have a thread that
commits in batches, and a `Checkpointer` that makes the commits durable. `BatchReader` and
`ReadSnapshot` read what the state machine has committed; on the event loop, a `PageLoader` loads
the pages that they miss.

The source of the compiled modules is in the same directory under ext/: ext/regatta/storage.
"""

from regatta.storage._batch_reader import BatchReader
from regatta.storage._catalogue import META_GROUP
from regatta.storage._freed import FreedPages
from regatta.storage._raftlog import GroupLog, GroupState, RaftLog
from regatta.storage._read_snapshot import Position, RangeScan, ReadSnapshot, TableState
from regatta.storage._reads import HashScan, ReadTxn
from regatta.storage._state_machine import StateMachine
from regatta.storage._writer_thread import BatchWriter
from regatta.storage.checkpointer import Checkpointer
from regatta.storage.page_loader import DiskWaits, PageLoader

__all__ = [
    "META_GROUP",
    "BatchReader",
    "BatchWriter",
    "Checkpointer",
    "DiskWaits",
    "FreedPages",
    "GroupLog",
    "GroupState",
    "HashScan",
    "PageLoader",
    "Position",
    "RaftLog",
    "RangeScan",
    "ReadSnapshot",
    "ReadTxn",
    "StateMachine",
    "TableState",
]
