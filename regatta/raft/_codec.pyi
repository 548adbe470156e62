from regatta.raft._message import (
    ConfChange,
    ConfState,
    Entry,
    EntryKind,
    HardState,
    Message,
    Snapshot,
)

# Decoders copy the data, skip unknown fields, and raise MalformedMessage for invalid bytes.
# Encoders raise ValueError for lists longer than proto/regatta/pb/raft.proto allows.

def encode_message(message: Message) -> bytes:
    """Encode a message. Its responses must not have responses of their own."""

def decode_message(data: bytes) -> Message:
    """Decode a message. An unknown message type is malformed."""

def encode_entry(entry: Entry) -> bytes:
    """Encode an entry into entry.size bytes."""

def decode_entry(data: bytes) -> Entry:
    """Decode an entry."""

def encode_hard_state(state: HardState) -> bytes:
    """Encode a hard state. An empty one encodes to no bytes."""

def decode_hard_state(data: bytes) -> HardState:
    """Decode a hard state."""

def encode_conf_state(state: ConfState) -> bytes:
    """Encode a membership. An empty one encodes to no bytes."""

def decode_conf_state(data: bytes) -> ConfState:
    """Decode a membership. Its ids must be nonzero and in ascending order."""

def encode_snapshot(snapshot: Snapshot) -> bytes:
    """Encode a snapshot, including its data."""

def decode_snapshot(data: bytes) -> Snapshot:
    """Decode a snapshot."""

def encode_conf_change(change: ConfChange) -> tuple[EntryKind, bytes]:
    """Return the kind and the data of the entry that proposes *change*.

    An empty v2 change has no data.
    """

def decode_conf_change(kind: int, data: bytes) -> ConfChange:
    """Return the change that an entry of this kind and data proposes.

    Raises ValueError if *kind* is not a membership change.
    """
