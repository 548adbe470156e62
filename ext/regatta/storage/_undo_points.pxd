"""Names the catalogue's record of the revisions that are protected for an undo."""
from regatta.storage._lmdb_h cimport MDB_val

cdef enum:
    UNDO_POINTS_KEY = 4         # the first byte of the key in the catalogue's log
    UNDO_POINTS_RECORD = 4      # in a snapshot, in place of a group id: the record follows

cdef inline void undo_points_key(MDB_val *key) noexcept nogil:
    key.mv_data, key.mv_size = <char *>b"undo", 4
