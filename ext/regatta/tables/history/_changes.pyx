cimport cython
from libc.errno cimport ENOMEM
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy, memmove, memset

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport buffer_free, buffer_reserve
from regatta.base.wire._checksum cimport crc32c
from regatta.base.wire._command cimport EXPIRY_FIELD, LEASE_FIELD, VERSION_FIELD
from regatta.base.wire._reader cimport Field, field_next
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, message_field_size,
    number_size, number_write,
)
from regatta.raft._message cimport Entry
from regatta.storage._catalogue cimport INCARNATION_SIZE
from regatta.storage._lmdb_h cimport MDB_NOTFOUND
from regatta.storage._log_reader cimport (
    ENTRY_DAMAGED, ENTRY_MISSING, LogReader, StoredEntry, log_begin, log_end, log_next,
)
from regatta.storage._outcomes cimport OutcomeReader, outcomes_begin, outcomes_end, outcomes_next
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport TABLE_ID_SIZE, USER_KEY_MAX, is_lease_key
from regatta.storage._replay cimport COMMAND_UNKNOWN, MARKS_DAMAGED, Sink, report_entry
from regatta.storage._scan cimport compare_bytes
from regatta.storage._writer_thread cimport BatchWriter
from regatta.tables.history._event_details cimport (
    HISTORY_GONE, DeletedKeys, Details, deleted_keys_begin, deleted_keys_end, deleted_keys_next,
    details_begin, details_end, details_of_put, oldest_revision, previous_load,
)

from regatta.base.errors import DataLoss, OutOfRange, Reason

cdef enum:
    PUT_FIELD = 1               # fields of Change
    DELETED_FIELD = 2
    RANGE_END_FIELD = 3
    CHANGE_REVISION_FIELD = 4
    EXPIRED_FIELD = 5
    PREVIOUS_FIELD = 6
    LISTED_KEYS_MAX = 2000      # keys of large range deletes that one call lists
    LISTING_PAUSED = -25        # distinct from LMDB's codes: it has listed that many
    # Size limit of a response with newest_only. It fits a few large values that overwrite each
    # other, and is below the 4 MiB that gRPC clients accept by default.
    NEWEST_BYTES_MAX = 3 << 20
    PROBES_MAX = 32             # hash slots probed per key; limits the cost of collisions

cdef struct Place:              # where the listing of a large range delete has paused
    uint64_t revision           # 0 for nowhere
    uint64_t first_count        # changes of that revision before the range
    uint64_t count              # and before the next key
    size_t key_size
    uint8_t[USER_KEY_MAX] key

cdef struct Encoding:           # state for encoding a table's changes for one reader
    Sink sink
    const Selection *selection
    bint newest_only
    Details details
    Place *place
    size_t listed_count         # keys of large range deletes visited so far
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


@cython.final
cdef class DeleteListing:
    """Remembers where the listing of a large range delete has paused."""

    cdef Place place

    @property
    def position(self):
        return self.place.revision, self.place.count


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *><char *>content, <size_t>len(content))


# Key selection.

cdef inline bint has_no_end(Slice range_end) noexcept nogil:
    return range_end.size == 1 and range_end.data[0] == 0


cdef inline int order(Slice a, Slice b) noexcept nogil:
    return compare_bytes(a.data, a.size, b.data, b.size)


cdef bint selects(const Selection *selection, Slice key) noexcept nogil:
    if is_lease_key(key):
        return False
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

cdef inline size_t tail_size(const Selection *selection, const Previous *previous) noexcept nogil:
    return previous.record.revisions_size if selection.keys_only else previous.record.tail.size


cdef inline size_t previous_pair_size(const Selection *selection, const Previous *previous) noexcept nogil:
    return bytes_size(previous.key.mv_size - TABLE_ID_SIZE) + tail_size(selection, previous)


cdef size_t previous_size(const Selection *selection, const Previous *previous) noexcept nogil:
    if not (selection.prev_kv and previous.exists):
        return 0
    return message_field_size(previous_pair_size(selection, previous))


cdef inline uint8_t *previous_write(uint8_t *at, const Selection *selection,
                                    const Previous *previous) noexcept nogil:
    if not (selection.prev_kv and previous.exists):
        return at
    at = head_write(at, PREVIOUS_FIELD, previous_pair_size(selection, previous))
    at = bytes_write(at, 1, previous.scratch + TABLE_ID_SIZE, previous.key.mv_size - TABLE_ID_SIZE)
    memcpy(at, previous.record.tail.data, tail_size(selection, previous))
    return at + tail_size(selection, previous)


