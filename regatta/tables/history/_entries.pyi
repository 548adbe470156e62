from regatta.storage import RaftLog, ReadSnapshot, TableState

def read_entries(
    snapshot: ReadSnapshot, log: RaftLog, table: TableState, after: int, bytes_max: int
) -> tuple[bytes, int, int]:
    """Return the entries after the index *after*, encoded for a snapshot chunk.

    Also returns the index and term of the last entry. Reads up to the applied index of *table*, or
    as many entries as fit in *bytes_max*, but at least one unless the log's LMDB environment lags.
    Raises DataLoss if an entry is damaged, and OutOfRange if an entry has been compacted.
    """
