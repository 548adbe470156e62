from regatta.storage._read_snapshot import ReadSnapshot

def digest_part(
    snapshot: ReadSnapshot, group_id: int, behind: bytes, size: int, start: int
) -> tuple[int, int, bytes]:
    """Return the applied index, a digest of the pairs after the key *behind*, and the last key.

    The part ends with the pair that reaches *size* bytes, counting 64 for each pair besides its key
    and value, or at the end of the table, where the last key is empty. The digest covers keys,
    values, both revisions, the number of pairs in the whole table, and whether it is being deleted.
    *start* is the digest of the part before. Works without the GIL.

    The digest is meaningless if the snapshot is cancelled. Raises DataLoss for damage.
    """
