"""The second interpreter of commands: it repeats what `storage._commands` has decided.

A command's effect can depend on keys that are not at hand: a transaction compares any key, and a
range delete stops after a number of them. The replica that executes an entry therefore stores its
decisions as marks and as notes on deleted keys. This module applies the entry from those, to:

- the keys that a snapshot transfer has received so far;
- a followed table, whose entries were executed in another cluster;
- a staged table that must stay in step with its table;
- a sink, which turns the entry into the changes that watchers and readers of the log get.

Invariants:

- If a part equals the table's keys in [low, high) before an entry, it does so after the entry.
  So each command that changes keys needs a case both here and in `storage._commands`. A staged
  table departs from this through the callbacks of its part.
- No decision that needs other keys is made again. The branch of a transaction, the end of a partial
  range and the keys that have expired come from the outcome, and so does the sum of an increment.
- Marks are consumed in the order in which they were written, one for each command, whether or not
  its keys are in the part. Missing marks at the end mean MARK_DONE.
- Commands on a staged table have no effect here, not even the swap, which is thus the exception to
  the first rule. Readers of the log detect it (`regatta.tables.history.continuation`).
- A sink gets no entry of another cluster at or below its *before*.

The module has no state. With a table it needs the data thread's write transaction. With a sink it
touches no database, and runs on any thread.
"""
from libc.stdint cimport uint8_t, uint32_t
from libc.string cimport memset

from regatta.base.wire._command cimport (
    COMMAND_ADD_TTL, COMMAND_BATCH_FIELD, COMMAND_DELETE, COMMAND_DELETE_BATCH, COMMAND_ETCD_TXN,
    COMMAND_EXPIRE, COMMAND_GRANT_LEASE, COMMAND_INCREMENT, COMMAND_INCREMENT_WITH_TTL, COMMAND_PUT,
    COMMAND_PUT_BATCH, COMMAND_REPLICATED, COMMAND_REVOKE_LEASE, COMMAND_SEQUENCE,
    COMMAND_SEQUENCE_FIELD, COMMAND_TOUCH, COMMAND_TOUCH_BATCH, COMMAND_TXN, OP_DELETE, OP_PUT,
    TXN_FAILURE_FIELD, TXN_SUCCESS_FIELD, Command, Operation, Pair, Replicated, command_decode,
    changes_pairs, count_version, empties_table, is_known, is_of_key_space, next_message,
    operation_decode, pair_decode, pair_of, plain_pair, replicated_decode,
)
from regatta.base.wire._etcd cimport ETCD_DELETE, ETCD_PUT, ETCD_TXN, EtcdOperation, etcd_operation_decode
from regatta.storage._deletions cimport (
    DeletionReader, deleted_key_next, deletion_next, deletions_read,
)
from regatta.storage._env cimport cursor_close, cursor_open, cursor_put
from regatta.storage._etcd_txn cimport TXN_DEPTH_MAX, etcd_pair_of, takes_failure
from regatta.storage._increments cimport EXPIRY_SIZE
from regatta.storage._leases cimport lease_of, lease_release
from regatta.storage._lmdb_h cimport MDB_RESERVE, MDB_cursor, MDB_val
from regatta.storage._outcomes cimport (
    MARK_KEY_SPACE, MARK_NOTHING, MARK_OTHERWISE, MARK_PART, MARK_REFUSED, mark_next,
)
from regatta.storage._pairs cimport Touched, pair_index, pair_put, pairs_delete, pairs_touch
from regatta.storage._record cimport (
    STORED_KEY_MAX, USER_KEY_MAX, Record, new_record, number_read, record_size, record_write, stored_key,
)
from regatta.storage._recorder cimport key_space_begin, recorder_stamp
from regatta.storage._scan cimport Query
from regatta.storage._table_sizes cimport count_record
from regatta.storage._values cimport record_compress

cdef enum:
    DEPTH_MAX = 8               # command nesting; deeper than the state machine allows

cdef struct Run:                # state of replaying one entry
    MDB_txn *txn
    MDB_dbi data
    Part *part
    uint64_t revision
    Slice marks                 # marks of the remaining commands
    DeletionReader deletions    # deletion notes of the remaining commands
    int depth
    bint is_stamped             # the entry's time and author are passed on
    bint counts_versions        # the table had a key space


cdef int replay(MDB_txn *txn, MDB_dbi data, Part *part, Slice message, uint64_t revision,
                Slice marks, Slice deletions) noexcept nogil:
    cdef Run run
    run.txn, run.data, run.part, run.depth = txn, data, part, 0
    return _run_entry(&run, message, revision, marks, deletions)


