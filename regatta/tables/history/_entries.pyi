from regatta.storage import RaftLog, ReadSnapshot, TableState

def read_entries(
    snapshot: ReadSnapshot, log: RaftLog, table: TableState, after: int, bytes_max: int
) -> tuple[bytes, int, int]:
    """Return the entries after an index as the pieces of a copy have them.

    Also returns index and term of the last one. They are those up to the state *table*, or as many
    as *bytes_max* allows, yet at least one unless the log's environment lags. Raises DataLoss if
    one of them is damaged, and OutOfRange if one has just left the log.
    """
