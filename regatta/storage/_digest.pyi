from regatta.storage._read_snapshot import ReadSnapshot

def digest_part(
    snapshot: ReadSnapshot, group_id: int, behind: bytes, size: int, start: int
) -> tuple[int, int, bytes]:
    """Return the applied index, a digest of the records after the key *behind*, and the last key.

    The part ends with the record that reaches *size* bytes, counting 64 bytes per record in
    addition to its key and value. At the end of the table, the last key is empty. The digest covers
    keys, values, both revisions, the table's key count, and whether the table is being deleted.
    *start* is the digest of the previous part. Releases the GIL.

    The digest is meaningless if the snapshot is cancelled. Raises DataLoss for damage.
    """