cdef int replay_replicated(MDB_txn *txn, MDB_dbi data, Part *part, Slice message) noexcept nogil:
    cdef Run run
    memset(&run, 0, sizeof(run))
    run.txn, run.data, run.part = txn, data, part
    return _run_replicated(&run, message)


cdef int report_entry(Sink *sink, bint is_followed, uint64_t revision, int kind, Slice command,
                      Slice marks, Slice deletions) noexcept nogil:
    cdef Part part
    cdef int code = 0
    if kind == 0 and command.size > 0:
        memset(&part, 0, sizeof(part))
        part.sink = sink
        part.low = part.high = Slice(<const uint8_t *>b"\0", 1)     # all keys
        code = replay(NULL, 0, &part, command, revision, marks, deletions)
    if code == 0 and not is_followed:
        sink.before = revision
    return code


cdef bint is_write(const Command *command, Slice marks) noexcept nogil:
    cdef Slice rest
    if marks.size > 0 and marks.data[0] == MARK_KEY_SPACE:
        marks = Slice(marks.data + 1, marks.size - 1)
    return _is_write(command, mark_next(&marks, &rest))


cdef inline bint _is_write(const Command *command, int mark) noexcept nogil:
    return (changes_pairs(command.type) and command.type != COMMAND_REPLICATED and not command.has_restore
            and mark != MARK_NOTHING and mark != MARK_REFUSED)


cdef int _run_entry(Run *run, Slice message, uint64_t revision, Slice marks,
                    Slice deletions) noexcept nogil:
    run.revision, run.marks, run.is_stamped = revision, marks, False
    run.counts_versions = marks.size > 0 and marks.data[0] == MARK_KEY_SPACE
    if run.counts_versions:
        run.marks = Slice(marks.data + 1, marks.size - 1)
    if deletions_read(&run.deletions, deletions) < 0:
        return MARKS_DAMAGED
    return _run(run, message)


cdef int _run(Run *run, Slice message) noexcept nogil:
    cdef Command command
    cdef Slice rest = Slice(NULL, 0)
    cdef int mark = mark_next(&run.marks, &rest)
    if mark < 0:
        return MARKS_DAMAGED
    if mark == MARK_NOTHING or command_decode(message, &command) < 0 or command.has_restore:
        return 0                # a restore doesn't change the table until its end
    if not run.is_stamped:
        _stamp(run, &command, mark)
    return _execute(run, message, &command, mark, rest)


cdef inline void _stamp(Run *run, const Command *command, int mark) noexcept nogil:
    run.is_stamped = True
    if run.part.sink != NULL:
        run.part.sink.written_ms = command.written_ms
        if _is_write(command, mark):
            run.part.sink.last_write_ms = command.written_ms
    if run.part.recorder != NULL:
        recorder_stamp(run.part.recorder, run.revision, command.written_ms, command.author, command.change_id)


cdef int _execute(Run *run, Slice message, const Command *command, int mark,
                  Slice rest) noexcept nogil:
    cdef Pair pair
    if mark == MARK_REFUSED:
        return 0
    if run.part.change_table != NULL and (command.compact_revision or empties_table(command)):
        return run.part.change_table(run.part, run.txn, command)
    if is_of_key_space(command.type):
        return _run_in_key_space(run, command, mark, rest)
    if empties_table(command):
        if run.part.sink == NULL:
            return _empty(run)
        run.part.was_emptied = True
    if command.type == COMMAND_DELETE:
        return _drop(run, command.kv.key, rest if mark == MARK_PART else command.range_end)
    if command.type == COMMAND_TXN:
        return _transact(run, command, TXN_FAILURE_FIELD if mark == MARK_OTHERWISE else TXN_SUCCESS_FIELD)
    if command.type == COMMAND_PUT:
        return _put(run, &command.kv)
    if command.type == COMMAND_PUT_BATCH or command.type == COMMAND_DELETE_BATCH:
        return _run_batch(run, message, command.type)
    if command.type == COMMAND_SEQUENCE:
        return _run_sequence(run, message)
    if command.type == COMMAND_REPLICATED:
        return _run_replicated(run, message)
    if command.type == COMMAND_INCREMENT:
        pair = plain_pair(command.kv.key, rest)
        pair.keeps_expiry = True
        return _put(run, &pair)
    if command.type == COMMAND_INCREMENT_WITH_TTL:
        if rest.size <= EXPIRY_SIZE:
            return MARKS_DAMAGED
        pair = plain_pair(command.kv.key, Slice(rest.data + EXPIRY_SIZE, rest.size - EXPIRY_SIZE))
        pair.deadline_ms = number_read(rest.data)
        return _put(run, &pair)
    if command.type == COMMAND_EXPIRE:
        return _drop_listed(run, command)
    if command.type == COMMAND_TOUCH_BATCH:
        return _touch_batch(run, message)
    if command.type == COMMAND_TOUCH or command.type == COMMAND_ADD_TTL:
        return _touch(run, &command.kv, rest if mark == MARK_PART else command.range_end,
                      command.type == COMMAND_ADD_TTL and mark != MARK_OTHERWISE)
    return 0 if is_known(command.type) else COMMAND_UNKNOWN