cdef int put_append(Buffer *out, const Selection *selection, const Pair *pair, const PutNote *note,
                    const Previous *previous) noexcept nogil:
    cdef Slice value = Slice(NULL, 0) if selection.keys_only else pair.value
    cdef uint64_t deadline_ms = note.kept_expiry_ms if pair.keeps_expiry else pair.deadline_ms
    cdef size_t size = (bytes_size(pair.key.size) + number_size(note.create_revision)
                        + number_size(note.revision) + bytes_size(value.size)
                        + far_number_size(deadline_ms) + far_number_size(note.version) + far_number_size(note.lease))
    cdef size_t change = message_field_size(size) + previous_size(selection, previous)
    cdef uint8_t *at
    if buffer_reserve(out, message_field_size(change)) < 0:
        return -1
    at = head_write(out.data + out.size, CHANGES_FIELD, change)
    at = bytes_write(head_write(at, PUT_FIELD, size), 1, pair.key.data, pair.key.size)
    at = number_write(number_write(at, 2, note.create_revision), 3, note.revision)
    at = far_number_write(bytes_write(at, 4, value.data, value.size), EXPIRY_FIELD, deadline_ms)
    at = far_number_write(far_number_write(at, VERSION_FIELD, note.version), LEASE_FIELD, note.lease)
    out.size = previous_write(at, selection, previous) - out.data
    return 0


cdef int delete_append(Buffer *out, const Selection *selection, Slice key, Slice range_end,
                       uint64_t revision, bint expired, const Previous *previous) noexcept nogil:
    cdef size_t change = (bytes_size(key.size) + bytes_size(range_end.size) + number_size(revision)
                          + number_size(expired) + previous_size(selection, previous))
    cdef uint8_t *at
    if buffer_reserve(out, message_field_size(change)) < 0:
        return -1
    at = head_write(out.data + out.size, CHANGES_FIELD, change)
    at = bytes_write(at, DELETED_FIELD, key.data, key.size)
    at = bytes_write(at, RANGE_END_FIELD, range_end.data, range_end.size)
    at = number_write(number_write(at, CHANGE_REVISION_FIELD, revision), EXPIRED_FIELD, expired)
    out.size = previous_write(at, selection, previous) - out.data
    return 0


cdef uint8_t *ending_write(uint8_t *at, const uint8_t *incarnation, uint64_t revision,
                           uint64_t sent_count, uint64_t written_ms) noexcept nogil:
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
    return number_write(end, WRITTEN_FIELD, written_ms)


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
                   bytes incarnation not None=b"", tuple resumed not None=(0, 0),
                   bint prev_kv=False, DeleteListing listing=None):
    cdef Selection selection = [slice_of(key), slice_of(range_end), keys_only, prev_kv, listing is not None]
    cdef Encoding encoding
    cdef Entry entry
    cdef list responses = []
    cdef uint64_t first = (<Entry>entries[0]).index if entries else 1
    cdef int code = _begin(&encoding, snapshot, table, first, leader_revision, responses)
    try:
        _set_options(&encoding, &selection, newest_only, incarnation, resumed, listing)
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
                 bytes incarnation not None=b"", tuple resumed not None=(0, 0),
                 bint prev_kv=False, DeleteListing listing=None):
    cdef Selection selection = [slice_of(key), slice_of(range_end), keys_only, prev_kv, listing is not None]
    cdef Encoding encoding
    cdef LogReader reader
    cdef list responses = []
    cdef uint64_t last = table.applied_index
    cdef int code = _begin(&encoding, snapshot, table, after + 1, leader_revision, responses)
    try:
        _set_options(&encoding, &selection, newest_only, incarnation, resumed, listing)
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
    encoding.sink = [_encode_put, _encode_delete, NULL, False,
                     leader_revision or encoding.index + encoding.revision_offset, 0, 0]
    encoding.responses = <void *>responses
    return (outcomes_begin(&encoding.outcomes, snapshot.txn, snapshot.environment.meta, table.group, first)
            or details_begin(&encoding.details, snapshot.environment, snapshot.txn, table.group, first))


