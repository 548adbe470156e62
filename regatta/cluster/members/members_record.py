"""The membership record in the catalogue.

Each update replaces the whole record and carries the log index of the previous version, so
concurrent changes fail instead of overwriting each other.
"""

import struct
import zlib
from dataclasses import dataclass, field

from google.protobuf.message import DecodeError

from regatta.base.errors import DataLoss
from regatta.pb.members_pb2 import Member, Members
from regatta.pb.mvcc_pb2 import Command, KeyValue

INDEX = struct.Struct(">Q")  # index of the entry that wrote the record; 0 for none
CHECKSUM = struct.Struct("<I")  # CRC-32 of the encoded members
key = b"\x01members"  # used in log entries instead of a table name


@dataclass(frozen=True)
class Record:
    """The members as of a catalogue log entry. The index is 0 if no record exists yet."""

    index: int = 0
    members: Members = field(default_factory=Members)


def read(stored: bytes) -> Record:
    """Decode a stored record; empty input gives an empty record. Raises DataLoss if damaged."""
    if not stored:
        return Record()
    content = stored[INDEX.size :]
    try:
        checksum, members = content[: CHECKSUM.size], content[CHECKSUM.size :]
        if checksum != CHECKSUM.pack(zlib.crc32(members)):
            raise DataLoss("the membership record is damaged")
        (index,) = INDEX.unpack_from(stored)
        return Record(index, Members.FromString(members))
    except (struct.error, DecodeError):
        raise DataLoss("the membership record is damaged") from None


def encode(index: int, members: Members) -> bytes:
    """Encode a record for `read`."""
    encoded = members.SerializeToString()
    return INDEX.pack(index) + CHECKSUM.pack(zlib.crc32(encoded)) + encoded


def replace_command(before: Record, members: Members) -> bytes:
    """Return the encoded command that replaces the record *before* with *members*."""
    value = encode(before.index, members)
    return Command(type=Command.PUT, kv=KeyValue(key=key, value=value)).SerializeToString()


def find(members: Members, node: int) -> Member | None:
    """Return the member with id *node*, or None."""
    return next((member for member in members.members if member.id == node), None)
