"""Converts a backup stream into commands for the table's log."""

from typing import NamedTuple

from google.protobuf.message import DecodeError

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, InvalidArgument, Reason
from regatta.base.wire._key_values import take_records
from regatta.pb.mvcc_pb2 import Command
from regatta.storage.revision_floors import RestoreFloor
from regatta.tables.backups.snappy_frames import Unpacker
from regatta.tables.staging.steps import StagingStep

NO_ADDED_TTLS = (
    "the backup adds a TTL to a key, which some members do not support: upgrade all nodes and retry"
)


class Support(NamedTuple):
    """The features that all members of the cluster support."""

    ttls: bool = True
    added_ttls: bool = True
    revision_floors: bool = True
    key_spaces: bool = True


EVERYTHING = Support()


class RecordReader:
    """Reads the records of a backup. Its methods may block for a few milliseconds."""

    def __init__(
        self,
        begin: int,
        position: int,
        support: Support = EVERYTHING,
        floor: RestoreFloor | None = None,
    ) -> None:
        """Read a stream that starts at *begin*, skipping the restored records before *position*.

        Records that the cluster has no *support* for are rejected. Expiry times are left unchanged.
        Revisions found in the records are passed to *floor*.
        """
        self._support, self._floor = support, floor or RestoreFloor()
        self.position = position  # position after the commands that `take` has returned
        self._stream = Unpacker()
        self._skipped = position - begin  # bytes left to skip
        self._records, self._at = b"", 0
        self._seen = position  # position after the last record, which may not need a command

    def revision_floor(self) -> int:
        """Return the current revision floor for the restored table, or 0 if it is unsupported."""
        return self._floor.current() if self._support.revision_floors else 0

    def add(self, data: bytes) -> None:
        """Add the next bytes of the stream."""
        self._stream.add(data)

    def take(self) -> list[StagingStep]:
        """Return the next commands, or an empty list if more data is needed.

        Raises InvalidArgument if the backup is damaged, and FailedPrecondition if it has TTLs that
        the cluster does not support.
        """
        parts: list[StagingStep] = []
        try:
            while len(parts) < limits.restore_commands_max:
                part = self._next()
                if part is not None:
                    parts.append(part)
                elif not self._unpack():
                    break
        except (ValueError, DecodeError) as error:
            raise InvalidArgument(f"the backup is damaged: {error}") from None
        return parts

    def check_end(self, end: int | None = None) -> None:
        """Raise InvalidArgument if the stream ended inside a record, or at another offset."""
        if self._skipped or self._at < len(self._records) or not self._stream.is_empty:
            raise InvalidArgument("the backup is damaged: it is truncated")
        if end is not None and self._seen != end:
            raise InvalidArgument(
                f"end: the backup should have {end} bytes of records, but has {self._seen}: "
                "the table was not changed"
            )

    def _next(self) -> StagingStep | None:
        kind, fields = int(Command.DUMMY), b""
        while kind == Command.DUMMY:
            size_max, support = limits.restore_command_bytes, self._support
            kind, fields, end = take_records(
                self._records, self._at, size_max, support.ttls, support.key_spaces
            )
            if end == self._at:
                return None
            self._seen += end - self._at
            self._at = end
            if kind == Command.DUMMY and fields:
                stated = Command.FromString(fields)
                self._floor.note(stated.revision_floor, stated.time_ms)
        if kind == Command.ADD_TTL and not self._support.added_ttls:
            raise FailedPrecondition(NO_ADDED_TTLS, reason=Reason.UPGRADE_REQUIRED)
        previous, self.position = self.position, self._seen
        command = Command(type=Command.CommandType.Name(kind))
        command.revision_floor = self.revision_floor()
        return StagingStep(
            previous, self.position, command.SerializeToString() + fields, is_shared=True
        )

    def _unpack(self) -> bool:
        found = self._stream.take()
        if found is None:
            return False
        skipped = min(self._skipped, len(found))
        self._skipped -= skipped
        self._records, self._at = self._records[self._at :] + found[skipped:], 0
        return True
