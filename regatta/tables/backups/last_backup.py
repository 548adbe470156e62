"""The catalogue's record of the last complete backup. It is updated like the membership record."""

import struct
import zlib
from contextlib import suppress

from regatta.base import clock
from regatta.base.errors import Aborted, FailedPrecondition
from regatta.cluster.members.members_record import CHECKSUM, INDEX
from regatta.pb.members_pb2 import LAST_BACKUP
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Engine
from regatta.tables.engine.local_tables import last_backup_key

TIME = struct.Struct("<q")  # Unix milliseconds


def time_ms(engine: Engine) -> int:
    """Return the time of the last backup, or 0 if none is known. Thread-safe."""
    with engine.snapshot() as snapshot:
        stored = snapshot.last_backup()[INDEX.size :]
    if len(stored) != CHECKSUM.size + TIME.size:
        return 0
    found: int = TIME.unpack_from(stored, CHECKSUM.size)[0]
    return found if stored == encode(found) else 0  # the next backup replaces a damaged record


async def record(engine: Engine) -> None:
    """Store the current time as that of the last backup.

    Raises FailedPrecondition if a member does not support the record, and write errors.
    """
    if not engine.peers.all_have(LAST_BACKUP):
        raise FailedPrecondition(
            "the time of a backup is only recorded once all nodes are upgraded"
        )
    await engine.tables.refresh()
    with engine.snapshot() as snapshot:
        before = snapshot.last_backup()
    command = replace_command(before, int(clock.unix_time() * 1000))
    with suppress(Aborted):  # another backup has been recorded at the same moment
        await engine.change(engine.tables.catalogue, command)


def replace_command(before: bytes, at_ms: int) -> Command:
    """Return the command that replaces the stored record *before*, which may be empty."""
    value = (before[: INDEX.size] or INDEX.pack(0)) + encode(at_ms)
    return Command(type=Command.PUT, kv=KeyValue(key=last_backup_key, value=value))


def encode(at_ms: int) -> bytes:
    """Return a time with its checksum."""
    content = TIME.pack(at_ms)
    return CHECKSUM.pack(zlib.crc32(content)) + content
