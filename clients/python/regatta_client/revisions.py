"""What a client has written, so that its reads can ask for it."""

import threading
from typing import Any

from regatta_client import forks


class Revisions:
    """The newest revision of each table that the client has written."""

    def __init__(self) -> None:
        self._by_table: dict[bytes, int] = {}
        self._mirrors: list[Any] = []  # which writes wait for
        self._lock = threading.Lock()  # several threads may write at once
        forks.tell(self)

    def after_fork(self) -> None:
        """Replace the lock, which a thread of the parent may have held."""
        self._lock = threading.Lock()

    def newest(self, table: bytes) -> int:
        """Return the newest one, 0 before the first write."""
        return self._by_table.get(table, 0)

    def note(self, table: bytes, revision: int, known: int) -> None:
        """Take note of the revision of a write, 0 if it has only read.

        *known* was the newest one when the write began. It is forgotten if the write has an earlier
        one: then the table was restored from a backup, or made anew.
        """
        with self._lock:
            newest = self.newest(table)
            went_back = 0 < revision < known == newest
            self._by_table[table] = revision if went_back else max(newest, revision)

    def forget(self, table: bytes, revision: int) -> None:
        """Forget a revision that the table doesn't have any more."""
        with self._lock:
            if self.newest(table) == revision:
                del self._by_table[table]

    def add_mirror(self, mirror: Any) -> None:
        """Have writes wait for a mirror, until that is closed."""
        with self._lock:
            self._mirrors = [*(one for one in self._mirrors if not one.is_closed), mirror]

    def mirrors(self, table: bytes) -> list[Any]:
        """Return the mirrors of a table."""
        return [one for one in self._mirrors if one.table == table and not one.is_closed]
