from libc.errno cimport ENOMEM
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy, memmove, memset

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport buffer_free, buffer_reserve
from regatta.base.wire._checksum cimport crc32c
from regatta.base.wire._command cimport (
    COMMAND_DELETE, COMMAND_PUT, DEADLINE_FIELD, Command, Pair, command_decode,
)
from regatta.base.wire._reader cimport Field, field_next
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, message_field_size,
    number_size, number_write,
)
from regatta.raft._message cimport Entry
from regatta.storage._catalogue cimport INCARNATION_SIZE
from regatta.storage._env cimport get
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._log_reader cimport (
    ENTRY_DAMAGED, ENTRY_MISSING, LogReader, StoredEntry, log_begin, log_end, log_next,
)
from regatta.storage._lookup cimport (
    LOOKUP_STEPS, Lookup, Pages, lookup_advance, lookup_begin, lookup_finish, pages_load,
)
from regatta.storage._outcomes cimport OutcomeReader, outcomes_begin, outcomes_end, outcomes_next
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport STORED_KEY_MAX, USER_KEY_MAX, Record, record_parse, stored_key
from regatta.storage._replay cimport COMMAND_UNKNOWN, MARKS_DAMAGED, Sink, tell_entry
from regatta.storage._scan cimport compare_bytes
from regatta.storage._writer_thread cimport BatchWriter

from regatta.base.errors import DataLoss, OutOfRange

cdef enum:
    PUT_FIELD = 1               # fields of Change
    DELETED_FIELD = 2
    RANGE_END_FIELD = 3
    CHANGE_REVISION_FIELD = 4
    EXPIRED_FIELD = 5
    AHEAD_MAX = 32              # number of entries to read ahead
    # Size limit of a response with newest_only. It fits a few large values that overwrite each
    # other, and is below the 4 MiB that gRPC clients accept by default.
    NEWEST_BYTES_MAX = 3 << 20
    PROBES_MAX = 32             # hash slots probed per key; limits the cost of collisions

cdef struct Ahead:              # an entry that was read ahead
    StoredEntry entry
    bint has_one_key
    Lookup lookup               # lookup of the entry's single key
    uint8_t[STORED_KEY_MAX] key

cdef struct Encoding:           # state for encoding a table's changes for one reader
    Sink sink
    const Selection *selection
    bint newest_only
    MDB_txn *txn
    MDB_dbi data
    uint64_t table_id
    Pages pages
    Lookup *found               # prefetched lookup of the current entry's single key, or NULL
    OutcomeReader outcomes      # reads the outcomes of the entries in log order
    const uint8_t *incarnation  # for resume tokens, or NULL
    Buffer changes              # encoded changes that are not in a response yet
    size_t complete_size        # bytes of `changes` that belong to complete revisions
    size_t response_bytes_max
    uint64_t revision           # revision of the last change, or 0
    uint64_t before             # the revision that precedes `revision`
    uint64_t change_count       # changes in `revision` so far
    uint64_t resumed_revision   # the reader already has the first changes of this revision
    uint64_t resumed_count
    uint64_t index              # index of the last processed entry
    uint64_t revision_offset
    bint is_followed
    void *responses             # list of finished responses
    bint has_responses


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *><char *>content, <size_t>len(content))


# Key selection.

cdef inline bint has_no_end(Slice range_end) noexcept nogil:
    return range_end.size == 1 and range_end.data[0] == 0


cdef inline int order(Slice a, Slice b) noexcept nogil:
    return compare_bytes(a.data, a.size, b.data, b.size)


cdef bint selects(const Selection *selection, Slice key) noexcept nogil:
    if selection.range_end.size == 0:
        return order(selection.key, key) == 0
    return order(selection.key, key) <= 0 and (
        has_no_end(selection.range_end) or order(key, selection.range_end) < 0)


