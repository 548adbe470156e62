"""Names the catalogue's record of the last complete backup."""
from regatta.storage._lmdb_h cimport MDB_val

cdef enum:
    LAST_BACKUP_KEY = 3         # the first byte of the key in the catalogue's log
    LAST_BACKUP_RECORD = 3      # in a snapshot, in place of a group id: the record follows

cdef inline void last_backup_key(MDB_val *key) noexcept nogil:
    key.mv_data, key.mv_size = <char *>b"backup", 6
