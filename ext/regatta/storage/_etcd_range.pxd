"""Reads ranges by the rules of etcd's API, and encodes their keys in its form."""
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._etcd cimport EtcdOperation
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor
from regatta.storage._record cimport Record
from regatta.storage._scan cimport Scan

cdef enum:
    ETCD_KVS_FIELD = 2          # fields of RangeResponse
    ETCD_MORE_FIELD = 3
    ETCD_COUNT_FIELD = 4
    RANGE_PAUSED = -27          # distinct from LMDB's codes: the range has more keys to visit

# Begin a scan for a RangeRequest; its revision and sorting are left to the caller. scan.count is
# then the number of keys visited, scan.taken the number of those that were encoded, and scan.more
# says whether the limit has left one out.
cdef void etcd_range_begin(Scan *scan, const EtcdOperation *request, uint64_t table,
                           MDB_cursor *cursor) noexcept nogil
# Append the next keys to *out* as field *number*. Returns 0 at the end of the range, or unless
# *counts_all* at the limit. Returns RANGE_PAUSED after *steps* steps, or once *out* has *size_max*
# bytes. Errors are those of record_open, and WORK_*.
cdef int etcd_range_step(Scan *scan, Buffer *out, uint32_t number, bint counts_all, size_t steps,
                         size_t size_max) noexcept nogil
# Append a KeyValue as field *number*. Returns -1 if out of memory.
cdef int etcd_pair_write(Buffer *out, uint32_t number, Slice key, const Record *record,
                         bint keys_only) noexcept nogil
# Append the fields of a RangeResponse that follow its keys. Returns -1 if out of memory.
cdef int etcd_range_end(const Scan *scan, Buffer *out) noexcept nogil
