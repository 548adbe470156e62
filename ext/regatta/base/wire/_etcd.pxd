"""Zero-copy decoding of the transactions of etcd's API, which the log stores as they are sent."""
from libc.stdint cimport int64_t, uint64_t

from regatta.base.wire._reader cimport Slice

cdef enum:
    ETCD_RANGE = 1              # fields of RequestOp and ResponseOp
    ETCD_PUT = 2
    ETCD_DELETE = 3
    ETCD_TXN = 4

    ETCD_VERSION = 0            # comparison targets
    ETCD_CREATE = 1
    ETCD_MOD = 2
    ETCD_VALUE = 3
    ETCD_LEASE = 4

    ETCD_HEADER_FIELD = 1       # of every response
    ETCD_SUCCEEDED_FIELD = 2    # fields of TxnResponse
    ETCD_RESPONSES_FIELD = 3

cdef struct EtcdOperation:      # a RangeRequest, PutRequest, DeleteRangeRequest or TxnRequest
    int type                    # ETCD_*; 0 if a RequestOp has no request
    bint is_unusual             # it has unknown fields, or a RequestOp has several
    Slice txn
    Slice key
    Slice range_end
    Slice value
    uint64_t lease
    bint prev_kv
    bint ignore_value
    bint ignore_lease
    int64_t limit
    int64_t revision
    uint64_t sort_order
    uint64_t sort_target
    bint serializable
    bint keys_only
    bint count_only
    int64_t[4] bounds           # lowest and highest mod revision, then create revision; 0 for none

cdef struct EtcdComparison:
    uint64_t result             # COMPARE_*
    uint64_t target             # ETCD_*
    bint is_unusual             # it has unknown fields
    Slice key
    Slice range_end
    int64_t number              # the operand; 0 or empty unless it has the target's field
    Slice value

# All return -1 if the bytes are malformed. A TxnRequest has the fields TXN_* of `_command`.
cdef int etcd_request_decode(int type, Slice message, EtcdOperation *operation) noexcept nogil
cdef int etcd_operation_decode(Slice message, EtcdOperation *operation) noexcept nogil
cdef int etcd_comparison_decode(Slice message, EtcdComparison *comparison) noexcept nogil
