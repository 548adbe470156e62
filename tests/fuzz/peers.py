"""Generates traffic between nodes: frames of Raft messages, and snapshot chunks."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

from regatta.cluster.peer._frames import BadFrameError, Frames, frame, join, split
from regatta.cluster.peer.identity import Identity, RefusedError, read_handshake
from regatta.pb.mvcc_pb2 import KeyValue
from regatta.raft import MalformedMessage, Message, decode_message
from regatta.tables.snapshots.chunks import HEAD, IS_LAST
from tests.fuzz import etcd_messages, raft
from tests.fuzz.mutation import below, mutate_bytes, pick
from tests.unit.storage.storage import ENTRY_HEAD

EPOCH = 4711
HANDSHAKE = Identity(1, 2, b"d" * 16, b"r" * 16).handshake(1, 5)
INCARNATION = b"i" * 16


def conversation(chance: Random) -> bytes:
    """Return the bytes that a peer sends on one connection."""
    frames = [frame(0, HANDSHAKE)]
    for _ in range(below(chance, 4)):
        parts = [
            (pick(chance, raft.INDEXES) % (1 << 64), raft.message(chance).SerializeToString())
            for _ in range(below(chance, 5))
        ]
        frames.append(frame(pick(chance, (EPOCH, EPOCH, EPOCH, 1)), join(parts)))
    return b"".join(frames)


def hear(chance: Random) -> None:
    """Parse a mutated conversation. Only an invalid frame or handshake may end it."""
    data = conversation(chance)
    if chance.random() < 0.9:
        data = mutate_bytes(chance, data)
    frames = Frames(EPOCH)
    step = 1 + below(chance, 3000)
    has_begun = False
    try:
        for at in range(0, len(data), step):
            for content in frames.feed(data[at : at + step]):
                if not has_begun:
                    has_begun = bool(read_handshake(content))
                    continue
                for _, encoded in split(content):
                    take(encoded)
    except (BadFrameError, RefusedError):
        return


def take(encoded: bytes) -> Message | None:
    """Decode a message; return None if it is malformed."""
    try:
        return decode_message(encoded)
    except MalformedMessage:
        return None


def chunk(chance: Random, after: int, keys: list[bytes]) -> bytes:
    """Return a snapshot chunk that follows the entry *after* and contains *keys*."""
    index = after + below(chance, 4) + (after == 0)
    entries = []
    for number in range(after + 1, index + 1) if after else ():
        command = etcd_messages.any_command(chance).SerializeToString()
        marks = pick(chance, (b"", b"", b"\0", b"\1", b"\2", b"\3\1\0a", b"\4", b"\5"))
        entries.append(ENTRY_HEAD.pack(number, len(command), len(marks)) + command + marks)
    pairs = [KeyValue(key=key, create_revision=1, mod_revision=index, value=key) for key in keys]
    for pair in pairs if chance.random() < 0.3 else ():
        etcd_messages.add_stored_fields(chance, pair)
    body = b"".join(entries)
    flags = IS_LAST * (chance.random() < 0.3)
    head = HEAD.pack(after, index, 1, 0, len(keys), 0, INCARNATION, flags, len(body))
    # The key-value pairs are encoded as field 1, like the header of a response.
    return head + body + b"".join(encoded_pair(pair) for pair in pairs)


def encoded_pair(pair: KeyValue) -> bytes:
    """Encode a key-value pair as field 1 of a message."""
    content = pair.SerializeToString()
    assert len(content) < 0x4000
    return bytes([0x0A, len(content) & 0x7F | 0x80, len(content) >> 7]) + content


@contextmanager
def conversations(_: Path) -> Iterator[object]:
    """Fuzz the parsing of peer frames and messages."""
    yield hear