cdef int _run_sequence(Run *run, Slice rest) noexcept nogil:
    cdef Slice message
    cdef int code = 0 if run.depth < DEPTH_MAX else MARKS_DAMAGED
    run.depth += 1
    while code == 0 and next_message(&rest, COMMAND_SEQUENCE_FIELD, &message) > 0:
        code = _run(run, message)
    run.depth -= 1
    return code


cdef int _run_replicated(const Run *outer, Slice rest) noexcept nogil:
    """Run the entries of another cluster, each with its own revision and outcome."""
    cdef Run run = outer[0]
    cdef Sink *sink = run.part.sink
    cdef Replicated entry
    cdef Slice message
    cdef int code = 0 if run.depth == 0 else MARKS_DAMAGED
    run.depth += 1
    while code == 0 and next_message(&rest, COMMAND_SEQUENCE_FIELD, &message) > 0:
        if replicated_decode(message, &entry) < 0:
            return MARKS_DAMAGED
        if sink == NULL or entry.revision > sink.before:
            code = _run_entry(&run, message, entry.revision, entry.marks, entry.deletions)
            if code == 0 and sink != NULL:
                sink.before = entry.revision
    return code


cdef int _run_batch(Run *run, Slice rest, int type) noexcept nogil:
    cdef Slice message
    cdef Pair pair
    cdef Slice alone
    cdef int code = 0
    alone.data, alone.size = NULL, 0
    while code == 0 and next_message(&rest, COMMAND_BATCH_FIELD, &message) > 0:
        if pair_decode(message, &pair) < 0 or not 1 <= pair.key.size <= USER_KEY_MAX:
            continue
        code = _put(run, &pair) if type == COMMAND_PUT_BATCH else _drop(run, pair.key, alone)
    return code


cdef int _transact(Run *run, const Command *command, uint32_t branch) noexcept nogil:
    cdef Slice rest = command.txn, message
    cdef Operation operation
    cdef Pair pair
    cdef int code = 0
    while code == 0 and next_message(&rest, branch, &message) > 0:
        if (operation_decode(message, &operation) < 0
                or not 1 <= operation.key.size <= USER_KEY_MAX):
            continue
        if operation.type == OP_PUT:
            pair = pair_of(&operation, command)
            code = _put(run, &pair)
        elif operation.type == OP_DELETE:
            code = _drop(run, operation.key, operation.range_end)
    return code


cdef int _run_in_key_space(Run *run, const Command *command, int mark, Slice path) noexcept nogil:
    cdef uint8_t top = mark == MARK_OTHERWISE
    cdef size_t position = 0
    if run.part.recorder != NULL:
        key_space_begin(run.part.recorder)
    if command.type == COMMAND_ETCD_TXN:
        return _etcd_transact(run, command.txn, path if mark == MARK_PART else Slice(&top, 1), &position, 0)
    if command.type == COMMAND_GRANT_LEASE:
        return _put(run, &command.kv)
    if command.type == COMMAND_REVOKE_LEASE:
        return _drop_listed(run, command)
    if run.part.recorder != NULL:
        run.part.recorder.key_space.compacted = command.revision_floor
    return 0


