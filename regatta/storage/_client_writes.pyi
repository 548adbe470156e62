from typing import final

from regatta.storage._read_snapshot import ReadSnapshot

@final
class ClientWrites:
    """Reads the undo records of one table id."""

    def __new__(cls, snapshot: ReadSnapshot, table_id: int) -> ClientWrites: ...
    def find(
        self, key: bytes, range_end: bytes, after: int, up_to: int, change_id: int, visits: int
    ) -> tuple[int, bool]:
        """Return the last revision up to *up_to* in which a client has changed the keys, and True.

        Unless *change_id* is 0, only the revisions of that change count. At the revision *after*,
        or after about *visits* records, it returns the next *up_to* and False. Releases the GIL.
        """

    def describe(self, revision: int) -> tuple[int, bool, bytes]:
        """Return the first revision of a revision's change, whether it has an id, and the author.

        The steps of a range write without an id are recognized by their size and their keys.
        """