cdef int _set_options(Encoding *encoding, const Selection *selection, bint newest_only,
                      bytes incarnation, tuple resumed, DeleteListing listing) except -1:
    encoding.place = NULL if listing is None else &listing.place
    encoding.selection, encoding.newest_only = selection, newest_only
    encoding.response_bytes_max = <size_t>NEWEST_BYTES_MAX if newest_only else RESPONSE_BYTES_MAX
    encoding.resumed_revision, encoding.resumed_count = resumed
    if len(incarnation) == INCARNATION_SIZE:
        encoding.incarnation = slice_of(incarnation).data
    return 0


cdef int _end(Encoding *encoding, int code) except -1:
    """Finish the last response, or raise the exception that corresponds to *code*."""
    if code == 0:
        code = _end_complete(encoding, encoding.sink.before, encoding.sink.last_write_ms)
    elif code == LISTING_PAUSED:
        code = _split_revision(encoding)
    if code == HISTORY_GONE:
        raise OutOfRange(f"since_revision: the history after {encoding.sink.before} has been compacted, "
                         f"and the oldest available revision is {oldest_revision(&encoding.details)}: "
                         "read the table again, with state set", reason=Reason.REVISION_COMPACTED,
                         metadata={"oldest_revision": str(oldest_revision(&encoding.details))})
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
                         "known: read the table again, with state set", reason=Reason.CHANGES_UNAVAILABLE)
    return check(code)


cdef void _free(Encoding *encoding) noexcept:
    outcomes_end(&encoding.outcomes)
    details_end(&encoding.details)
    buffer_free(&encoding.changes)


cdef int _take_stored(Encoding *encoding, LogReader *reader, uint64_t last,
                      uint64_t bytes_max) noexcept nogil:
    """Process entries up to *last*, stopping after *bytes_max* bytes or a full response."""
    cdef StoredEntry entry
    cdef uint64_t size = 0
    cdef int code = 0
    while code == 0 and encoding.index < last and size < bytes_max and not encoding.has_responses:
        code = log_next(reader, &entry)
        if code != 0:
            return 0 if code == MDB_NOTFOUND else code
        size += entry.data.size
        code = _take_entry(encoding, entry.index, entry.kind, entry.data)
    return code


cdef int _take_entry(Encoding *encoding, uint64_t index, int kind, Slice command) noexcept nogil:
    cdef Slice marks, deletions
    cdef int code = outcomes_next(&encoding.outcomes, index, &marks, &deletions)
    if code == 0:
        code = report_entry(&encoding.sink, encoding.is_followed, index + encoding.revision_offset,
                            kind, command, marks, deletions)
    if code == 0:
        encoding.index = index
        code = _complete_revision(encoding)
    return code


cdef int _encode_put(Sink *sink, const Pair *pair, uint64_t revision) noexcept nogil:
    cdef Encoding *encoding = <Encoding *>sink
    cdef const Selection *selection = encoding.selection
    cdef bint is_selected = selects(selection, pair.key)
    cdef Previous previous
    cdef PutNote note
    cdef int code = details_of_put(&encoding.details, pair, revision, is_selected, &note)
    if code != 0 or not is_selected:
        return code
    code = _load_previous(encoding, pair.key, revision, &previous) or _begin_change(
        encoding, pair.key.size + (0 if selection.keys_only else pair.value.size)
        + previous_size(selection, &previous), revision)
    if code != 0 or _was_sent(encoding):
        return code
    return ENOMEM if put_append(&encoding.changes, selection, pair, &note, &previous) < 0 else 0


cdef int _encode_delete(Sink *sink, Slice key, Slice range_end, uint64_t revision) noexcept nogil:
    cdef Encoding *encoding = <Encoding *>sink
    cdef bint is_range = range_end.size > 0
    if not select_range(encoding.selection, &key, &range_end):
        return 0
    if is_range and encoding.selection.every_key:
        return _list_deleted(encoding, key, range_end, revision)
    return _add_delete(encoding, key, range_end, revision)


cdef int _add_delete(Encoding *encoding, Slice key, Slice range_end, uint64_t revision) noexcept nogil:
    cdef Previous previous
    cdef int code = 0
    previous.exists = False
    if range_end.size == 0:
        code = _load_previous(encoding, key, revision, &previous)
    code = code or _begin_change(
        encoding, key.size + range_end.size + previous_size(encoding.selection, &previous), revision)
    if code != 0 or _was_sent(encoding):
        return code
    return ENOMEM if delete_append(&encoding.changes, encoding.selection, key, range_end, revision,
                                   encoding.sink.expires, &previous) else 0