cdef int _etcd_transact(Run *run, Slice rest, Slice path, size_t *position, int depth) noexcept nogil:
    """Run the writes on the *path* of a transaction (`storage._etcd_txn`), from *position* on."""
    cdef uint32_t branch = TXN_FAILURE_FIELD if takes_failure(path.data, path.size, position[0]) else TXN_SUCCESS_FIELD
    cdef EtcdOperation operation
    cdef Slice message
    cdef Pair pair
    cdef int code = 0 if depth < TXN_DEPTH_MAX else MARKS_DAMAGED
    position[0] += 1
    while code == 0 and next_message(&rest, branch, &message) > 0:
        if etcd_operation_decode(message, &operation) < 0:
            code = MARKS_DAMAGED
        elif operation.type == ETCD_TXN:
            code = _etcd_transact(run, operation.txn, path, position, depth + 1)
        elif operation.type == ETCD_PUT:
            pair = etcd_pair_of(&operation)
            code = _put(run, &pair)
        elif operation.type == ETCD_DELETE:
            code = _drop(run, operation.key, operation.range_end)
    return code


# Key changes. Keys outside the part are ignored.

cdef int _put(Run *run, const Pair *logged) noexcept nogil:
    cdef Pair pair = logged[0]
    count_version(&pair, run.counts_versions)
    cdef int code = _announce(run.part, pair.key, Slice(NULL, 0))
    if code != 0 or not has_key(run.part, pair.key):
        return code
    if run.part.sink != NULL:
        return run.part.sink.put(run.part.sink, &pair, run.revision)
    code = pair_put(run.txn, run.data, &run.part.table, run.part.recorder, &pair, run.revision, NULL,
                    0, NULL)
    if code == 0 and run.part.after_put != NULL:
        return run.part.after_put(run.part, pair.key, Slice(NULL, 0))
    return code


cdef int _drop(Run *run, Slice key, Slice range_end) noexcept nogil:
    """Delete a key, or with a *range_end* all keys from *key* up to it."""
    cdef Query query
    cdef uint64_t deleted
    if not 1 <= key.size <= USER_KEY_MAX:
        return 0                # the state machine rejected it
    if run.part.sink != NULL:
        return _report_deleted(run, key, range_end)
    cdef int code = _announce(run.part, key, range_end)
    if code != 0 or not _clip(run.part, key, range_end, &query):
        return code
    return pairs_delete(run.txn, run.data, &run.part.table, run.part.recorder, &query, NULL, 0, NULL,
                        NULL, &deleted)


cdef int _empty(Run *run) noexcept nogil:
    """Delete all keys of the part. Unlike a range, this includes leases."""
    cdef Slice everything = Slice(<const uint8_t *>b"\0", 1)
    cdef Query query
    cdef uint64_t deleted
    cdef int code = _announce(run.part, everything, everything)
    if code != 0 or not _clip(run.part, everything, everything, &query):
        return code
    query.with_leases = True
    return pairs_delete(run.txn, run.data, &run.part.table, run.part.recorder, &query, NULL, 0, NULL, NULL, &deleted)


cdef inline int _announce(Part *part, Slice key, Slice range_end) noexcept nogil:
    return 0 if part.on_write == NULL else part.on_write(part, key, range_end)


cdef bint _clip(const Part *part, Slice key, Slice range_end, Query *query) noexcept nogil:
    """Clip a key or range to the part. Returns False if nothing is left."""
    memset(query, 0, sizeof(query[0]))
    query.key, query.range_end = key, range_end
    if range_end.size == 0:
        return has_key(part, key)
    if is_less(query.key, part.low):
        query.key = part.low
    if is_end(range_end) or not is_end(part.high) and is_less(part.high, range_end):
        query.range_end = part.high
    return is_end(query.range_end) or is_less(query.key, query.range_end)


cdef int _drop_listed(Run *run, const Command *command) noexcept nogil:
    """Delete the keys of an expiry or a revoked lease, which are always listed in the entry's notes."""
    cdef bint expires = command.type == COMMAND_EXPIRE
    cdef Slice none = Slice(NULL, 0)
    cdef Sink *sink = run.part.sink
    cdef Slice keys, key
    cdef uint64_t count
    cdef int code = 0
    if deletion_next(&run.deletions, &keys, &count) <= 0:
        return MARKS_DAMAGED
    _set_expires(run.part, expires)
    for _ in range(count):
        deleted_key_next(&keys, &key)
        if code == 0 and expires and run.part.on_expiry != NULL:
            code = run.part.on_expiry(run.part, key, command.time_ms) or _release_rest(run, lease_of(key))
        elif code == 0 and sink == NULL:
            code = _drop(run, key, none) or _release_rest(run, lease_of(key))
        elif code == 0 and has_key(run.part, key):
            code = sink.delete(sink, key, none, run.revision)
    _set_expires(run.part, False)
    return code


