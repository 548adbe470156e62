from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memset

from regatta.base.wire._command cimport (
    COMMAND_BATCH_FIELD, COMMAND_ETCD_TXN, COMMAND_GRANT_LEASE, COMMAND_REVOKE_LEASE,
    RESULT_ETCD_FIELD, RESULT_NUMBER_FIELD, Pair, next_message, pair_decode,
)
from regatta.base.wire._table_meta cimport KeySpace
from regatta.base.wire._writer cimport message_begin, message_end, write_varint
from regatta.storage._deletions cimport (
    DeletionMark, deletions_begin, deletions_end, deletions_mark, deletions_take, deletions_undo,
)
from regatta.storage._env cimport cursor_close, cursor_open, get
from regatta.storage._etcd_txn cimport EtcdRun, etcd_transact
from regatta.storage._leases cimport lease_find, lease_of, lease_release
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor, MDB_val
from regatta.storage._outcomes cimport MARK_NOTHING, MARK_OTHERWISE, marks_set, marks_set_part
from regatta.storage._pairs cimport pair_put, pairs_delete
from regatta.storage._record cimport STORED_KEY_MAX, USER_KEY_MAX, Record, record_parse, stored_key
from regatta.storage._recorder cimport (
    Recorder, RecorderMark, key_space_begin, recorder_mark, recorder_undo,
)
from regatta.storage._scan cimport Query
from regatta.storage._table_sizes cimport Table
from regatta.storage._txn cimport writing_begin
from regatta.storage._writer_thread cimport ITEM_UNDONE

from regatta.base import limits
from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason

cdef int FAILED_PRECONDITION = rejection(Code.FAILED_PRECONDITION)
cdef int INTERNAL = Code.INTERNAL
cdef int NOT_FOUND = rejection(Code.NOT_FOUND)
cdef int COMPACTED = rejection(Code.OUT_OF_RANGE, Reason.REVISION_COMPACTED)
cdef int FUTURE_REVISION = rejection(Code.OUT_OF_RANGE, Reason.FUTURE_REVISION)
cdef int CONFLICT = rejection(Code.ABORTED, Reason.CONFLICT)
cdef size_t response_bytes_max = limits.txn_response_bytes_max
cdef uint64_t pairs_max = limits.delete_step_pairs_max

cdef const char *VISITS_TOO_MUCH = (
    b"the request visits more than 150,000 keys, reads more than 64 MiB, or deletes more than 1 GiB, "
    b"and nothing was changed: use smaller ranges, or `regatta del TABLE --prefix=P`, "
    b"which deletes in steps")


cdef int key_space_run(Execution *run, MDB_txn *txn, Group *group, Slice message, const Command *command,
                       CommandStatus *status) noexcept nogil:
    cdef Recorder *recorder = &run.tables.recorder
    cdef RecorderMark recorder_before = recorder_mark(recorder)
    cdef DeletionMark deletions_before = deletions_mark(&run.deletions)
    cdef Table table_before = group.table
    cdef int code = 0
    key_space_begin(recorder)
    if run.depth > 0 or (command.type in (COMMAND_GRANT_LEASE, COMMAND_REVOKE_LEASE)
                         and not lease_of(command.kv.key)):
        status.code, status.text = INTERNAL, b"malformed command in the log"
    elif command.type == COMMAND_ETCD_TXN:
        code = _check_guards(txn, run, group, message, status)
        if code == 0 and status.code == 0:
            code = _transact(run, txn, group, command, status)
    elif command.type == COMMAND_GRANT_LEASE:
        code = _grant(run, txn, group, command, status)
    elif command.type == COMMAND_REVOKE_LEASE:
        code = _revoke(run, txn, group, command.kv.key, status)
    else:
        _compact(&group.meta.key_space, command.revision_floor, status)
    if status.code != 0:
        group.table = table_before
        recorder_undo(recorder, recorder_before)
        deletions_undo(&run.deletions, deletions_before)
        marks_set(&run.marks, MARK_NOTHING)
    elif code == 0 and write_varint(&run.results, RESULT_NUMBER_FIELD, group.meta.key_space.changed) < 0:
        return ENOMEM
    return code


