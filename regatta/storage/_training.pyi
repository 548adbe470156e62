from regatta.storage._read_snapshot import ReadSnapshot

def train_dictionary(snapshot: ReadSnapshot, table_id: int) -> tuple[bytes, float]:
    """Return a dictionary for a table id, and the share of its size that would remain.

    It reads 4 MiB of values from all parts of the table, and takes about 0.1 s without the GIL.
    """
