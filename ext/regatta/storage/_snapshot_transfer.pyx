from libc.stdint cimport uint16_t
from libc.string cimport memcmp, memcpy, memset

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._command cimport COMMAND_FINISH_RESTORE, Command, command_decode
from regatta.storage._catalogue cimport CATALOGUE_DAMAGED, NAME_SIZE_MAX
from regatta.storage._env cimport (
    Environment, cursor_close, cursor_get, cursor_open, delete, error_text, get, put, txn_abort,
    txn_begin,
)
from regatta.storage._lmdb_h cimport (
    MDB_NEXT, MDB_NOTFOUND, MDB_RDONLY, MDB_SET_RANGE, MDB_cursor, MDB_val,
)
from regatta.storage._record cimport number_read, number_write, stored_checksum, checksum_matches
from regatta.storage._replay cimport COMMAND_UNKNOWN, MARKS_DAMAGED, Part, load_pairs, replay
from regatta.storage._table_sizes cimport (
    StoredTable, has_estimated_bytes, is_sizes_length, sizes_write, table_head, table_read,
)

from typing import NamedTuple

from regatta.base.errors import DataLoss

cdef enum:
    KEY_SIZE = 9
    RECORD_SIZE_MAX = 2048      # with the longest key

cdef struct TransferRecord:     # little-endian; the StoredSizes and the last key follow
    uint32_t checksum           # covers the key and everything after this field
    uint16_t state
    uint16_t size_words         # of the StoredSizes, in units of 8 bytes; since format 16
    uint64_t index
    uint64_t term
    uint64_t closed_index
    StoredTable table
    uint8_t[INCARNATION_SIZE] incarnation


class TransferState(NamedTuple):
    """The progress of a snapshot transfer. See the stub."""

    group: int
    applied_index: int
    applied_term: int
    is_installed: bool
    incarnation: bytes
    byte_count: int
    last: bytes


cdef inline void _key(uint8_t *scratch, uint64_t group, MDB_val *key) noexcept nogil:
    scratch[0] = c'c'
    number_write(scratch + 1, group)
    key.mv_data, key.mv_size = scratch, KEY_SIZE


cdef int transfer_load(MDB_txn *txn, MDB_dbi meta, uint64_t group,
                       Transfer *transfer) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key, value
    _key(scratch, group, &key)
    cdef int code = get(txn, meta, &key, &value)
    return _parse(&key, &value, transfer) if code == 0 else code


cdef int _parse(const MDB_val *key, const MDB_val *value, Transfer *transfer) noexcept nogil:
    cdef TransferRecord record
    cdef const uint8_t *content = <const uint8_t *>value.mv_data
    if value.mv_size < sizeof(record) or not checksum_matches(key, value):
        return CATALOGUE_DAMAGED
    memcpy(&record, content, sizeof(record))
    cdef size_t last_at = sizeof(record) + 8 * <size_t>record.size_words
    if not (is_sizes_length(last_at - sizeof(record)) and last_at <= value.mv_size <= last_at + USER_KEY_MAX):
        return CATALOGUE_DAMAGED
    transfer.index, transfer.term, transfer.closed_index = record.index, record.term, record.closed_index
    transfer.table = table_read(record.table, content + sizeof(record), last_at - sizeof(record))
    transfer.state = record.state
    memcpy(transfer.incarnation, record.incarnation, INCARNATION_SIZE)
    transfer.last_size = <uint32_t>(value.mv_size - last_at)
    memcpy(transfer.last, content + last_at, transfer.last_size)
    return 0


