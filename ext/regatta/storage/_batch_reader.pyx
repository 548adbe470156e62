cimport cython
from libc.errno cimport ENOMEM

from regatta.base.wire._reader cimport Slice
from regatta.base.wire._table_meta cimport ROLE_FOLLOWED
from regatta.storage._catalogue cimport (
    CATALOGUE_DAMAGED, LEVEL_HISTORY, NAME_SIZE_MAX, TABLE_AWAITED, TABLE_DAMAGED, Counters,
    counters_load, group_load, group_revision, has_upstream_revisions, table_load, table_next,
    table_seek,
)
from regatta.storage._damage cimport damage_covers
from regatta.storage._env cimport (
    cursor_close, cursor_open, cursor_renew, error_text, txn_check, txn_id, txn_renew, txn_reset,
)
from regatta.storage._lmdb_h cimport MDB_NOTFOUND
from regatta.storage._lookup cimport pages_load
from regatta.storage._names cimport names_find, names_free, names_key, names_set

from regatta.base import limits
from regatta.base.errors import StartError

cdef size_t view_tables_max = limits.view_tables_max


# Never part of a cycle. The collector must not clear the environment before the transaction has
# ended.
@cython.no_gc
@cython.final
cdef class BatchReader:
    """One thread's read snapshot; the .pxd documents its methods."""

    def __cinit__(self, Environment environment not None, LoadQueue loader=None):
        self.environment, self.loader = environment, loader
        cdef uint64_t before = 0
        cdef int code = environment.begin_reading(&self.txn)
        if code != 0:
            raise StartError(f"cannot read {environment.path}: {error_text(code).decode()}")
        names_key(&self.names)
        self.next_table = 1
        self.live = True
        # Load all tables at once: no reader is waiting yet.
        while self._load() == 0 and self.is_incomplete and self.next_table > before:
            before = self.next_table
        if self.live:
            self.release()
        if loader is not None:
            self.check = &loader.check
            txn_check(self.txn, self.check)

    def __dealloc__(self):
        names_free(&self.names)
        if self.cursor != NULL:
            # LMDB doesn't close the cursors of read-only transactions, and the environment may
            # close with the transaction.
            cursor_close(self.cursor)
        if self.txn != NULL:
            self.environment.end_reading(self.txn)

    cdef int renew(self) noexcept nogil:
        cdef int code
        if self.live:
            return 0
        code = txn_renew(self.txn)
        if code != 0:
            return code
        self.live = True
        if self.loaded and txn_id(self.txn) == self.transaction:
            return 0
        txn_check(self.txn, NULL)       # the last commit has just written these pages
        code = self._load()
        txn_check(self.txn, self.check)
        return code

    cdef void release(self) noexcept nogil:
        if self.live:
            txn_reset(self.txn)
            self.live = self.cursor_live = False

    cdef int pairs(self, MDB_cursor **cursor) noexcept nogil:
        cdef int code = 0
        if self.cursor == NULL:
            code = cursor_open(self.txn, self.environment.data, &self.cursor)
        elif not self.cursor_live:
            code = cursor_renew(self.txn, self.cursor)
        self.cursor_live = code == 0
        cursor[0] = self.cursor
        return code

    cdef int find(self, const uint8_t *name, size_t size, const Named **table) noexcept nogil:
        cdef uint64_t id = <uint64_t>-1     # matches no table, unless the catalogue is damaged
        cdef int code = 0
        if self.is_incomplete:
            code = self._find_stored(name, size, table)
        else:
            table[0] = names_find(&self.names, name, size)
            if table[0] == NULL:
                code = MDB_NOTFOUND
        if code == 0:
            id = table[0].table_id
            if id == 0:
                return TABLE_AWAITED
        elif code != MDB_NOTFOUND:
            return code
        return TABLE_DAMAGED if damage_covers(self.environment.damage.words, id) else code

    cdef int find_with_revisions(self, const uint8_t *name, size_t size, const Named **table) noexcept nogil:
        cdef int code = self.find(name, size, table)
        cdef Named *found = <Named *>table[0]
        cdef Group group
        if code != 0 or found.transaction == self.transaction:
            return code
        code = group_load(self.txn, self.environment.meta, found.id, &group)
        if code != 0:
            return CATALOGUE_DAMAGED if code == MDB_NOTFOUND else code
        found.transaction, found.revision = self.transaction, group_revision(&group)
        if group.closed_index and not has_upstream_revisions(&group):   # as in readable_revision()
            found.revision = group.closed_index - 1 + group.meta.revision_offset
        found.floor, found.changed = group.local.era.floor, group.local.era.changed
        found.promotion = group.meta.promotion
        found.key_space, found.is_followed = group.meta.key_space, group.meta.role == ROLE_FOLLOWED
        return 0

    cdef int load_group(self, uint64_t id, Group *group) noexcept nogil:
        txn_check(self.txn, NULL)
        cdef int code = group_load(self.txn, self.environment.meta, id, group)
        txn_check(self.txn, self.check)
        return code

    cdef int _load(self) noexcept nogil:
        """Update the cached tables to this snapshot, if the catalogue has changed."""
        cdef Counters counters
        cdef int code = counters_load(self.txn, self.environment.meta, &counters)
        if code == 0 and counters.level < LEVEL_HISTORY:
            self.is_incomplete = True  # permanently: an old catalogue does not record changes
        elif code == 0:
            if (counters.deleted_index != self.deleted_index
                    or counters.installed != self.installed):
                names_free(&self.names)
                self.next_table, self.deleted_index = 1, counters.deleted_index
                self.installed = counters.installed
            if counters.next_table != self.next_table:
                code = self._load_tables(counters.next_table)
        if code != 0:
            self.release()
            return code
        self.transaction, self.loaded = txn_id(self.txn), not self.is_incomplete
        pages_load(&self.pages, self.environment, self.txn)
        return 0

    cdef int _load_tables(self, uint64_t end) noexcept nogil:
        """Load the tables with ids from next_table up to *end*, view_tables_max at most."""
        cdef MDB_cursor *cursor = NULL
        cdef int code = cursor_open(self.txn, self.environment.meta, &cursor)
        if code == 0:
            self.is_incomplete = True
            code = self._load_from(cursor, end)
            cursor_close(cursor)
        if code == MDB_NOTFOUND:
            self.next_table, self.is_incomplete = end, False
            code = 0
        return code

    cdef int _load_from(self, MDB_cursor *cursor, uint64_t end) noexcept nogil:
        """Load the next tables. Returns MDB_NOTFOUND after the last one."""
        cdef uint64_t table, id
        cdef Group group
        cdef size_t _taken
        cdef int code = table_seek(cursor, self.next_table, &table, &id)
        for _taken in range(view_tables_max):
            if code != 0:
                return code
            code = group_load(self.txn, self.environment.meta, id, &group)
            if code == 0 and group.table.id != table or code == MDB_NOTFOUND:
                return CATALOGUE_DAMAGED
            if code == 0 and not group.meta.is_hidden and names_set(&self.names, &group) == NULL:
                return ENOMEM
            if code != 0:
                return code
            self.next_table = table + 1
            code = table_next(cursor, &table, &id)
        return code

    cdef int _find_stored(self, const uint8_t *name, size_t size, const Named **table) noexcept nogil:
        """Look a table up in the stored catalogue, for use while the cache is incomplete."""
        cdef Slice wanted
        cdef Group group
        cdef int code
        if not 1 <= size <= NAME_SIZE_MAX:
            return MDB_NOTFOUND
        wanted.data, wanted.size = name, size
        code = table_load(self.txn, self.environment.meta, wanted, &group)
        if code != 0:
            return code
        if group.meta.is_hidden:
            return MDB_NOTFOUND
        table[0] = names_set(&self.names, &group)
        return 0 if table[0] != NULL else ENOMEM