cdef inline int _load_previous(Encoding *encoding, Slice key, uint64_t revision,
                               Previous *previous) noexcept nogil:
    return previous_load(&encoding.details, key, revision, previous) if encoding.selection.prev_kv else 0


cdef int _list_deleted(Encoding *encoding, Slice key, Slice range_end, uint64_t revision) noexcept nogil:
    """Add a delete for each key of a range. After LISTING_PAUSED, the next call continues here."""
    cdef uint8_t[USER_KEY_MAX + 1] scratch
    cdef Place *place = encoding.place
    cdef DeletedKeys keys
    cdef int code = _enter_revision(encoding, revision)
    cdef uint64_t first_count = encoding.change_count
    cdef bint was_listed = place.revision == revision and place.first_count > first_count
    if range_end.size == 0:     # the watcher selects a single key
        memcpy(scratch, key.data, key.size)
        scratch[key.size] = 0
        range_end = Slice(&scratch[0], key.size + 1)
    if place.revision == revision and place.first_count == first_count:
        key, encoding.change_count = Slice(&place.key[0], place.key_size), place.count
    keys.cursor = NULL
    code = code or deleted_keys_begin(&keys, &encoding.details, revision, key, range_end)
    while code == 0:
        code = deleted_keys_next(&keys, &key)
        if code == 0 and encoding.listed_count and (
                encoding.listed_count >= LISTED_KEYS_MAX or encoding.has_responses):
            place.revision, place.first_count, place.count = revision, first_count, encoding.change_count
            place.key_size, code = key.size, LISTING_PAUSED
            memcpy(place.key, key.data, key.size)
        elif code == 0:
            encoding.listed_count += not was_listed
            code = _add_delete(encoding, key, Slice(NULL, 0), revision)
    deleted_keys_end(&keys)
    return 0 if code == MDB_NOTFOUND else code


cdef inline bint _was_sent(const Encoding *encoding) noexcept nogil:
    """Return whether the reader received the current change before it resumed."""
    return (encoding.revision == encoding.resumed_revision
            and encoding.change_count <= encoding.resumed_count)


# Splitting changes into responses. A revision is split only if it exceeds a response on its own.

cdef int _begin_change(Encoding *encoding, size_t size, uint64_t revision) noexcept nogil:
    """Count a change of *size* bytes, and split its revision here if the revision is too large."""
    cdef size_t open_size = encoding.changes.size - encoding.complete_size
    cdef int code = 0
    if revision != encoding.revision:
        code = _enter_revision(encoding, revision)
    elif open_size and open_size + size > encoding.response_bytes_max:
        code = _split_revision(encoding)
    encoding.change_count += 1
    return code


cdef inline int _enter_revision(Encoding *encoding, uint64_t revision) noexcept nogil:
    cdef int code = 0
    if revision != encoding.revision:
        code = _complete_revision(encoding)
        encoding.revision, encoding.before, encoding.change_count = revision, encoding.sink.before, 0
    return code


cdef int _split_revision(Encoding *encoding) noexcept nogil:
    """Emit all changes so far, although their last revision has more."""
    cdef size_t open_size = encoding.changes.size - encoding.complete_size
    cdef int code = _end_complete(encoding, encoding.before, 0)
    if code != 0 or open_size == 0:
        return code
    return _end_response(encoding, open_size, open_size, encoding.revision, encoding.change_count, 0)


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
        code = _end_complete(encoding, encoding.before, 0)
    encoding.complete_size = encoding.changes.size
    return code


cdef int _end_complete(Encoding *encoding, uint64_t revision, uint64_t written_ms) noexcept nogil:
    """Emit the complete revisions, if any, as a response; *revision* is the last of them."""
    cdef size_t size = encoding.complete_size
    cdef Py_ssize_t kept = size
    if size == 0:
        return 0
    if encoding.newest_only:
        kept = drop_overwritten(encoding.changes.data, size, size)
    encoding.complete_size = 0
    return ENOMEM if kept < 0 else _end_response(encoding, kept, size, revision, 0, written_ms)


cdef int _end_response(Encoding *encoding, size_t size, size_t used, uint64_t revision,
                       uint64_t sent_count, uint64_t written_ms) noexcept nogil:
    """Emit the first *size* bytes of the changes as a response, and discard *used* bytes."""
    cdef Buffer *changes = &encoding.changes
    cdef uint8_t[ENDING_BYTES_MAX] ending
    cdef size_t ending_size = ending_write(ending, encoding.incarnation, revision, sent_count, written_ms) - ending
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
