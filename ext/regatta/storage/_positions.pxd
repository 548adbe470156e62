"""Kafka positions: how far each partition has been imported into a table.

A position is a record in ``meta`` with the key ``p`` + group id + partition + topic. It is updated
in the transaction that applies a batch, so that no Kafka record is applied twice or skipped.
Functions return 0 or an LMDB code.
"""
from libc.stdint cimport int32_t, int64_t, uint8_t, uint32_t, uint64_t

from regatta.base.wire._command cimport Source
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._pairs cimport CommandStatus

cdef enum:
    TOPIC_SIZE_MAX = 249        # Kafka's limit; topic names are ASCII
    TOPIC_ID_SIZE_MAX = 64

cdef struct SourcePosition:
    int64_t next                # offset of the first record that is not applied
    uint64_t applied            # records put or deleted
    uint64_t skipped            # records that cannot be stored
    int32_t partition
    uint32_t topic_size
    uint8_t[TOPIC_SIZE_MAX] topic
    uint32_t topic_id_size      # 0 while the id is unknown
    uint8_t[TOPIC_ID_SIZE_MAX] topic_id
    int32_t leader_epoch        # epoch of the last applied record; -1 if unknown
    int64_t complete_ms         # when the table last had all records of the partition; 0 if unknown
    int64_t ttl_ms              # TTL of the applied records, as in Command.Source; 0 if unknown
    uint64_t settings           # fingerprint of the topic's settings; 0 for the defaults
    uint8_t decoding            # a Command.Source.Decoding other than KEEP
    uint64_t source_table       # hash of the change events' database table, as in Command.Source
    uint64_t gap_revision       # this and the next fields are as in Command.Source
    uint64_t gap_end
    uint64_t loss_revision
    bint needs_refill

# Load the stored position of *source* in the table of *group*, and check that the batch continues
# it. Otherwise *status* is set: ABORTED if *source* begins elsewhere or has other settings,
# DATA_LOSS if the position is damaged, INTERNAL if *source* is malformed.
cdef int position_claim(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Source *source,
                        SourcePosition *position, CommandStatus *status) noexcept nogil
# Advance a claimed *position* after its batch, which put or deleted *record_count* records.
# *gap_revision* is stored if the source has a gap.
cdef int position_advance(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Source *source,
                          SourcePosition *position, uint64_t record_count,
                          uint64_t gap_revision) noexcept nogil
cdef int has_positions(MDB_txn *txn, MDB_dbi meta, uint64_t group, bint *found) noexcept nogil
cdef int positions_drop(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil
# Replace all positions of a group by those that the encoded *command* lists.
cdef int positions_replace(MDB_txn *txn, MDB_dbi meta, uint64_t group, Slice command) noexcept nogil
# Set *status* to ABORTED if a stored position is past the start of its source in *command*. A
# source that starts at 0 always matches, unless *compares_all* is set.
cdef int positions_compare(MDB_txn *txn, MDB_dbi meta, uint64_t group, Slice command, bint compares_all,
                           CommandStatus *status) noexcept nogil
# Move a cursor to the first position of *group*, or to the next record if it has none.
cdef int positions_first(MDB_cursor *cursor, uint64_t group, MDB_val *key,
                         MDB_val *value) noexcept nogil
# Extract the topic from a key, even of a damaged record. False if it is not a position of *group*.
cdef bint position_topic(const MDB_val *key, uint64_t group, Slice *topic) noexcept nogil
# Parse a record. Returns MDB_NOTFOUND if it is not a position of *group*, and CATALOGUE_DAMAGED if
# it fails its checksum.
cdef int position_parse(const MDB_val *key, const MDB_val *value, uint64_t group,
                        SourcePosition *position) noexcept nogil