cdef bint select_range(const Selection *selection, Slice *key, Slice *range_end) noexcept nogil:
    if range_end.size == 0:
        return selects(selection, key[0])
    if selection.range_end.size == 0:
        if order(selection.key, key[0]) < 0 or (
                not has_no_end(range_end[0]) and order(selection.key, range_end[0]) >= 0):
            return False
        key[0], range_end[0] = selection.key, Slice(NULL, 0)
        return True
    if order(key[0], selection.key) < 0:
        key[0] = selection.key
    if not has_no_end(selection.range_end) and (
            has_no_end(range_end[0]) or order(selection.range_end, range_end[0]) < 0):
        range_end[0] = selection.range_end
    return has_no_end(range_end[0]) or order(key[0], range_end[0]) < 0


# Encoding changes.

cdef int put_append(Buffer *out, const Pair *pair, bint keys_only, const Record *now,
                    uint64_t revision) noexcept nogil:
    cdef Slice value = Slice(NULL, 0) if keys_only else pair.value
    # Ignore the current record's metadata if it comes from a later write to the key.
    cdef uint64_t created = now.create_revision if now.create_revision <= revision else 0
    cdef uint64_t kept_ms = now.deadline_ms if now.mod_revision == revision else 0
    cdef uint64_t deadline_ms = kept_ms if pair.keeps_deadline else pair.deadline_ms
    cdef size_t size = (bytes_size(pair.key.size) + number_size(created) + number_size(revision)
                        + bytes_size(value.size) + far_number_size(deadline_ms))
    cdef size_t change = message_field_size(size)
    cdef uint8_t *at
    if buffer_reserve(out, message_field_size(change)) < 0:
        return -1
    at = head_write(out.data + out.size, CHANGES_FIELD, change)
    at = bytes_write(head_write(at, PUT_FIELD, size), 1, pair.key.data, pair.key.size)
    at = number_write(number_write(at, 2, created), 3, revision)
    at = bytes_write(at, 4, value.data, value.size)
    out.size = far_number_write(at, DEADLINE_FIELD, deadline_ms) - out.data
    return 0


cdef int delete_append(Buffer *out, Slice key, Slice range_end, uint64_t revision,
                       bint expired) noexcept nogil:
    cdef size_t change = (bytes_size(key.size) + bytes_size(range_end.size) + number_size(revision)
                          + number_size(expired))
    cdef uint8_t *at
    if buffer_reserve(out, message_field_size(change)) < 0:
        return -1
    at = head_write(out.data + out.size, CHANGES_FIELD, change)
    at = bytes_write(at, DELETED_FIELD, key.data, key.size)
    at = bytes_write(at, RANGE_END_FIELD, range_end.data, range_end.size)
    at = number_write(at, CHANGE_REVISION_FIELD, revision)
    out.size = number_write(at, EXPIRED_FIELD, expired) - out.data
    return 0


cdef uint8_t *ending_write(uint8_t *at, const uint8_t *incarnation, uint64_t revision,
                           uint64_t sent_count) noexcept nogil:
    cdef const char *digits = b"0123456789abcdef"
    cdef uint8_t *end
    cdef int i
    at = number_write(number_write(at, REVISION_FIELD, revision), MORE_FIELD, sent_count > 0)
    if incarnation == NULL:
        return at
    end = decimal_write(at + 2, revision)   # the tag and the length take one byte each
    end[0] = ord("-")
    for i in range(INCARNATION_SIZE):
        end[1 + 2 * i], end[2 + 2 * i] = digits[incarnation[i] >> 4], digits[incarnation[i] & 15]
    end += 1 + 2 * INCARNATION_SIZE
    if sent_count:
        end[0] = ord("-")
        end = decimal_write(end + 1, sent_count)
    head_write(at, TOKEN_FIELD, end - at - 2)
    return end


