"""The record of the last backup in the catalogue. It is updated like the membership record."""

import struct
import zlib

from regatta.cluster.members.members_record import CHECKSUM, INDEX
from regatta.pb.mvcc_pb2 import Command, KeyValue

TIME = struct.Struct("<q")  # Unix milliseconds
key = b"\x03backup"  # used in log entries instead of a table name


def read(stored: bytes) -> int:
    """Return the time in a record; 0 if it is empty or damaged, until the next backup."""
    content = stored[INDEX.size :]
    if len(content) != CHECKSUM.size + TIME.size:
        return 0
    time_ms: int = TIME.unpack_from(content, CHECKSUM.size)[0]
    return time_ms if content == encode(time_ms) else 0


def replace_command(before: bytes, time_ms: int) -> Command:
    """Return the command that replaces the stored record *before*, which may be empty."""
    value = (before[: INDEX.size] or INDEX.pack(0)) + encode(time_ms)
    return Command(type=Command.PUT, kv=KeyValue(key=key, value=value))


def encode(time_ms: int) -> bytes:
    """Return a time with its checksum."""
    content = TIME.pack(time_ms)
    return CHECKSUM.pack(zlib.crc32(content)) + content
