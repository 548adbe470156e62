from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy, memset

from regatta.base.wire._buffer cimport buffer_append
from regatta.base.wire._command cimport (
    COMMAND_STAGED_STATE_FIELD, Command, copied_state_decode, next_message,
)
from regatta.base.wire._format6 cimport incarnation_upgrade
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport (
    INCARNATION_SIZE, META_GROUP, garbage_add, group_revision, table_add,
)
from regatta.storage._catalogue_commands cimport catalogue_replace, counters_need, pairs_detach
from regatta.storage._commands cimport Execution
from regatta.storage._era_commands cimport era_begin, era_end
from regatta.storage._eras cimport END_UNRECORDED
from regatta.storage._groups cimport CachedGroup, group_changed, group_find
from regatta.storage._lanes cimport Item, item_data
from regatta.storage._last_write cimport last_write_inherit, last_write_restart
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_txn
from regatta.storage._meta_commands cimport role_update
from regatta.storage._outcomes cimport known_effects_restart, outcomes_drop
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._positions cimport positions_replace
from regatta.storage._record cimport number_write
from regatta.storage._recorder cimport wall_ms
from regatta.storage._restoring cimport restoring_drop_all
from regatta.storage._snapshot_transfer cimport (
    TRANSFER_INSTALLED, CHUNK_MALFORMED, CHUNK_SHORT, CHUNK_UNEXPECTED, Transfer,
    transfer_add_chunk, transfer_is_complete, transfer_load, transfer_remove, transfer_store,
    chunk_is_first,
)
from regatta.storage._staging cimport staging_end, staging_install, staging_is_valid

from regatta.base.errors import Code

cdef int ABORTED = Code.ABORTED
cdef int INTERNAL = Code.INTERNAL
TRANSFER_OF = <uint64_t>1 << 62
STAGED_OF = <uint64_t>1 << 61


cdef int transfer_add(Execution *run, MDB_txn *txn, const Item *item,
                      CommandStatus *status) noexcept nogil:
    cdef uint64_t group = item.group & ~TRANSFER_OF
    cdef Slice chunk
    cdef Transfer transfer
    cdef uint8_t[16] progress
    cdef int code = transfer_load(txn, run.tables.meta, group, &transfer)
    chunk.data, chunk.size = item_data(item), <size_t>item.size
    if code == 0 and chunk_is_first(chunk):
        code = transfer_end(run, txn, group)
        code = MDB_NOTFOUND if code == 0 else code
    if code == MDB_NOTFOUND:
        memset(&transfer, 0, sizeof(transfer))
        code = counters_need(run.tables, txn)
        transfer.table.id = run.tables.counters.next_table
        run.tables.counters.next_table += 1
        run.tables.counters_dirty = True
    if code == 0:
        code = transfer_add_chunk(txn, run.data, run.tables.meta, &transfer, chunk)
    if code == CHUNK_MALFORMED or code == CHUNK_UNEXPECTED or code == CHUNK_SHORT:
        # Delete the whole snapshot, since the chunk may have changed it.
        status.code = ABORTED
        status.text = (b"keys are missing" if code == CHUNK_SHORT else
                       b"the chunk is out of order" if code == CHUNK_UNEXPECTED else
                       b"the chunk is malformed")
        code = transfer_store(txn, run.tables.meta, group, &transfer)
        return transfer_end(run, txn, group) if code == 0 else code
    if code == 0:
        code = transfer_store(txn, run.tables.meta, group, &transfer)
    if code != 0:
        return code
    number_write(progress, transfer.index)
    number_write(progress + 8, transfer.table.byte_count)
    if (buffer_append(&run.results, progress, sizeof(progress)) < 0
            or buffer_append(&run.results, transfer.last, transfer.last_size) < 0):
        return ENOMEM
    return 0