cdef int transfer_store(MDB_txn *txn, MDB_dbi meta, uint64_t group,
                        const Transfer *transfer) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef uint8_t[RECORD_SIZE_MAX] content
    cdef TransferRecord record
    cdef MDB_val key, value
    _key(scratch, group, &key)
    cdef size_t last_at = sizeof(record) + sizes_write(&transfer.table, content + sizeof(record))
    record.checksum, record.state = 0, <uint16_t>transfer.state
    record.size_words = <uint16_t>((last_at - sizeof(record)) // 8)
    record.index, record.term, record.closed_index = transfer.index, transfer.term, transfer.closed_index
    record.table = table_head(&transfer.table)
    memcpy(record.incarnation, transfer.incarnation, INCARNATION_SIZE)
    memcpy(content, &record, sizeof(record))
    memcpy(content + last_at, transfer.last, transfer.last_size)
    value.mv_data, value.mv_size = content, last_at + transfer.last_size
    record.checksum = stored_checksum(&key, &value)
    memcpy(content, &record.checksum, sizeof(record.checksum))
    return put(txn, meta, &key, &value, 0)


cdef int transfer_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key
    _key(scratch, group, &key)
    return delete(txn, meta, &key)


cdef bint chunk_is_first(Slice chunk) noexcept nogil:
    cdef ChunkHead head
    if chunk.size < sizeof(head):
        return False
    memcpy(&head, chunk.data, sizeof(head))
    return head.after_index == 0


cdef int transfer_add_chunk(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Transfer *transfer,
                            Slice chunk) noexcept nogil:
    cdef ChunkHead head
    cdef Slice entries, pairs
    cdef int code
    if chunk.size < sizeof(head):
        return CHUNK_MALFORMED
    memcpy(&head, chunk.data, sizeof(head))
    if head.entries_size > chunk.size - sizeof(head) or head.index < head.after_index:
        return CHUNK_MALFORMED
    entries.data, entries.size = chunk.data + sizeof(head), head.entries_size
    pairs.data, pairs.size = entries.data + entries.size, chunk.size - sizeof(head) - entries.size
    if transfer.index != head.after_index or transfer.state == TRANSFER_INSTALLED or (
            transfer.index
            and memcmp(transfer.incarnation, head.incarnation, INCARNATION_SIZE) != 0):
        return CHUNK_UNEXPECTED
    code = _replay_all(txn, data, transfer, entries)
    if code == 0:
        code = _load_all(txn, data, transfer, pairs)
    if code != 0:
        return code
    transfer.index, transfer.term, transfer.closed_index = head.index, head.term, head.closed_index
    memcpy(transfer.incarnation, head.incarnation, INCARNATION_SIZE)
    transfer.state = TRANSFER_BEGUN
    if head.flags & CHUNK_LAST:
        transfer.state = TRANSFER_COMPLETE
        if transfer.table.key_count != head.key_count or transfer.table.byte_count != head.byte_count and not (
                head.flags & CHUNK_ESTIMATED or has_estimated_bytes(&transfer.table)):
            return CHUNK_SHORT
    return 0


cdef int _replay_all(MDB_txn *txn, MDB_dbi data, Transfer *transfer, Slice entries) noexcept nogil:
    """Apply the entries of a chunk to the keys received so far."""
    cdef uint8_t[USER_KEY_MAX + 1] high
    cdef Part part
    cdef int code
    if transfer.last_size == 0:
        return 0
    memset(&part, 0, sizeof(part))
    part.table = transfer.table
    memcpy(high, transfer.last, transfer.last_size)
    high[transfer.last_size] = 0
    part.low.data, part.low.size = <const uint8_t *>b"\0", 1
    part.high.data, part.high.size = high, transfer.last_size + 1
    code = replay_chunk(txn, data, &part, entries)
    transfer.table = part.table
    return code


cdef int replay_chunk(MDB_txn *txn, MDB_dbi data, Part *part, Slice entries) noexcept nogil:
    cdef EntryHead head
    cdef Slice command, marks, none
    cdef int code = 0
    none.data, none.size = NULL, 0
    while code == 0 and entries.size > 0:
        if entries.size < sizeof(head):
            return CHUNK_MALFORMED
        memcpy(&head, entries.data, sizeof(head))
        if <uint64_t>head.command_size + head.marks_size > entries.size - sizeof(head):
            return CHUNK_MALFORMED
        command.data, command.size = entries.data + sizeof(head), head.command_size
        marks.data, marks.size = command.data + command.size, head.marks_size
        entries.data = marks.data + marks.size
        entries.size -= sizeof(head) + command.size + marks.size
        if part.sink == NULL and _may_swap_table(command):
            return CHUNK_UNEXPECTED  # nodes before version 0.9 continue past a follower's new copy
        code = replay(txn, data, part, command, head.revision, marks, none)
    return CHUNK_MALFORMED if code == MARKS_DAMAGED or code == COMMAND_UNKNOWN else code


cdef bint _may_swap_table(Slice message) noexcept nogil:
    cdef Command command
    return command_decode(message, &command) == 0 and command.type == COMMAND_FINISH_RESTORE


cdef int _load_all(MDB_txn *txn, MDB_dbi data, Transfer *transfer, Slice pairs) noexcept nogil:
    """Add the keys of a chunk."""
    cdef Slice last = Slice(NULL, 0)
    cdef int code = load_pairs(txn, data, &transfer.table, pairs, PAIR_FIELD, &last)
    if last.size:
        transfer.last_size = <uint32_t>last.size
        memcpy(transfer.last, last.data, last.size)
    return CHUNK_MALFORMED if code == MARKS_DAMAGED else code


cdef bint table_next_in(const uint8_t **at, size_t *size, TableHead *head, Slice *name) noexcept nogil:
    if size[0] < sizeof(TableHead):
        return False
    memcpy(head, at[0], sizeof(TableHead))
    if (head.name_size > size[0] - sizeof(TableHead) or not 1 <= head.name_size <= NAME_SIZE_MAX
            or head.first_index == 0):
        return False
    name.data, name.size = at[0] + sizeof(TableHead), head.name_size
    at[0] = name.data + name.size
    size[0] -= sizeof(TableHead) + name.size
    return True


cdef bint catalogue_has(const uint8_t *at, size_t size, uint64_t group) noexcept nogil:
    cdef TableHead head
    cdef Slice name
    while table_next_in(&at, &size, &head, &name):
        if head.group >= group:
            return head.group == group
    return False


def stored_transfers(Environment environment not None):
    """Return a TransferState for each incoming snapshot transfer. Raises DataLoss."""
    cdef MDB_txn *txn = NULL
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef Transfer transfer
    cdef int code = txn_begin(environment.env, NULL, MDB_RDONLY, &txn)
    found = []
    if code == 0:
        code = cursor_open(txn, environment.meta, &cursor)
    if code == 0:
        key.mv_data, key.mv_size = <char *>b"c", 1
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        while code == 0 and (<uint8_t *>key.mv_data)[0] == c'c':
            if key.mv_size == KEY_SIZE:
                code = _parse(&key, &value, &transfer)
                if code != 0:
                    break
                found.append(TransferState(
                    number_read(<uint8_t *>key.mv_data + 1), transfer.index, transfer.term,
                    transfer.state == TRANSFER_INSTALLED,
                    PyBytes_FromStringAndSize(<char *>transfer.incarnation, INCARNATION_SIZE),
                    transfer.table.byte_count,
                    PyBytes_FromStringAndSize(<char *>transfer.last, transfer.last_size)))
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
        cursor_close(cursor)
    if txn != NULL:
        txn_abort(txn)
    if code != 0 and code != MDB_NOTFOUND:
        what = "a stored record is damaged" if code == CATALOGUE_DAMAGED else error_text(code).decode()
        raise DataLoss(f"cannot read the snapshot transfers in {environment.path}: {what}")
    return found
