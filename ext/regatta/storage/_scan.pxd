"""Range scans, which select the keys of a request and encode them page by page."""
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_val
from regatta.storage._record cimport Record
from regatta.storage._undo cimport Past

cdef struct Query:              # the keys to select; if only *key* is set, exactly that key
    Slice key                   # 1 to USER_KEY_MAX bytes
    Slice range_end             # empty: exactly key; one zero byte: no end
    int64_t limit               # maximum number of keys in the whole scan; 0 for no limit
    bint keys_only
    bint count_only
    int64_t min_mod_revision    # inclusive bounds, 0 for none
    int64_t max_mod_revision
    int64_t min_create_revision
    int64_t max_create_revision
    bint with_leases            # a range also selects the records of leases

cdef struct Work:               # the remaining work budget of a command
    uint64_t pairs_left         # records to visit
    uint64_t bytes_left         # bytes of records to read
    uint64_t freed_left         # bytes of records to delete or replace
    const char *text            # the error text when a limit is exceeded
    const bint *cancelled       # becomes True when the result is no longer needed; may be NULL

cdef enum:                      # returned by the work functions, and in scan.error
    WORK_EXHAUSTED = -3
    WORK_CANCELLED = -4

cdef enum:
    KEY_ABSENT = -23            # returned by scan_next: the key did not exist at the scan's revision

cdef struct Merge:              # merges a table's records with its tombstones; both are in key order
    Past past                   # its revision is 0 in a scan of the current records
    MDB_cursor *tombstones      # NULL until the first step of a range
    MDB_val live_key            # the next record; NULL data at the end
    MDB_val live_value
    MDB_val deleted_key         # the next tombstone; NULL data at the end
    uint64_t deleted
    bint has_live               # these are loaded, and not consumed yet
    bint has_deleted
    bint is_walking             # the version of the current key is not found yet

cdef enum:                      # what scan_step returns
    SCAN_PAUSED = 0             # the slice is over; call again
    SCAN_PAGE = 1               # a page is complete and there are more keys
    SCAN_END = 2                # the scan is over; scan.more is set if the limit ended it
    SCAN_DAMAGED = 3            # a stored record is damaged
    SCAN_FAILED = 4             # scan.error holds the cause

cdef struct Scan:
    Query query                 # borrows; must outlive the scan
    uint64_t table
    MDB_cursor *cursor          # belongs to the caller's transaction
    Work *work                  # set after scan_begin to limit the scan; otherwise NULL
    Merge merge
    MDB_val key                 # the current record
    MDB_val value
    size_t visits_left          # keys to visit before the page ends early
    bint started
    bint skips_values           # *value* is not set, which saves the pages of large values
    bint pending                # the current record did not fit into the last page
    bint more                   # the limit was reached and at least one record was left over
    int64_t taken               # records over the whole scan
    int64_t count               # records on this page
    int error                   # LMDB code, errno or WORK_*, after SCAN_FAILED
    size_t page_size            # encoded size of the records on this page

cdef inline bint has_filter(const Query *query) noexcept nogil:
    return (query.min_mod_revision or query.max_mod_revision
            or query.min_create_revision or query.max_create_revision)


cdef inline void scan_skip_values(Scan *scan) noexcept nogil:
    """Note that only the keys of further records are needed. A scan of the past still reads them."""
    scan.skips_values = scan.merge.past.revision == 0


cdef inline bint passes(const Query *query, const Record *record) noexcept nogil:
    """Return whether a record's revisions are within the query's bounds."""
    cdef int64_t modified = <int64_t>record.mod_revision
    cdef int64_t created = <int64_t>record.create_revision
    return ((query.min_mod_revision == 0 or modified >= query.min_mod_revision)
            and (query.max_mod_revision == 0 or modified <= query.max_mod_revision)
            and (query.min_create_revision == 0 or created >= query.min_create_revision)
            and (query.max_create_revision == 0 or created <= query.max_create_revision))


# Begin a scan of *table* with a *cursor*, whose position doesn't matter.
cdef void scan_begin(Scan *scan, const Query *query, uint64_t table, MDB_cursor *cursor) noexcept nogil
# Make a new scan read the table as of past.revision, unless that is 0. Call scan_end afterwards.
cdef void scan_look_back(Scan *scan, const Past *past) noexcept nogil
cdef void scan_end(Scan *scan) noexcept nogil
# Take one step. Returns 0 with the next record in scan.key and scan.value, MDB_NOTFOUND at the end,
# or an error. A scan of the past also returns KEY_ABSENT and PAST_WALKING, with only scan.key set.
cdef int scan_next(Scan *scan) noexcept nogil
# Continue until *pairs_max* records are visited or *bytes_max* bytes are written, appending each
# record to *out* as field *number* (a KeyValue).
cdef int scan_step(Scan *scan, Buffer *out, uint32_t number, size_t pairs_max, size_t bytes_max) noexcept nogil
# Begin the next page, after SCAN_PAGE.
cdef void scan_next_page(Scan *scan) noexcept nogil

# Count one visited record, of which *read_bytes* are read. *work* may be NULL for no limits.
cdef int work_count_pair(Work *work, size_t read_bytes) noexcept nogil
# Count several visited records.
cdef int work_count_pairs(Work *work, uint64_t pairs) noexcept nogil
# Count the bytes of a record that is deleted or replaced.
cdef int work_count_freed(Work *work, size_t freed_bytes) noexcept nogil
cdef int compare_bytes(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) noexcept nogil
# Return whether a stored key is in the range. *key* has the table's prefix or a later one.
cdef bint key_in_range(const MDB_val *key, uint64_t table, const Query *query) noexcept nogil
# Unless the query selects leases, move a cursor that is at the record of one past all of them.
# *code* is the result of the cursor's last move, and is returned if the cursor stays.
cdef int pass_leases(MDB_cursor *cursor, const Query *query, int code, MDB_val *key, MDB_val *value) noexcept nogil
# Append a KeyValue as field *number*. Unless *keys_only*, the record must be decompressed.
cdef int write_pair(Buffer *out, uint32_t number, const MDB_val *key, const Record *record, bint keys_only) noexcept nogil
