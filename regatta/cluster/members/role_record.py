"""The record of the cluster's role in the catalogue. It is updated like the membership record."""

import struct
import zlib
from dataclasses import dataclass, field

from google.protobuf.message import DecodeError

from regatta.base.errors import DataLoss
from regatta.cluster.members.members_record import CHECKSUM, INDEX
from regatta.pb.members_pb2 import ClusterRole, Members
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


def lost_revisions(
    record: RoleRecord, cluster: bytes, recovered: Members.LostRevisions
) -> Members.LostRevisions:
    """Return the lost revisions of the present generation, in the cluster with the ID *cluster*.

    *recovered* are those of the cluster's last recovery, which may belong to another generation.
    """
    role = record.role if record.role.cluster == cluster else ClusterRole()
    identity = role.origin if role.state == ClusterRole.STATE_HANDING_OVER else role.identity
    lost = Members.LostRevisions(origin=identity or cluster, generation=role.generation or 1)
    if (recovered.origin, recovered.generation) == (lost.origin, lost.generation):
        return recovered
    lost.start, lost.end, lost.earlier_end = role.lost_start, role.lost_end, role.lost_end
    return lost


def replace_command(before: RoleRecord, role: ClusterRole) -> Command:
    """Return the command that replaces the record *before* with *role*."""
    encoded = role.SerializeToString()
    value = INDEX.pack(before.index) + CHECKSUM.pack(zlib.crc32(encoded)) + encoded
    return Command(type=Command.SET_ROLE, kv=KeyValue(value=value))


def applied(command: Command, index: int) -> RoleRecord:
    """Return the record that a command has stored as the log entry *index*."""
    return read(INDEX.pack(index) + command.kv.value[INDEX.size :])