cdef int _check_guards(MDB_txn *txn, const Execution *run, const Group *group, Slice rest,
                       CommandStatus *status) noexcept nogil:
    """Reject a transaction if a key has changed whose value the proposer has read for it."""
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val key, value
    cdef Record record
    cdef Slice message
    cdef Pair pair
    cdef int code
    while next_message(&rest, COMMAND_BATCH_FIELD, &message) > 0:
        if pair_decode(message, &pair) < 0 or not 1 <= pair.key.size <= USER_KEY_MAX:
            continue
        stored_key(scratch, group.table.id, pair.key, &key)
        code = get(txn, run.data, &key, &value)
        if code != 0 and code != MDB_NOTFOUND:
            return code
        if pair.mod_revision != (record.mod_revision if code == 0 and record_parse(&value, &record) == 0 else 0):
            status.code, status.text = CONFLICT, b"a key has changed since its value was read"
    return 0


cdef int _transact(Execution *run, MDB_txn *txn, Group *group, const Command *command,
                   CommandStatus *status) noexcept nogil:
    cdef EtcdRun etcd
    cdef size_t response
    memset(&etcd, 0, sizeof(etcd))
    etcd.txn, etcd.data, etcd.table, etcd.status = txn, run.data, &group.table, status
    etcd.recorder, etcd.deletions, etcd.out = &run.tables.recorder, &run.deletions, &run.results
    etcd.changed = group.meta.key_space.changed
    etcd.size_max = run.results.size + (command.response_bytes_max or response_bytes_max)
    writing_begin(&etcd.work, pairs_max, VISITS_TOO_MUCH)
    if message_begin(&run.results, RESULT_ETCD_FIELD, &response) < 0:
        return ENOMEM
    cdef int code = etcd_transact(&etcd, command.txn)
    if code != 0 or status.code != 0:
        return code or (ITEM_UNDONE if etcd.has_written else 0)
    if etcd.path.count > 1 and marks_set_part(&run.marks, Slice(&etcd.path.bits[0], (etcd.path.count + 7) // 8)) < 0:
        return ENOMEM
    if etcd.path.count == 1 and etcd.path.bits[0]:
        marks_set(&run.marks, MARK_OTHERWISE)
    return ENOMEM if message_end(&run.results, response) < 0 else 0


cdef int _grant(Execution *run, MDB_txn *txn, Group *group, const Command *command,
                CommandStatus *status) noexcept nogil:
    cdef Recorder *recorder = &run.tables.recorder
    cdef int code = lease_find(txn, run.data, group.table.id, lease_of(command.kv.key))
    if code == 0:
        status.code, status.text = FAILED_PRECONDITION, b"etcdserver: lease already exists"
    if code != MDB_NOTFOUND:
        return code
    return pair_put(txn, run.data, &group.table, recorder, &command.kv, recorder.revision, NULL, 0, NULL)


cdef int _revoke(Execution *run, MDB_txn *txn, Group *group, Slice key, CommandStatus *status) noexcept nogil:
    """Delete a lease and its keys, and note all of them as one delete."""
    cdef Recorder *recorder = &run.tables.recorder
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t count = 1, deleted
    cdef Query query
    cdef int code = lease_find(txn, run.data, group.table.id, lease_of(key))
    if code == MDB_NOTFOUND:
        status.code, status.text = NOT_FOUND, b"etcdserver: requested lease not found"
        return 0
    code = code or cursor_open(txn, run.data, &cursor)
    if code != 0:
        return code
    deletions_begin(&run.deletions)
    code = lease_release(cursor, &group.table, recorder, lease_of(key), &run.deletions, &count)
    cursor_close(cursor)
    memset(&query, 0, sizeof(query))
    query.key = key
    code = code or pairs_delete(txn, run.data, &group.table, recorder, &query, NULL, 0, NULL, NULL, &deleted)
    if code == 0 and (deletions_take(&run.deletions, key) < 0 or deletions_end(&run.deletions, count) < 0):
        return ENOMEM
    return code


cdef void _compact(KeySpace *key_space, uint64_t revision, CommandStatus *status) noexcept nogil:
    if revision <= key_space.compacted:
        status.code, status.text = COMPACTED, b"etcdserver: mvcc: required revision has been compacted"
    elif revision > key_space.changed:
        status.code, status.text = FUTURE_REVISION, b"etcdserver: mvcc: required revision is a future revision"
    else:
        key_space.compacted = revision
