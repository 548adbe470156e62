from typing import final

from regatta.raft import Entry
from regatta.storage import RaftLog, ReadSnapshot, TableState

@final
class DeleteListing:
    """Remembers where the listing of a large range delete has paused."""

    @property
    def position(self) -> tuple[int, int]:
        """The revision of the last pause, and the number of its changes before the pause."""

def encode_changes(
    snapshot: ReadSnapshot,
    table: TableState,
    entries: list[Entry],
    key: bytes,
    range_end: bytes,
    *,
    keys_only: bool = False,
    newest_only: bool = False,
    leader_revision: int = 0,
    incarnation: bytes = b"",
    resumed: tuple[int, int] = (0, 0),
    prev_kv: bool = False,
    listing: DeleteListing | None = None,
) -> tuple[list[bytes], int, int]:
    """Return the changes that *entries* made to the selected keys, as encoded WatchResponses.

    The list is empty if nothing changed. Also returns the index and revision of the last entry.
    *snapshot* must not be older than the entries, and must have their outcomes. With *newest_only*,
    a response omits changes that are overwritten by complete revisions in the same response. For a
    followed table, *leader_revision* is the revision that the reader has reached.

    With an *incarnation*, the responses have resume tokens. *resumed* is a revision and the number
    of its selected changes that the reader already has. Raises DataLoss if an outcome or a page is
    damaged.

    With a *listing*, every key of a range delete is listed; the call may pause within an entry,
    which the next call must begin with. Raises OutOfRange if that or *prev_kv* lacks the history.
    """

def read_changes(
    snapshot: ReadSnapshot,
    log: RaftLog,
    table: TableState,
    after: int,
    bytes_max: int,
    key: bytes,
    range_end: bytes,
    *,
    keys_only: bool = False,
    newest_only: bool = False,
    leader_revision: int = 0,
    incarnation: bytes = b"",
    resumed: tuple[int, int] = (0, 0),
    prev_kv: bool = False,
    listing: DeleteListing | None = None,
) -> tuple[list[bytes], int, int]:
    """Return the same as `encode_changes`, for the stored entries after the index *after*.

    Reads up to the applied index of *table*, but stops after *bytes_max* bytes or a full response.
    Raises OutOfRange if an entry has been compacted.
    """
