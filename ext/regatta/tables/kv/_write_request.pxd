"""Decodes and validates write requests, and converts them to commands."""
from libc.stdint cimport int64_t, uint64_t

from regatta.base.wire._reader cimport Slice

cdef enum:
    WRITE_PUT = 0
    WRITE_DELETE = 1
    WRITE_TXN = 2
    WRITE_TOUCH = 3
    WRITE_INCREMENT = 4
    WRITE_INCREMENT_WITH_TTL = 5    # an IncrementRequest sent to IncrementWithTtl

cdef enum Fault:                # validation error in a request or in a part of a transaction
    SOUND
    MALFORMED
    NO_TABLE
    NO_KEY
    RESERVED_KEY
    LONG_KEY
    LONG_RANGE_END
    LONG_VALUE
    BAD_RESULT
    BAD_TARGET
    BAD_LIMIT
    KEYS_AND_COUNT_ONLY         # both are set
    NO_TTL
    LONG_TTL
    TWO_TTLS                    # ttl_ms and keep_ttl are set
    TWO_TOUCH_TTLS              # ttl_ms and add_ttl_ms are set

cdef struct Write:              # a request; borrows the message's bytes
    int kind                    # WRITE_*
    Slice table
    Slice key
    Slice value
    Slice range_end
    bint returns_pairs          # prev_kv is set; for a transaction: an operation may return pairs
    bint count
    uint64_t pairs_max          # maximum keys per step of a DeleteRange; 0 for no limit
    bint adds_data              # may increase the size of the data
    bint reads_only             # for a transaction: all operations are ranges
    bint serializable           # for a read-only transaction: it may read the local replica
    bint changes                # for a transaction: an operation writes or deletes
    uint64_t ttl_ms
    uint64_t add_ttl_ms         # for a touch
    bint keeps_ttl
    bint adds_ttl               # a touch or an increment that sets the TTL of keys without one
    int64_t by                  # for an increment
    uint64_t create_revision    # for a touch
    uint64_t time_ms            # when TTLs start; set by the caller
    bint has_ttl                # a TTL is set; for a transaction: in any operation
    bint is_new                 # versions without TTL support would misinterpret it
    size_t operations           # for a transaction: number of operations and comparisons
    Slice message               # for a transaction: the whole request
    size_t txn_size             # size of the encoded Txn
    uint64_t response_bytes_max  # for a transaction: response size limit; 0 for the default
    uint64_t read_revision      # for a transaction: the revision or time to read, or 0
    int64_t read_time_ms
    uint64_t change_id
    Slice forwarded_for
    Slice forwarded_by
    uint64_t written_ms         # the command's stamp; set by the caller
    Slice author

# Return a slice that borrows the bytes.
cdef Slice slice_of(bytes data) noexcept
cdef bytes bytes_of(Slice content)
# Decode a request of the given kind. Returns -1 if it is malformed.
cdef int write_decode(Slice message, int kind, Write *write) noexcept nogil
# Return whether a request is a valid write. Does not check that the table exists. Returns False for
# read-only transactions.
cdef bint write_is_sound(const Write *write) noexcept nogil
# Return the first validation error of a single write or of a part of a transaction. *value* is set
# to the invalid number or length, if any.
cdef Fault fault_of_write(const Write *write, int *value) noexcept nogil
cdef Fault fault_of_comparison(Slice message, int *value) noexcept nogil
cdef Fault fault_of_operation(Slice message, int *value) noexcept nogil
# Return the exception for a validation error.
cdef object error_of(Fault fault, int value)
# Return the Command for the log, encoded as the protobuf library would encode it. Parts of a
# transaction are copied unchanged.
cdef bytes encode_command(const Write *write)
# Return the encoded Txn of a transaction.
cdef bytes encode_txn(const Write *write)
