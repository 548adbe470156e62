from regatta.raft import Entry
from regatta.storage import RaftLog, ReadSnapshot, TableState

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
) -> tuple[list[bytes], int, int]:
    """Return what *entries* changed in the selected keys, as encoded WatchResponses.

    There is none if they changed nothing. The last entry's index and revision follow. *snapshot* is
    not older than the entries, and has their outcomes. With *newest_only*, a response omits changes
    that its own complete revisions overwrite. Of a table that follows another cluster, the reader
    has all up to *leader_revision*.

    With an *incarnation*, the responses have resume tokens. *resumed* is a revision, and how many
    of its selected changes the reader already has. Raises DataLoss if an outcome or a page is
    damaged.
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
) -> tuple[list[bytes], int, int]:
    """Return the same of the entries after an index.

    They are those up to the state *table*, or the first ones that have *bytes_max* bytes or fill a
    response. Raises OutOfRange if one has just left the log.
    """
