"""The Raft core: a replica's protocol logic, without clock, disk, socket or randomness.

The modules whose names start with an underscore are compiled. Their Cython source is in
ext/regatta/raft; the .pyi stubs here document their interfaces.
"""

from regatta.raft._codec import (
    decode_conf_change,
    decode_conf_state,
    decode_entry,
    decode_hard_state,
    decode_message,
    decode_snapshot,
    encode_conf_change,
    encode_conf_state,
    encode_entry,
    encode_hard_state,
    encode_message,
    encode_snapshot,
)
from regatta.raft._core import Core
from regatta.raft._membership import Configuration, Membership, MembershipError
from regatta.raft._message import (
    APPEND_THREAD,
    APPLY_THREAD,
    NO_NODE,
    ChangeKind,
    ConfChange,
    ConfState,
    Entry,
    EntryKind,
    HardState,
    MalformedMessage,
    Message,
    MessageType,
    ProgressState,
    Role,
    Snapshot,
    Transition,
)
from regatta.raft._progress import Progress, Window
from regatta.raft._quorum import VoteResult, committed_index, vote_result
from regatta.raft._ready import ReadState, Ready, SoftState, Status
from regatta.raft._stable import Backing, DamagedLog, StableLog, encoded_size
from regatta.raft._storage import (
    Compacted,
    EntryUnavailable,
    SnapshotTemporarilyUnavailable,
    Storage,
)
from regatta.raft.config import Config
from regatta.raft.errors import ProposalDropped, StepError

__all__ = [
    "APPEND_THREAD",
    "APPLY_THREAD",
    "NO_NODE",
    "Backing",
    "ChangeKind",
    "Compacted",
    "ConfChange",
    "ConfState",
    "Config",
    "Configuration",
    "Core",
    "DamagedLog",
    "Entry",
    "EntryKind",
    "EntryUnavailable",
    "HardState",
    "MalformedMessage",
    "Membership",
    "MembershipError",
    "Message",
    "MessageType",
    "Progress",
    "ProgressState",
    "ProposalDropped",
    "ReadState",
    "Ready",
    "Role",
    "Snapshot",
    "SnapshotTemporarilyUnavailable",
    "SoftState",
    "StableLog",
    "Status",
    "StepError",
    "Storage",
    "Transition",
    "VoteResult",
    "Window",
    "committed_index",
    "decode_conf_change",
    "decode_conf_state",
    "decode_entry",
    "decode_hard_state",
    "decode_message",
    "decode_snapshot",
    "encode_conf_change",
    "encode_conf_state",
    "encode_entry",
    "encode_hard_state",
    "encode_message",
    "encode_snapshot",
    "encoded_size",
    "vote_result",
]
