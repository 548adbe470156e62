"""Zero-copy decoding of log commands (mvcc.v1.Command) and their parts."""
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
    COMMAND_COMPACT_HISTORY = 118
    COMMAND_STAGE_KEYS = 119
    COMMAND_ETCD_TXN = 120
    COMMAND_GRANT_LEASE = 121
    COMMAND_REVOKE_LEASE = 122
    COMMAND_COMPACT_KEY_SPACE = 123
    COMMAND_HAND_OVER = 124
    COMMAND_TAKE_OVER = 125
    COMMAND_REQUIRE_COPY = 126
    COMMAND_SET_ROLE = 127
    COMMAND_SET_QUOTA = 128
    # The two steps of a promotion in format 6. Only the decoder produces these types.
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
    COMMAND_AUTHOR_FIELD = 116
    COMMAND_WRITTEN_FIELD = 117
    COMMAND_COMPACT_FIELD = 118
    COMMAND_ETCD_TXN_FIELD = 119
    COMMAND_CHANGE_ID_FIELD = 123
    COMMAND_STAGED_STATE_FIELD = 131
    RESULT_REVISION_FIELD = 2
    RESULT_MORE_FIELD = 100
    RESULT_NUMBER_FIELD = 101
    RESULT_REST_FIELD = 102
    RESULT_ETCD_FIELD = 103
    EXPIRY_FIELD = 100          # field numbers in a KeyValue
    VERSION_FIELD = 101
    LEASE_FIELD = 102
    NEXT_VERSION = -1           # as the version of a put: one more than the key has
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

    PURPOSE_UNSTATED = 0        # of a restore
    PURPOSE_RESTORE = 1
    PURPOSE_REFILL = 2
    PURPOSE_FOLLOWER_COPY = 3
    PURPOSE_UNDELETE = 4
    PURPOSE_ROLLBACK = 5
    PURPOSE_SYNC = 6
    PURPOSE_REPLACEMENT = 7
    PURPOSE_DRY_RUN = 8

    TARGET_VALUE = 0            # comparison targets
    TARGET_CREATE_REVISION = 100
    TARGET_MOD_REVISION = 101

cdef struct Pair:               # a decoded KeyValue
    Slice key
    Slice value
    uint64_t deadline_ms        # expiry time; 0 for none
    bint keeps_expiry           # keep the key's current expiry time and lease
    uint64_t create_revision    # a renewed key must have this revision; 0 matches any
    uint64_t mod_revision       # with a version above 0, a put stores both revisions
    int64_t version             # 0 unless the table has a key space; may be NEXT_VERSION
    uint64_t lease              # 0 for none

cdef struct Source:             # the origin of a Kafka batch; the numbers may be negative
    Slice topic                 # arbitrary bytes
    int32_t partition
    int64_t previous
    int64_t next
    int64_t skipped
    Slice topic_id              # empty if unknown
    int32_t leader_epoch        # epoch of the last record; -1 if unknown
    int64_t complete_ms         # when the table last had all records; 0 if unknown
    int64_t ttl_ms              # TTL of the applied records, as in mvcc.proto; 0 if unknown
    uint64_t applied            # records applied so far; only set in a list of positions
    uint64_t settings           # fingerprint of the topic's settings; 0 for the defaults
    uint64_t decoding           # a Command.Source.Decoding
    uint64_t source_table       # hash of the change events' database table, as in mvcc.proto
    uint64_t gap_revision
    uint64_t gap_end
    uint64_t loss_revision
    bint needs_refill

cdef struct Restore:            # one part of a restore
    Slice id                    # identifies the restore
    uint64_t previous
    uint64_t next
    Slice incarnation           # the table's new incarnation; only set in the last part
    uint64_t last_write_ms      # of a follower's copy; only set in the last part
    uint32_t purpose            # PURPOSE_*
    uint32_t displaces          # a bit for each purpose
    uint32_t slot
    bint ignores_conflicts

cdef struct Command:
    int type                    # COMMAND_*
    Pair kv
    Slice range_end             # empty for none
    bint prev_kvs
    bint count
    size_t pairs_max            # maximum keys deleted by one step of a range delete; 0 for all
    bint closes_table           # format 6 only
    Slice txn                   # an mvcc.v1.Txn, or for ETCD_TXN a TxnRequest
    bint has_leases
    bint is_replacement
    bint drops_positions
    bint compares_all_positions
    bint is_default
    bint unless_held
    bint sets_origin
    bint counts_versions        # not encoded: set by whoever applies it to a key space
    size_t response_bytes_max   # limit for a transaction's responses; 0 for the default
    uint64_t time_ms            # start time of TTLs; for EXPIRE, the latest expiry time to delete
    int64_t by                  # amount to increment by
    bint has_source
    Source source               # zeroes, with leader_epoch -1, if there is none
    bint has_restore
    Restore restore             # zeroes if there is none
    Slice comparison            # encoded; NULL data for none
    uint64_t previous_revision  # the upstream revision that the table must have
    uint64_t revision_floor     # later revisions must be greater than this
    TableMeta meta
    Slice author
    uint64_t written_ms         # when it was proposed; 0 if an older node proposed it
    uint64_t inherited_write_ms     # only in the state that ends a snapshot
    uint64_t compact_revision   # the history before this revision is dropped
    uint64_t change_id          # 0 unless the change takes several revisions