cdef int transfer_install(Execution *run, MDB_txn *txn, const Item *item,
                          CommandStatus *status) noexcept nogil:
    cdef CachedGroup *slot = NULL
    cdef size_t all_of_them = <size_t>-1
    cdef Transfer transfer, staged
    cdef Command state
    cdef Slice sources, rest, staged_state
    cdef int code
    if item.group == META_GROUP:
        return catalogue_replace(run.tables, txn, item, status)
    sources.data = item_data(item) + item.entry_kind
    sources.size = <size_t>item.size - item.entry_kind
    code = transfer_load(txn, run.tables.meta, item.group, &transfer)
    if code == 0:
        code = group_find(&run.tables.groups, txn, run.tables.meta, item.group, &slot)
    rest = sources
    cdef bint is_restoring = next_message(&rest, COMMAND_STAGED_STATE_FIELD, &staged_state) > 0
    if code == 0 and is_restoring:
        code = transfer_load(txn, run.tables.meta, STAGED_OF | item.group, &staged)
    if code == MDB_NOTFOUND or code == 0 and (
            not transfer_is_complete(&transfer, item.index)
            or copied_state_decode(sources, &state) < 0
            or is_restoring
            and not (transfer_is_complete(&staged, item.index) and staging_is_valid(staged_state))):
        status.code, status.text = INTERNAL, b"there is no complete snapshot to install"
        return 0
    if code == 0:
        code = (pairs_detach(run.tables, txn, &slot.group)
                or staging_end(txn, run.tables.meta, &slot.group))
    if code == 0 and not (state.meta.is_hidden and slot.group.meta.is_hidden):  # else no write was missed
        code = era_end(run.tables, txn, &slot.group, &slot.group.table, END_UNRECORDED, 0, 0, 0)
    run.tables.has_garbage = True
    if code == 0:
        code = table_add(txn, run.tables.meta, transfer.table.id, item.group)
    if code == 0:
        code = outcomes_drop(txn, run.tables.meta, item.group, item.index, &all_of_them)
    if code == 0:
        code = known_effects_restart(txn, run.tables.meta, item.group, item.index, False)
    if code == 0:
        code = positions_replace(txn, run.tables.meta, item.group, sources)
    if code == 0:
        code = restoring_drop_all(txn, run.tables.meta, item.group)
    if code == 0 and is_restoring:
        code = (staging_install(txn, run.tables.meta, &slot.group, staged_state, &staged.table)
                or transfer_remove(txn, run.tables.meta, STAGED_OF | item.group))
    if code != 0:
        return code
    # The snapshot's table id is not a new one. This counter tells readers to reload their
    # cached tables.
    run.tables.counters.installed += 1
    slot.group.table = transfer.table
    slot.group.applied_index, slot.group.applied_term = item.index, item.term
    slot.group.closed_index = transfer.closed_index
    memcpy(slot.group.incarnation, transfer.incarnation, INCARNATION_SIZE)
    slot.group.meta = state.meta
    last_write_restart(&slot.group, state.written_ms)
    last_write_inherit(&slot.group, state.inherited_write_ms)
    incarnation_upgrade(slot.group.incarnation, &slot.group.meta)
    slot.group.membership_size = item.entry_kind
    memcpy(slot.group.membership, item_data(item), item.entry_kind)
    group_changed(&run.tables.groups, slot)
    transfer.state = TRANSFER_INSTALLED
    code = role_update(txn, run.tables.meta, &slot.group)
    if code == 0 and not state.meta.is_hidden:
        code = era_begin(run.tables, txn, &slot.group, group_revision(&slot.group), wall_ms())
    return transfer_store(txn, run.tables.meta, item.group, &transfer) if code == 0 else code


cdef int transfer_end(Execution *run, MDB_txn *txn, uint64_t group) noexcept nogil:
    cdef Transfer transfer
    cdef int code = 0 if group & STAGED_OF else transfer_end(run, txn, STAGED_OF | group)
    if code == 0:
        code = transfer_load(txn, run.tables.meta, group, &transfer)
    if code == 0 and transfer.state != TRANSFER_INSTALLED:
        code = garbage_add(txn, run.tables.meta, transfer.table.id)
        run.tables.has_garbage = True
    if code == 0:
        code = transfer_remove(txn, run.tables.meta, group)
    return 0 if code == MDB_NOTFOUND else code
