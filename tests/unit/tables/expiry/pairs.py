"""A model of how log entries change expiry times. `test_pairs.py` checks it against real code."""

from regatta.pb.mvcc_pb2 import Command

Due = list[tuple[int, bytes]]


class Pairs:
    """The expiry times of a table's keys, 0 for none."""

    def __init__(self) -> None:
        self.expiries: dict[bytes, int] = {}

    def apply(self, command: Command) -> int:
        """Apply an entry; return how many keys expired or were renewed."""
        if command.type == Command.PUT:
            self.expiries[command.kv.key] = command.kv.deadline_ms
            return 0
        if command.type == Command.TOUCH:
            return self._touch(command.kv.key, command.kv.deadline_ms)
        if command.type == Command.TOUCH_BATCH:
            return sum(self._touch(pair.key, pair.deadline_ms) for pair in command.batch)
        assert command.type == Command.EXPIRE
        last = command.time_ms, command.kv.key
        expired = [key for time_ms, key in self.due() if (time_ms, key) <= last]
        for key in expired:
            del self.expiries[key]
        return len(expired)

    def _touch(self, key: bytes, deadline_ms: int) -> int:
        before_ms = self.expiries.get(key, 0)
        if before_ms:
            self.expiries[key] = max(before_ms, deadline_ms)
        return int(before_ms > 0)

    @property
    def first_ms(self) -> int:
        """The earliest expiry time, 0 for none."""
        return min(filter(None, self.expiries.values()), default=0)

    def due(self) -> Due:
        """Return all expiry times with their keys, sorted."""
        return sorted((time_ms, key) for key, time_ms in self.expiries.items() if time_ms)