cdef struct Replicated:         # metadata that the upstream cluster sends with a log entry
    uint64_t revision
    uint32_t checksum
    Slice marks
    Slice deletions

cdef struct Operation:          # one operation of a transaction
    int type                    # OP_*
    Slice key
    Slice range_end
    Slice value
    int64_t limit
    bint keys_only
    bint count_only
    bint prev_kv
    bint count
    uint64_t ttl_ms             # TTL of a put; 0 for none
    bint keeps_expiry
    uint64_t lease

cdef struct Comparison:
    int result                  # COMPARE_*
    int target                  # TARGET_*
    int64_t revision            # the operand, unless the target is the value
    Slice key
    Slice range_end
    bint has_value              # if false, the comparison only checks that the key exists
    Slice value

# All return -1 if the bytes are malformed. Use next_message for repeated fields.
# Commands of format 6 are translated to the current types.
cdef int command_decode(Slice message, Command *command) noexcept nogil
cdef int replicated_decode(Slice message, Replicated *entry) noexcept nogil
cdef int pair_decode(Slice message, Pair *pair) noexcept nogil
cdef int operation_decode(Slice message, Operation *operation) noexcept nogil
cdef int comparison_decode(Slice message, Comparison *comparison) noexcept nogil
# Return the value to encode in a KeyValue's expiry time field.
cdef inline uint64_t expiry_of(const Pair *pair) noexcept nogil:
    return <uint64_t>-1 if pair.keeps_expiry else pair.deadline_ms


# Return a key and a value as a put that sets nothing else.
cdef inline Pair plain_pair(Slice key, Slice value) noexcept nogil:
    return Pair(key, value, 0, False, 0, 0, 0, 0)


# Make a put count the key's version if its command does, unless it has a version of its own.
cdef inline void count_version(Pair *pair, bint counts_versions) noexcept nogil:
    if counts_versions and pair.version == 0:
        pair.version = NEXT_VERSION


# Return the key-value pair of a transaction's put; its TTL starts at the command's time. A proposer
# without TTL support logs the client's field but no time. The TTL is then ignored, as it is on that
# node.
cdef inline Pair pair_of(const Operation *operation, const Command *command) noexcept nogil:
    return Pair(operation.key, operation.value,
                command.time_ms + operation.ttl_ms if operation.ttl_ms and command.time_ms else 0,
                operation.keeps_expiry, 0, 0, NEXT_VERSION if command.counts_versions else 0,
                operation.lease if command.has_leases else 0)


# Return whether commands of this type belong to a key space.
cdef inline bint is_of_key_space(int type) noexcept nogil:
    return COMMAND_ETCD_TXN <= type <= COMMAND_COMPACT_KEY_SPACE


# Return whether commands of this type change a table between following and accepting writes.
cdef inline bint changes_origin(int type) noexcept nogil:
    return type == COMMAND_PROMOTE or type == COMMAND_HAND_OVER or type == COMMAND_TAKE_OVER


# Return whether commands of this type may change keys, or the state of a key space.
cdef inline bint changes_pairs(int type) noexcept nogil:
    return (COMMAND_PUT <= type <= COMMAND_SEQUENCE and type != COMMAND_DUMMY
            or COMMAND_TOUCH <= type <= COMMAND_REPLICATED
            or type == COMMAND_INCREMENT_WITH_TTL or type == COMMAND_ADD_TTL or is_of_key_space(type))


# Return whether a command deletes all keys at once, by giving the table a new id.
cdef inline bint empties_table(const Command *command) noexcept nogil:
    return (command.type == COMMAND_DELETE and not command.prev_kvs
            and command.kv.key.size == 1 and command.kv.key.data[0] == 0
            and command.range_end.size == 1 and command.range_end.data[0] == 0)


# Return whether this version can apply commands of this type.
cdef inline bint is_known(int type) noexcept nogil:
    return (COMMAND_END_FOLLOWING <= type <= COMMAND_SEQUENCE
            or COMMAND_TOUCH <= type <= COMMAND_SET_QUOTA)


# Return the revision in an encoded CommandResult of the entry *index*.
cdef uint64_t result_revision(Slice result, uint64_t index) noexcept nogil
# Consume the next Kafka position from the encoded command *rest*. Returns False at the end.
cdef bint next_position(Slice *rest, Source *position) noexcept nogil
# Decode the table state that is sent with the last chunk of a snapshot transfer.
cdef int copied_state_decode(Slice message, Command *state) noexcept nogil
# Consume the next message in field *number* of *rest*. Returns 1, 0 at the end, -1 if malformed.
cdef int next_message(Slice *rest, uint32_t number, Slice *message) noexcept nogil
