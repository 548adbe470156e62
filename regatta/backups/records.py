"""Turns the stream of a backup into commands for the table's log."""

from typing import NamedTuple

from regatta import limits
from regatta.backups.frames import Unpacker
from regatta.errors import InvalidArgument
from regatta.pb.mvcc_pb2 import Command
from regatta.wire._records import take_records


class Part(NamedTuple):
    """A command that takes a restore from one position in the records, in bytes, to the next."""

    previous: int
    next: int
    command: bytes


class Records:
    """Reads the records of a backup. Its methods may take some milliseconds."""

    def __init__(
        self, restore_id: bytes, begin: int, position: int, *, allows_ttl: bool = True
    ) -> None:
        """The stream begins at *begin*, and the records before *position* are restored.

        Keys with a TTL are refused unless *allows_ttl*. Their expiry times are left unchanged.
        """
        self._allows_ttl = allows_ttl
        self.position = position  # after the commands that `take` has returned
        self._id = restore_id
        self._stream = Unpacker()
        self._skipped = position - begin  # bytes left to skip
        self._records, self._at = b"", 0
        self._seen = position  # after the last record, which may need no command

    def add(self, data: bytes) -> None:
        """Take the next bytes of the stream."""
        self._stream.add(data)

    def take(self) -> list[Part]:
        """Return the next commands, none if they need more data.

        Raises InvalidArgument, or FailedPrecondition for a deadline that is refused.
        """
        parts: list[Part] = []
        try:
            while len(parts) < limits.restore_commands_max:
                part = self._next()
                if part is not None:
                    parts.append(part)
                elif not self._unpack():
                    break
        except ValueError as error:
            raise InvalidArgument(f"the backup is damaged: {error}") from None
        return parts

    def check_end(self) -> None:
        """Raise InvalidArgument if the stream has ended within a record."""
        if self._skipped or self._at < len(self._records) or not self._stream.is_empty:
            raise InvalidArgument("the backup is damaged: its end is missing")

    def _next(self) -> Part | None:
        kind, fields = int(Command.DUMMY), b""
        while kind == Command.DUMMY:
            size_max = limits.restore_command_bytes
            kind, fields, end = take_records(self._records, self._at, size_max, self._allows_ttl)
            if end == self._at:
                return None
            self._seen += end - self._at
            self._at = end
        previous, self.position = self.position, self._seen
        restore = Command.Restore(id=self._id, previous=previous, next=self.position)
        command = Command(type=Command.CommandType.Name(kind), restore=restore)
        return Part(previous, self.position, command.SerializeToString() + fields)

    def _unpack(self) -> bool:
        found = self._stream.take()
        if found is None:
            return False
        skipped = min(self._skipped, len(found))
        self._skipped -= skipped
        self._records, self._at = self._records[self._at :] + found[skipped:], 0
        return True
