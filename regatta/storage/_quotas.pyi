from regatta.storage._read_snapshot import TableState

def check_quota(table: TableState, added_keys: int, added_bytes: int) -> None:
    """Raise the state machine's error if a write with this net effect would exceed a quota.

    *added_bytes* is the change of `table.charged_bytes`. Both numbers may be negative.
    """
