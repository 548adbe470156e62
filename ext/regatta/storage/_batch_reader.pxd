"""A read snapshot that is renewed for each batch of reads, with the table names cached."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint16_t, uint64_t

from regatta.storage._catalogue cimport Group
from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_txn, MDB_val
from regatta.storage._load_queue cimport LoadQueue
from regatta.storage._lookup cimport Pages
from regatta.storage._names cimport Named, Names
from regatta.storage._page_cache cimport CacheCheck, check_begin

cdef class BatchReader:
    """One thread's read snapshot. Renewing it is cheap if nothing was committed."""
    cdef readonly Environment environment
    cdef LoadQueue loader       # None if reads wait for the disk
    cdef CacheCheck *check      # the loader's, or NULL
    cdef MDB_txn *txn           # reset when not live
    cdef bint live
    cdef MDB_cursor *cursor     # cursor on ``data``; NULL until first needed
    cdef bint cursor_live       # the cursor belongs to the current snapshot
    cdef size_t transaction     # id of the transaction that the fields below were loaded from
    cdef Pages pages            # the pages of ``data``
    cdef bint loaded
    cdef Names names            # the tables loaded so far, by name
    cdef uint64_t next_table    # the first table id that may not be loaded yet
    cdef uint64_t deleted_index  # value at the last load; changes when tables are deleted
    cdef uint16_t installed     # value at the last load; changes when tables are replaced
    cdef bint is_incomplete     # some tables are not loaded

    # Begin a new snapshot, unless one is live. Returns 0, an LMDB code or CATALOGUE_DAMAGED.
    cdef int renew(self) noexcept nogil
    cdef void release(self) noexcept nogil
    # Set *cursor* to a cursor on ``data`` in the current snapshot. It is shared, so its position is
    # arbitrary. Borrowed until release. Returns 0 or an LMDB code.
    cdef int pairs(self, MDB_cursor **cursor) noexcept nogil
    # Set *table* to the table of that name in the current snapshot, borrowed until the next renew.
    # Returns MDB_NOTFOUND if there is none, TABLE_DAMAGED, or an error of renew.
    cdef int find(self, const uint8_t *name, size_t size, const Named **table) noexcept nogil
    # Like find, and also load the table's revisions.
    cdef int find_with_revisions(self, const uint8_t *name, size_t size, const Named **table) noexcept nogil
    # Load a group's record from the current snapshot, even if that waits for the disk.
    cdef int load_group(self, uint64_t id, Group *group) noexcept nogil

    cdef int _load(self) noexcept nogil
    cdef int _load_tables(self, uint64_t end) noexcept nogil
    cdef int _load_from(self, MDB_cursor *cursor, uint64_t end) noexcept nogil
    cdef int _find_stored(self, const uint8_t *name, size_t size, const Named **table) noexcept nogil


cdef inline bint read_begin(BatchReader reader) noexcept nogil:
    """Begin an attempt of a read. Returns whether it must go through LMDB, so that its pages are checked."""
    return reader.check != NULL and check_begin(reader.check, reader.live)


cdef inline void read_continue(BatchReader reader) noexcept nogil:
    """Continue an attempt after those of other reads."""
    if reader.check != NULL:
        reader.check.missing_count = 0


cdef inline bint read_has_missed(BatchReader reader) noexcept nogil:
    """Return whether the attempt has met a page that is not cached. Its result is then meaningless."""
    return reader.check != NULL and reader.check.missing_count > 0