cdef uint8_t *decimal_write(uint8_t *at, uint64_t number) noexcept nogil:
    if number >= 10:
        at = decimal_write(at, number // 10)
    at[0] = ord("0") + number % 10
    return at + 1


# Dropping overwritten changes.

cdef Py_ssize_t drop_overwritten(uint8_t *changes, size_t size, size_t kept_max) noexcept nogil:
    """Remove the encoded changes that later ones overwrite, unless over *kept_max* bytes remain.

    Returns the new size, or -1 if memory runs out.
    """
    cdef Slice rest = Slice(changes, size), change
    cdef size_t count = 0, slot_count = 2 * PROBES_MAX, kept = size, i
    cdef Field field
    cdef Slice *slots           # a hash table with the newest change of each key
    cdef Slice *slot
    cdef uint8_t *are_kept
    while field_next(&rest, &field) > 0:
        count += 1
    while slot_count < 2 * count:
        slot_count *= 2
    slots = <Slice *>calloc(1, slot_count * sizeof(Slice) + count)
    if slots == NULL:
        return -1
    are_kept = <uint8_t *>(slots + slot_count)
    rest = Slice(changes, size)
    while next_change(&rest, &change):
        slot = slot_of(slots, slot_count, key_of(change))
        if slot != NULL:
            kept -= slot.size
            slot[0] = change
    if kept < size and kept <= kept_max:
        rest = Slice(changes, size)
        for i in range(count):  # decide before moving any change, since the slots point to them
            next_change(&rest, &change)
            slot = slot_of(slots, slot_count, key_of(change))
            are_kept[i] = slot == NULL or slot.data == change.data
        rest, size = Slice(changes, size), 0
        for i in range(count):
            next_change(&rest, &change)
            if are_kept[i]:
                memmove(changes + size, change.data, change.size)
                size += change.size
    free(slots)
    return size


cdef inline bint next_change(Slice *rest, Slice *change) noexcept nogil:
    """Remove the next change from *rest*, with its tag and length."""
    cdef Field field
    change.data = rest.data
    field_next(rest, &field)
    change.size = rest.data - change.data
    return change.size > 0


cdef Slice key_of(Slice change) noexcept nogil:
    """Return the key of an encoded change, or an empty slice for a deleted range."""
    cdef Field field
    cdef Slice key
    field_next(&change, &field)
    change = field.bytes
    field_next(&change, &field)
    key = field.bytes
    if field.number == PUT_FIELD:
        field_next(&key, &field)
        return field.bytes
    if field_next(&change, &field) > 0 and field.number == RANGE_END_FIELD:
        key.size = 0
    return key


cdef Slice *slot_of(Slice *slots, size_t slot_count, Slice key) noexcept nogil:
    """Return the slot of a key, a free slot, or NULL. Changes without a slot are never dropped."""
    # The multiplication spreads similar keys, whose checksums are linearly related.
    cdef size_t home = crc32c(0, key.data, key.size) * <uint64_t>0x9E3779B97F4A7C15 >> 32
    cdef Slice *slot
    cdef size_t i
    for i in range(PROBES_MAX if key.size else 0):
        slot = &slots[(home + i) & (slot_count - 1)]
        if slot.size == 0 or order(key_of(slot[0]), key) == 0:
            return slot
    return NULL


# Reading changes from the log.

def encode_changes(ReadSnapshot snapshot not None, table not None, list entries not None,
                   bytes key not None, bytes range_end not None, *, bint keys_only=False,
                   bint newest_only=False, uint64_t leader_revision=0,
                   bytes incarnation not None=b"", tuple resumed not None=(0, 0)):
    cdef Selection selection = [slice_of(key), slice_of(range_end), keys_only]
    cdef Encoding encoding
    cdef Entry entry
    cdef list responses = []
    cdef uint64_t first = (<Entry>entries[0]).index if entries else 1
    cdef int code = _begin(&encoding, snapshot, table, first, leader_revision, responses)
    try:
        _set_options(&encoding, &selection, newest_only, incarnation, resumed)
        for entry in entries:
            if code != 0:
                break
            code = _take_entry(&encoding, entry.index, entry.kind, slice_of(entry.data))
        _end(&encoding, code)
    finally:
        _free(&encoding)
    return responses, encoding.index, encoding.sink.before


def read_changes(ReadSnapshot snapshot not None, BatchWriter log not None, table not None,
                 uint64_t after, uint64_t bytes_max, bytes key not None, bytes range_end not None,
                 *, bint keys_only=False, bint newest_only=False, uint64_t leader_revision=0,
                 bytes incarnation not None=b"", tuple resumed not None=(0, 0)):
    cdef Selection selection = [slice_of(key), slice_of(range_end), keys_only]
    cdef Encoding encoding
    cdef LogReader reader
    cdef list responses = []
    cdef uint64_t last = table.applied_index
    cdef int code = _begin(&encoding, snapshot, table, after + 1, leader_revision, responses)
    try:
        _set_options(&encoding, &selection, newest_only, incarnation, resumed)
        if code == 0:
            code = log_begin(&reader, log.environment, table.group, after + 1)
            if code == 0:
                with nogil:
                    code = _take_stored(&encoding, &reader, last, bytes_max)
            log_end(&reader)
        _end(&encoding, code)
    finally:
        _free(&encoding)
    return responses, encoding.index, encoding.sink.before


cdef int _begin(Encoding *encoding, ReadSnapshot snapshot, table, uint64_t first,
                uint64_t leader_revision, list responses) except? -1:
    memset(encoding, 0, sizeof(Encoding))
    snapshot.check_open()
    encoding.index, encoding.is_followed = first - 1, leader_revision > 0
    encoding.revision_offset = table.meta.revision_offset
    encoding.sink = [_take_put, _take_delete, NULL, False,
                     leader_revision or encoding.index + encoding.revision_offset]
    encoding.txn, encoding.data = snapshot.txn, snapshot.environment.data
    encoding.table_id, encoding.responses = table.table_id, <void *>responses
    pages_load(&encoding.pages, snapshot.environment, snapshot.txn)
    return outcomes_begin(&encoding.outcomes, snapshot.txn, snapshot.environment.meta, table.group,
                          first)


cdef int _set_options(Encoding *encoding, const Selection *selection, bint newest_only,
                      bytes incarnation, tuple resumed) except -1:
    encoding.selection, encoding.newest_only = selection, newest_only
    encoding.response_bytes_max = <size_t>NEWEST_BYTES_MAX if newest_only else RESPONSE_BYTES_MAX
    encoding.resumed_revision, encoding.resumed_count = resumed
    if len(incarnation) == INCARNATION_SIZE:
        encoding.incarnation = slice_of(incarnation).data
    return 0


cdef int _end(Encoding *encoding, int code) except -1:
    """Finish the last response, or raise the exception that corresponds to *code*."""
    if code == 0:
        code = _end_complete(encoding, encoding.sink.before)
    if code == ENOMEM:
        raise MemoryError
    if code == MARKS_DAMAGED:
        raise DataLoss(f"the outcome of log entry {encoding.index + 1} is malformed")
    if code == COMMAND_UNKNOWN:
        raise DataLoss(f"log entry {encoding.index + 1} has an unknown command")
    if code == ENTRY_DAMAGED:
        raise DataLoss(f"log entry {encoding.index + 1} is damaged")
    if code == ENTRY_MISSING:
        raise OutOfRange(f"since_revision: the changes after {encoding.sink.before} are no longer "
                         "known: read the table again, with state set")
    return check(code)


cdef void _free(Encoding *encoding) noexcept:
    outcomes_end(&encoding.outcomes)
    buffer_free(&encoding.changes)


cdef int _take_stored(Encoding *encoding, LogReader *reader, uint64_t last,
                      uint64_t bytes_max) noexcept nogil:
    """Process entries up to *last*, stopping after *bytes_max* bytes or a full response."""
    cdef Ahead[AHEAD_MAX] ahead
    cdef StoredEntry *entry
    cdef uint64_t size = 0
    cdef size_t count, i
    cdef int code = 0, taken
    while code == 0 and encoding.index < last and size < bytes_max:
        count = 0
        while code == 0 and count < AHEAD_MAX and reader.index <= last and size < bytes_max:
            code = log_next(reader, &ahead[count].entry)
            if code == 0:
                size += ahead[count].entry.data.size
                count += 1
        _look_ahead(encoding, ahead, count)
        for i in range(count):
            entry = &ahead[i].entry
            encoding.found = &ahead[i].lookup if ahead[i].has_one_key else NULL
            taken = _take_entry(encoding, entry.index, entry.kind, entry.data)
            if taken != 0 or encoding.has_responses:
                return taken
    return 0 if code == MDB_NOTFOUND else code


cdef void _look_ahead(const Encoding *encoding, Ahead *ahead, size_t count) noexcept nogil:
    """Look up the keys of several entries together, so that their cache misses overlap."""
    cdef Command command
    cdef MDB_val key
    cdef size_t i
    for i in range(count):
        ahead[i].has_one_key = (
            ahead[i].entry.kind == 0 and command_decode(ahead[i].entry.data, &command) == 0
            and (command.type == COMMAND_PUT or command.type == COMMAND_DELETE)
            and command.range_end.size == 0 and 1 <= command.kv.key.size <= USER_KEY_MAX
            and selects(encoding.selection, command.kv.key))
        if ahead[i].has_one_key:
            stored_key(ahead[i].key, encoding.table_id, command.kv.key, &key)
            lookup_begin(&ahead[i].lookup, ahead[i].key, key.mv_size)
    for _ in range(LOOKUP_STEPS):
        for i in range(count):
            if ahead[i].has_one_key:
                lookup_advance(&ahead[i].lookup, &encoding.pages)


cdef int _take_entry(Encoding *encoding, uint64_t index, int kind, Slice command) noexcept nogil:
    cdef Slice marks, deletions
    cdef int code = outcomes_next(&encoding.outcomes, index, &marks, &deletions)
    if code == 0:
        code = tell_entry(&encoding.sink, encoding.is_followed, index + encoding.revision_offset, kind,
                          command, marks, deletions)
    if code == 0:
        encoding.index = index
        code = _complete_revision(encoding)
    return code


cdef int _take_put(Sink *sink, const Pair *pair, uint64_t revision) noexcept nogil:
    cdef Encoding *encoding = <Encoding *>sink
    cdef bint keys_only = encoding.selection.keys_only
    cdef Record now
    cdef int code
    if not selects(encoding.selection, pair.key):
        return 0
    code = _begin_change(encoding, pair.key.size + (0 if keys_only else pair.value.size), revision)
    if code != 0 or _was_sent(encoding):
        return code
    code = _read_pair(encoding, pair.key, &now)
    if code == 0 and put_append(&encoding.changes, pair, keys_only, &now, revision) < 0:
        return ENOMEM
    return code


cdef int _take_delete(Sink *sink, Slice key, Slice range_end, uint64_t revision) noexcept nogil:
    cdef Encoding *encoding = <Encoding *>sink
    cdef int code
    if not select_range(encoding.selection, &key, &range_end):
        return 0
    code = _begin_change(encoding, key.size + range_end.size, revision)
    if code != 0 or _was_sent(encoding):
        return code
    return ENOMEM if delete_append(&encoding.changes, key, range_end, revision, sink.expires) else 0


cdef inline bint _was_sent(const Encoding *encoding) noexcept nogil:
    """Return whether the reader received the current change before it resumed."""
    return (encoding.revision == encoding.resumed_revision
            and encoding.change_count <= encoding.resumed_count)


cdef int _read_pair(const Encoding *encoding, Slice key, Record *record) noexcept nogil:
    """Read the current record of a key, or zeroes if the key does not exist."""
    cdef uint8_t[STORED_KEY_MAX] room
    cdef MDB_val stored, value
    cdef Lookup begun
    cdef Lookup *lookup = encoding.found
    cdef int code = 0
    stored_key(room, encoding.table_id, key, &stored)
    if lookup == NULL:
        lookup = &begun
        lookup_begin(lookup, room, stored.mv_size)
    if lookup_finish(lookup, &encoding.pages):
        value = lookup.value
    else:
        code = get(encoding.txn, encoding.data, &stored, &value)
    # A damaged record is left for reads to report: only its metadata is needed here.
    if code != 0 or record_parse(&value, record) < 0:
        memset(record, 0, sizeof(record[0]))
    return 0 if code == MDB_NOTFOUND else code


# Splitting changes into responses. A revision is split only if it exceeds a response on its own.

cdef int _begin_change(Encoding *encoding, size_t size, uint64_t revision) noexcept nogil:
    """Count a change of *size* bytes, and split its revision here if the revision is too large."""
    cdef size_t open_size = encoding.changes.size - encoding.complete_size
    cdef int code = 0
    if revision != encoding.revision:
        code = _complete_revision(encoding)
        encoding.revision, encoding.before, encoding.change_count = revision, encoding.sink.before, 0
    elif open_size and open_size + size > encoding.response_bytes_max:
        code = _end_complete(encoding, encoding.before)
        if code == 0:
            code = _end_response(encoding, open_size, open_size, revision, encoding.change_count)
    encoding.change_count += 1
    return code


cdef int _complete_revision(Encoding *encoding) noexcept nogil:
    """Add the last revision to the current response, or begin the next response with it."""
    cdef size_t size_max = encoding.response_bytes_max
    cdef Py_ssize_t size = encoding.changes.size
    cdef int code = 0
    if size == encoding.complete_size:
        return 0
    if size > size_max and encoding.newest_only:
        # Each pass must free an eighth of the response, which keeps the total time linear.
        size = drop_overwritten(encoding.changes.data, size, size_max - size_max // 8)
        if size < 0:
            return ENOMEM
        encoding.changes.size = size
    if size > size_max:
        code = _end_complete(encoding, encoding.before)
    encoding.complete_size = encoding.changes.size
    return code


cdef int _end_complete(Encoding *encoding, uint64_t revision) noexcept nogil:
    """Emit the complete revisions, if any, as a response; *revision* is the last of them."""
    cdef size_t size = encoding.complete_size
    cdef Py_ssize_t kept = size
    if size == 0:
        return 0
    if encoding.newest_only:
        kept = drop_overwritten(encoding.changes.data, size, size)
    encoding.complete_size = 0
    return ENOMEM if kept < 0 else _end_response(encoding, kept, size, revision, 0)


cdef int _end_response(Encoding *encoding, size_t size, size_t used, uint64_t revision,
                       uint64_t sent_count) noexcept nogil:
    """Emit the first *size* bytes of the changes as a response, and discard *used* bytes."""
    cdef Buffer *changes = &encoding.changes
    cdef uint8_t[ENDING_BYTES_MAX] ending
    cdef size_t ending_size = ending_write(ending, encoding.incarnation, revision, sent_count) - ending
    with gil:
        try:
            response = PyBytes_FromStringAndSize(NULL, size + ending_size)
            memcpy(PyBytes_AS_STRING(response), changes.data, size)
            memcpy(PyBytes_AS_STRING(response) + size, ending, ending_size)
            (<list>encoding.responses).append(response)
        except MemoryError:
            return ENOMEM
    changes.size -= used
    memmove(changes.data, changes.data + used, changes.size)
    encoding.has_responses = True
    return 0
