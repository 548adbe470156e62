"""The record of the cluster's role in the catalogue. It is updated like the membership record."""

import struct
import zlib
from dataclasses import dataclass, field

from google.protobuf.message import DecodeError

from regatta.base.errors import DataLoss
from regatta.cluster.members.members_record import CHECKSUM, INDEX
from regatta.pb.members_pb2 import ClusterRole
from regatta.pb.mvcc_pb2 import Command, KeyValue

DAMAGED = "the record of the cluster's role is damaged"


@dataclass(frozen=True)
class RoleRecord:
    """The role as of a catalogue log entry. The index is 0 if no record exists yet."""

    index: int = 0
    role: ClusterRole = field(default_factory=ClusterRole)


def read(stored: bytes) -> RoleRecord:
    """Decode a stored record; empty input gives an empty record. Raises DataLoss if damaged."""
    if not stored:
        return RoleRecord()
    encoded = stored[INDEX.size + CHECKSUM.size :]
    try:
        if CHECKSUM.unpack_from(stored, INDEX.size) != (zlib.crc32(encoded),):
            raise DataLoss(DAMAGED)
        return RoleRecord(INDEX.unpack_from(stored)[0], ClusterRole.FromString(encoded))
    except (struct.error, DecodeError):
        raise DataLoss(DAMAGED) from None


def tenure(record: RoleRecord, cluster: bytes) -> tuple[bytes, int]:
    """Return the identity and the generation of the cluster whose own ID is *cluster*."""
    role = record.role if record.role.cluster == cluster else ClusterRole()
    return role.identity or cluster, role.generation or 1


def replace_command(before: RoleRecord, role: ClusterRole) -> Command:
    """Return the command that replaces the record *before* with *role*."""
    encoded = role.SerializeToString()
    value = INDEX.pack(before.index) + CHECKSUM.pack(zlib.crc32(encoded)) + encoded
    return Command(type=Command.SET_ROLE, kv=KeyValue(value=value))


def applied(command: Command, index: int) -> RoleRecord:
    """Return the record that a command has stored as the log entry *index*."""
    return read(INDEX.pack(index) + command.kv.value[INDEX.size :])
