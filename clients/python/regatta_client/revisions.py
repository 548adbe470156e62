"""Tracks the revisions that a client has written, for `read_your_writes`."""

from typing import Any

from regatta_client import forks
from regatta_client.interrupts import Mutex


class Revisions:
    """The newest revision of each table that the client has written."""

    def __init__(self) -> None:
        self._by_table: dict[bytes, int] = {}
        self._mirrors: list[Any] = []  # writes wait for these
        self._lock = Mutex()  # several threads may write at once
        forks.register(self)

    def after_fork(self) -> None:
        """Replace the lock, which a thread of the parent may have held."""
        self._lock = Mutex()

    def newest(self, table: bytes) -> int:
        """Return the newest revision written to a table, 0 before the first write."""
        return self._by_table.get(table, 0)

    def note(self, table: bytes, revision: int, known: int) -> None:
        """Record the revision of a write, which is 0 if it only read.

        *known* was the newest revision when the write began. It is discarded if the write has a
        lower revision, which means that the table was restored from a backup or recreated.
        """
        with self._lock:
            newest = self.newest(table)
            went_back = 0 < revision < known == newest
            self._by_table[table] = revision if went_back else max(newest, revision)

    def forget(self, table: bytes, revision: int) -> None:
        """Forget a revision that the table no longer has."""
        with self._lock:
            if self.newest(table) == revision:
                del self._by_table[table]

    def add_mirror(self, mirror: Any) -> None:
        """Make writes wait for a mirror until it is closed."""
        with self._lock:
            self._mirrors = [*(mirror for mirror in self._mirrors if not mirror.is_closed), mirror]

    def mirrors(self, table: bytes) -> list[Any]:
        """Return the mirrors of a table."""
        return [
            mirror for mirror in self._mirrors if mirror.table == table and not mirror.is_closed
        ]
