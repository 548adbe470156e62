"""Decodes log commands (mvcc.v1.Command) and their parts without copies."""
from libc.stdint cimport int32_t, int64_t, uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.base.wire._table_meta cimport TableMeta

cdef enum:
    COMMAND_PUT = 0
    COMMAND_DELETE = 1
    COMMAND_DUMMY = 2
    COMMAND_PUT_BATCH = 3
    COMMAND_DELETE_BATCH = 4
    COMMAND_TXN = 5
    COMMAND_SEQUENCE = 6
    COMMAND_TOUCH = 100
    COMMAND_TOUCH_BATCH = 101
    COMMAND_EXPIRE = 102
    COMMAND_INCREMENT = 103
    COMMAND_REPLICATED = 104
    COMMAND_CLOSE_TABLE = 105
    COMMAND_COMPARE = 106
    COMMAND_CANCEL_RESTORE = 107
    COMMAND_FINISH_RESTORE = 108
    COMMAND_SET_UPSTREAM = 109
    COMMAND_HOLD = 110
    COMMAND_RELEASE = 111
    COMMAND_PROMOTE = 112
    COMMAND_RAISE_REVISION = 113
    COMMAND_SET_OPTIONS = 114
    COMMAND_CREATE_TABLE = 115
    COMMAND_INCREMENT_WITH_TTL = 116
    COMMAND_ADD_TTL = 117
    # The two steps of a promotion in format 6. They only result from decoding.
    COMMAND_NOTE_PROMOTION = -1
    COMMAND_END_FOLLOWING = -2

    COMMAND_REVISION_FIELD = 5
    COMMAND_MARKS_FIELD = 109
    COMMAND_DELETIONS_FIELD = 110
    COMMAND_CHECKSUM_FIELD = 111
    COMMAND_BATCH_FIELD = 6
    COMMAND_PAIRS_MAX_FIELD = 101
    COMMAND_ANSWER_BYTES_MAX_FIELD = 105
    COMMAND_CLOSES_TABLE_FIELD = 102
    COMMAND_TIME_FIELD = 107
    COMMAND_BY_FIELD = 108
    COMMAND_COMPARISON_FIELD = 106
    COMMAND_POSITIONS_FIELD = 115
    RESULT_REVISION_FIELD = 2
    RESULT_MORE_FIELD = 100
    RESULT_NUMBER_FIELD = 101
    RESULT_REST_FIELD = 102
    DEADLINE_FIELD = 100        # of a KeyValue
    COMMAND_SEQUENCE_FIELD = 10
    TXN_COMPARE_FIELD = 1
    TXN_SUCCESS_FIELD = 2
    TXN_FAILURE_FIELD = 3

    OP_NONE = 0                 # an operation with no request set; skipped
    OP_RANGE = 1
    OP_PUT = 2
    OP_DELETE = 3

    COMPARE_EQUAL = 0
    COMPARE_GREATER = 1
    COMPARE_LESS = 2
    COMPARE_NOT_EQUAL = 3

    TARGET_VALUE = 0            # of a comparison
    TARGET_CREATE_REVISION = 100
    TARGET_MOD_REVISION = 101

cdef struct Pair:               # of a KeyValue
    Slice key
    Slice value
    uint64_t deadline_ms        # 0 for none
    bint keeps_deadline         # the pair keeps the one that it has
    uint64_t create_revision    # of a pair to renew; 0 for any

cdef struct Source:             # the source of a topic batch; the numbers may be negative
    Slice topic                 # any bytes
    int32_t partition
    int64_t previous
    int64_t next
    int64_t skipped
    Slice topic_id              # empty if unknown
    int32_t leader_epoch        # of the last record; -1 if unknown
    int64_t complete_ms         # when the table had all records; 0 if unknown
    int64_t ttl_ms              # of the applied records, as in mvcc.proto; 0 if unknown
    uint64_t applied            # records so far; only in a list of positions

cdef struct Restore:            # a part of a restore
    Slice id                    # of the restore
    uint64_t previous
    uint64_t next
    Slice incarnation           # the table's new one; only in the last part

