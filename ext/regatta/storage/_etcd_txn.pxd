"""Runs the transactions of etcd's API, which may be nested.

All comparisons that decide the path are evaluated first, then the operations on the path are
checked, and only then are they run. The request is validated before it is proposed. The proposer
also resolves what replicas cannot: it sorts, reads earlier revisions, and supplies kept values.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport NEXT_VERSION, Pair
from regatta.base.wire._etcd cimport EtcdOperation
from regatta.base.wire._reader cimport Slice
from regatta.storage._deletions cimport Deletions
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._recorder cimport Recorder
from regatta.storage._scan cimport Work
from regatta.storage._table_sizes cimport Table

cdef enum:
    PATH_BYTES_MAX = 1024       # fits into a mark
    TXN_DEPTH_MAX = 130         # more than the limit on operations allows

# The branches that a transaction and the nested ones on its path take, in the order of the request:
# one bit for each, set for the failure branch.
cdef struct Path:
    size_t count
    uint8_t[PATH_BYTES_MAX] bits

cdef struct EtcdRun:            # initialize with zeroes, then set the fields up to *status*
    MDB_txn *txn
    MDB_dbi data
    Table *table
    Recorder *recorder          # it and *deletions* are NULL for a transaction that only reads
    Deletions *deletions
    uint64_t changed            # revision of the table's last change; the run updates it
    Work work
    Buffer *out
    size_t size_max             # of *out*
    CommandStatus *status
    Path path
    size_t position             # in the path
    bint has_written


cdef inline bint takes_failure(const uint8_t *bits, size_t size, size_t position) noexcept nogil:
    return position // 8 < size and bits[position // 8] >> position % 8 & 1


cdef inline Pair etcd_pair_of(const EtcdOperation *put) noexcept nogil:
    return Pair(put.key, put.value, 0, put.ignore_lease, 0, 0, NEXT_VERSION, put.lease)


# Run a TxnRequest, and append the fields of its response, without the header. Returns 0 or an LMDB
# code. If run.status is an error and run.has_written is set, the LMDB transaction must be aborted.
cdef int etcd_transact(EtcdRun *run, Slice request) noexcept nogil