cdef int _release_rest(Run *run, uint64_t lease) noexcept nogil:
    """Delete the keys of an ended lease that only this part has, because a rollback has staged them."""
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t count = 0
    if lease == 0 or run.part.on_write == NULL:
        return 0
    cdef int code = cursor_open(run.txn, run.data, &cursor)
    if code == 0:
        code = lease_release(cursor, &run.part.table, NULL, lease, NULL, &count)
        cursor_close(cursor)
    return code


cdef inline void _set_expires(Part *part, bint expires) noexcept nogil:
    if part.sink != NULL:
        part.sink.expires = expires
    if part.recorder != NULL:
        part.recorder.expires = expires


cdef int _touch_batch(Run *run, Slice rest) noexcept nogil:
    cdef Slice message, alone = Slice(NULL, 0)
    cdef Pair pair
    cdef int code = 0
    while code == 0 and next_message(&rest, COMMAND_BATCH_FIELD, &message) > 0:
        if pair_decode(message, &pair) == 0:
            code = _touch(run, &pair, alone, False)
    return code


cdef int _touch(Run *run, const Pair *pair, Slice range_end, bint adds_ttl) noexcept nogil:
    """Renew a key, or with a *range_end* all keys from that key up to the end."""
    cdef Sink *sink = run.part.sink
    cdef Query query
    cdef Touched touched
    if not 1 <= pair.key.size <= USER_KEY_MAX:
        return 0                # rejected before it was proposed
    if sink != NULL:
        if sink.touch == NULL or range_end.size == 0 and not has_key(run.part, pair.key):
            return 0
        return sink.touch(sink, pair, range_end, adds_ttl, run.revision)
    cdef int code = 0
    if adds_ttl and run.part.on_added_ttl != NULL:
        code = run.part.on_added_ttl(run.part, pair.key, range_end)
    if code != 0 or not _clip(run.part, pair.key, range_end, &query):
        return code
    return pairs_touch(run.txn, run.data, &run.part.table, run.part.recorder, &query, pair, adds_ttl, NULL,
                       &touched)


cdef int _report_deleted(Run *run, Slice key, Slice range_end) noexcept nogil:
    """Pass each deleted key to the sink, or the whole range if its keys were not recorded."""
    cdef Sink *sink = run.part.sink
    cdef Slice keys, alone
    cdef uint64_t count
    cdef int code = 0
    cdef int is_noted = deletion_next(&run.deletions, &keys, &count)
    if is_noted < 0:
        return MARKS_DAMAGED
    if not is_noted:
        if range_end.size == 0 and not has_key(run.part, key):
            return 0
        return sink.delete(sink, key, range_end, run.revision)
    alone.data, alone.size = NULL, 0
    for _ in range(count):
        deleted_key_next(&keys, &key)
        if code == 0 and has_key(run.part, key):
            code = sink.delete(sink, key, alone, run.revision)
    return code


# Copied records.

cdef int load_pairs(MDB_txn *txn, MDB_dbi data, Table *table, Slice message, uint32_t field,
                    Slice *last) noexcept nogil:
    cdef Slice encoded
    cdef Pair pair
    cdef int code = 0
    cdef int found = next_message(&message, field, &encoded)
    while code == 0 and found > 0:
        if pair_decode(encoded, &pair) < 0 or not 1 <= pair.key.size <= USER_KEY_MAX:
            return MARKS_DAMAGED
        code = _load_pair(txn, data, table, &pair)
        last[0] = pair.key
        found = next_message(&message, field, &encoded)
    return MARKS_DAMAGED if found < 0 else code


cdef int _load_pair(MDB_txn *txn, MDB_dbi data, Table *table, const Pair *pair) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef Record record = new_record(pair.create_revision, pair.mod_revision, pair.value)
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, stored
    cdef int code = record_compress(txn, table, &record) or cursor_open(txn, data, &cursor)
    if code != 0:
        return code
    record.deadline_ms, record.version, record.lease = pair.deadline_ms, <uint64_t>pair.version, pair.lease
    stored_key(scratch, table.id, pair.key, &key)
    stored = MDB_val(record_size(&record), NULL)
    code = cursor_put(cursor, &key, &stored, MDB_RESERVE)
    if code == 0:
        record_write(&key, &stored, &record)
        count_record(table, &key, &stored, &record)
        code = pair_index(cursor, table.id, pair.key, &record)
    cursor_close(cursor)
    return code


cdef bint has_key(const Part *part, Slice key) noexcept nogil:
    return (1 <= key.size <= USER_KEY_MAX and not is_less(key, part.low)
            and (is_end(part.high) or is_less(key, part.high)))