cdef struct Command:
    int type                    # COMMAND_*
    Pair kv
    Slice range_end             # empty for none
    bint prev_kvs
    bint count
    size_t pairs_max            # that one step of a range delete deletes; 0 for all
    bint closes_table           # in format 6
    Slice txn
    size_t answer_bytes_max     # limit for a transaction's responses; 0 for the default
    uint64_t time_ms            # when times to live begin; the last deadline that expires
    int64_t by                  # what is added to a number
    bint has_source
    Source source               # zeroes, with leader_epoch -1, if there is none
    bint has_restore
    Restore restore             # zeroes if there is none
    Slice comparison            # encoded; NULL data for none
    uint64_t previous_revision  # the upstream revision that the table must have
    uint64_t revision_floor     # later revisions are above it
    TableMeta meta

cdef struct Replicated:         # what another cluster tells of one of its log entries
    uint64_t revision
    uint32_t checksum
    Slice marks
    Slice deletions

cdef struct Operation:          # of a transaction
    int type                    # OP_*
    Slice key
    Slice range_end
    Slice value
    int64_t limit
    bint keys_only
    bint count_only
    bint prev_kv
    bint count
    uint64_t ttl_ms             # of a put; 0 for no deadline
    bint keeps_deadline

cdef struct Comparison:
    int result                  # COMPARE_*
    int target                  # TARGET_*
    int64_t revision            # to compare with, unless the target is the value
    Slice key
    Slice range_end
    bint has_value              # without a value, it only checks whether the key exists
    Slice value

# All return -1 if the bytes are malformed. Use next_message for repeated fields.
# Commands of format 6 are translated to the current types.
cdef int command_decode(Slice message, Command *command) noexcept nogil
cdef int replicated_decode(Slice message, Replicated *entry) noexcept nogil
cdef int pair_decode(Slice message, Pair *pair) noexcept nogil
cdef int operation_decode(Slice message, Operation *operation) noexcept nogil
cdef int comparison_decode(Slice message, Comparison *comparison) noexcept nogil
# Return the value of a pair's field for the deadline.
cdef inline uint64_t deadline_of(const Pair *pair) noexcept nogil:
    return <uint64_t>-1 if pair.keeps_deadline else pair.deadline_ms


# Return the pair that a transaction puts, whose TTL begins at *time_ms*. A proposer that doesn't know
# TTLs logs the client's field but no time: then the TTL is ignored, as it is on that node.
cdef inline Pair pair_of(const Operation *operation, uint64_t time_ms) noexcept nogil:
    return Pair(operation.key, operation.value,
                time_ms + operation.ttl_ms if operation.ttl_ms and time_ms else 0,
                operation.keeps_deadline, 0)


# Return whether commands of a type may change pairs.
cdef inline bint changes_pairs(int type) noexcept nogil:
    return (COMMAND_PUT <= type <= COMMAND_SEQUENCE and type != COMMAND_DUMMY
            or COMMAND_TOUCH <= type <= COMMAND_REPLICATED
            or type == COMMAND_INCREMENT_WITH_TTL or type == COMMAND_ADD_TTL)


# Return whether this version can apply commands of a type.
cdef inline bint is_known(int type) noexcept nogil:
    return (COMMAND_END_FOLLOWING <= type <= COMMAND_SEQUENCE
            or COMMAND_TOUCH <= type <= COMMAND_ADD_TTL)


# Return the revision in an encoded CommandResult of the entry *index*.
cdef uint64_t result_revision(Slice result, uint64_t index) noexcept nogil
# Remove the next Kafka position from *rest*, a command with a list of them. Returns False at the end.
cdef bint next_position(Slice *rest, Source *position) noexcept nogil
# Decode the metadata that comes with the last piece of a table's copy.
cdef int copied_meta_decode(Slice message, TableMeta *meta) noexcept nogil
# Remove the next message in field *number* from *rest*. Returns 1, 0 at the end, -1 if malformed.
cdef int next_message(Slice *rest, uint32_t number, Slice *message) noexcept nogil
