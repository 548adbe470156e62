from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._command cimport COMMAND_CREATE_TABLE, PURPOSE_UNDELETE, changes_pairs
from regatta.storage._catalogue_commands cimport counters_need
from regatta.storage._era_commands cimport era_begin
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_dbi
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._restoring cimport SLOT_MAX, Restoring, in_slot, restoring_load

from regatta.base.error_encoding import native_error, rejection
from regatta.base.errors import Code, Reason

cdef int CONFLICT = rejection(Code.ABORTED, Reason.CONFLICT)
cdef int UNDELETING = rejection(Code.UNAVAILABLE, Reason.OPERATION_IN_PROGRESS)
cdef const char *UNDELETING_TEXT = b"the table is being undeleted, and nothing was written: retry"


cdef int table_reveal(Tables *tables, MDB_txn *txn, Group *group) noexcept nogil:
    if not group.meta.is_hidden:
        return 0
    cdef int code = counters_need(tables, txn)
    if code != 0:
        return code
    group.meta.is_hidden = False
    tables.counters.installed += 1      # readers have skipped the table, and must reload their caches
    tables.counters_dirty = True
    return era_begin(tables, txn, group, group.first_index - 1, tables.recorder.time_ms)


cdef int reveal_for_write(Tables *tables, MDB_txn *txn, Group *group, const Command *command,
                          CommandStatus *status) noexcept nogil:
    cdef uint32_t purposes = 0
    if not _needs_table(command):
        return 0
    cdef int code = _purposes_load(txn, tables.meta, group.id, &purposes)
    if purposes & 1 << PURPOSE_UNDELETE:
        status.code, status.text = UNDELETING, UNDELETING_TEXT
        return code
    return code or table_reveal(tables, txn, group)


cdef inline bint _needs_table(const Command *command) noexcept nogil:
    if command.type == COMMAND_CREATE_TABLE:
        return not command.meta.is_hidden
    return changes_pairs(command.type) and not (command.has_restore or command.is_replacement)


cdef int table_close(Tables *tables, MDB_txn *txn, Group *group, const Command *command,
                     CommandStatus *status) noexcept nogil:
    cdef uint32_t purposes = 0
    cdef int code = 0
    if command.meta.is_hidden and not group.closed_index:
        code = _purposes_load(txn, tables.meta, group.id, &purposes)
    if command.meta.is_hidden and not group.meta.is_hidden or purposes & ~command.restore.displaces:
        status.code, status.text = CONFLICT, b"the table is in use"
    elif code == 0:
        group.closed_index = group.closed_index or group.applied_index
    return code


cdef int _purposes_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint32_t *purposes) noexcept nogil:
    """Set a bit for the purpose of each restore record of a group."""
    cdef Restoring found
    cdef uint64_t slot
    cdef int code
    for slot in range(SLOT_MAX + 1):
        code = restoring_load(txn, meta, in_slot(group, slot), &found)
        if code == 0:
            purposes[0] |= <uint32_t>1 << (found.purpose & 31)
        elif code != MDB_NOTFOUND:
            return code
    return 0


cdef uint32_t _purposes_in(ReadSnapshot snapshot, uint64_t group) except? 0:
    cdef uint32_t purposes = 0
    snapshot.check_open()
    check(_purposes_load(snapshot.txn, snapshot.environment.meta, group, &purposes))
    return purposes


def has_staged_table(ReadSnapshot snapshot not None, uint64_t group):
    return _purposes_in(snapshot, group) != 0


def check_not_undeleting(ReadSnapshot snapshot not None, uint64_t group):
    if _purposes_in(snapshot, group) & 1 << PURPOSE_UNDELETE:
        raise native_error(UNDELETING, UNDELETING_TEXT)
