"""Checks the pages of a live environment for damage, slice by slice.

Each slice reads the newest snapshot, so that no page is kept from reuse for long. It resumes at the
key where the previous slice stopped, since pages move when they are written. Pages are read from
the file, not from the map, so that a failing disk causes an error rather than a signal.
"""
cimport cython
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._buffer cimport Buffer, buffer_free, buffer_recycle, buffer_reserve
from regatta.storage._catalogue cimport (
    CATALOGUE_DAMAGED, Counters, Group, counters_load, group_load, table_next, table_seek,
)
from regatta.storage._dictionaries cimport dictionary_owner
from regatta.storage._env cimport (
    Environment, cursor_close, cursor_open, error_text, stat, txn_id, txn_renew, txn_reset,
)
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor, MDB_stat, MDB_txn, MDB_val
from regatta.storage._page cimport (
    DEPTH_MAX, NODE_LARGE, PAGE_HEAD, Node, PageHead, Tree, child_of, value_size,
)
from regatta.storage._page_cache cimport thread_block_count
from regatta.storage._page_faults cimport (
    NO_PAGE, TREE_FREE, TREE_MAIN, TREE_PAIRS, Key, Meta, TreeKind, file_read, file_read_ahead,
    free_list_fault, key_compare, large_fault, large_page_of, meta_fault, meta_read, page_fault,
    page_node, page_nodes,
)
from regatta.storage._read_snapshot cimport indicates_damage
from regatta.storage._record cimport (
    EXPIRY_KEY_MAX, TABLE_ID_SIZE, number_read, number_write, checksum_matches, key_size_is_right,
)
from regatta.storage._table_sizes cimport Table, count_added, empty_table, has_estimated_bytes

from typing import NamedTuple

from regatta.base.errors import Internal, StartError

cdef enum:                      # the trees, in the order in which they are checked
    STAGE_FREE
    STAGE_CATALOGUE
    STAGE_PAIRS
    STAGE_HISTORY
    STAGES

cdef enum:
    STOPPED = 1                 # returned by a walk that continues in the next slice
    TABLE_COST_BYTES = 512      # a table lookup costs as much as checking this many bytes
    LARGE_BYTES_MAX = 64 << 20  # no value is larger; a larger free list record is skipped

cdef uint64_t LAST_TABLE = <uint64_t>-1
cdef const char *LOST_PAIRS = "is the root of a tree with missing or extra keys in a table"
cdef const char *OTHER_ENTRIES = "is the root of a tree with a wrong entry count"
cdef const char *NO_CATALOGUE = "belongs to a state whose catalogue cannot be read"
cdef const char *OUTSIDE = "is referenced but lies outside the file"
cdef const char *NO_PAIRS = "has a key with an invalid size"
cdef const char *OTHER_DICTIONARY = "has a compression dictionary with a checksum mismatch"
cdef const char *OTHER_PAIR = "has a record with a checksum mismatch"

cdef struct Fault:
    const char *what            # NULL for none
    uint64_t page
    uint64_t first_table        # tables that may have missing or wrong keys
    uint64_t last_table
    int stage


class ScrubFinding(NamedTuple):
    """Damage that was found in two snapshots in a row."""

    page: int
    what: str
    tables: tuple[int, int]
    in_free_list: bool
    in_history: bool = False


class Slice(NamedTuple):
    """The result of a slice."""

    pages: int
    finding: ScrubFinding | None
    is_last: bool


# See BatchReader.
@cython.no_gc
@cython.final
cdef class Scrub:
    """Checks an environment's pages in repeated rounds. Not thread-safe. See the stub."""

    cdef Environment environment
    cdef MDB_txn *txn           # reset between slices
    cdef size_t page_size
    cdef uint8_t *scratch       # a page for each level of a tree
    cdef Buffer value           # holds a large value
    cdef Meta meta              # meta page of the current snapshot
    cdef Tree trees[STAGES]
    cdef MDB_cursor *tables     # cursor on the catalogue in the current slice
    # Where the next slice continues.
    cdef int stage
    cdef uint8_t[EXPIRY_KEY_MAX] position
    cdef size_t position_size   # 0 for the beginning of the tree
    # The table that is being checked, or 0, and the last one that was checked.
    cdef uint64_t table
    cdef uint64_t passed
    cdef bint compares_counts   # compare the table's counts after its last record
    cdef Group begun_group      # the table's group when its check began
    cdef Table counted          # the intact records of that table so far
    cdef Fault suspect          # found once, by the last slice
    cdef uint64_t recounted     # the table that is being counted again, or 0
    cdef int failures           # slices of this tree in which the catalogue could not be read
    cdef uint64_t block_count   # of the thread, before the last slice
    # State of the current slice.
    cdef bint reads_ahead       # because the last slice has read from the disk
    cdef int64_t bytes_left
    cdef uint64_t page_count, entry_count
    cdef Fault found
    cdef bint is_round_over

    def __cinit__(self, Environment environment not None):
        cdef MDB_stat found
        cdef int code
        self.environment = environment
        code = environment.begin_reading(&self.txn)
        if code == 0:
            code = stat(self.txn, environment.data, &found)
            txn_reset(self.txn)
        if code != 0:
            raise StartError(f"cannot read {environment.path}: {error_text(code).decode()}")
        self.page_size = found.ms_psize
        self.scratch = <uint8_t *>malloc(DEPTH_MAX * self.page_size)
        if self.scratch == NULL:
            raise MemoryError

    def __dealloc__(self):
        free(self.scratch)
        buffer_free(&self.value)
        if self.txn != NULL:
            self.environment.end_reading(self.txn)

    def run_slice(self, int64_t slice_bytes):
        """Check about *slice_bytes* bytes. Returns a Slice."""
        cdef int code
        with nogil:
            code = self._slice(slice_bytes)
        if code == CATALOGUE_DAMAGED or indicates_damage(code):
            self.failures += 1
            if self.failures > 1:
                self._note(0, NO_CATALOGUE, 0, LAST_TABLE)
                self._end_round()
        elif code == ENOMEM:
            raise MemoryError
        elif code != 0:
            raise Internal(f"cannot check the pages: {error_text(code).decode()}")
        finding = None
        if self.found.what != NULL:
            finding = ScrubFinding(self.found.page, self.found.what.decode(),
                                   (self.found.first_table, self.found.last_table),
                                   self.found.stage == STAGE_FREE, self.found.stage == STAGE_HISTORY)
        return Slice(self.page_count, finding, bool(self.is_round_over))

    cdef int _slice(self, int64_t slice_bytes) noexcept nogil:
        """Returns 0 or an LMDB code."""
        cdef uint64_t block_count = thread_block_count()
        cdef int code
        self.reads_ahead, self.block_count = block_count != self.block_count, block_count
        self.bytes_left = slice_bytes
        self.page_count = self.entry_count = 0
        self.is_round_over = False
        memset(&self.found, 0, sizeof(Fault))
        code = txn_renew(self.txn)
        if code != 0:
            return code
        code = self._find_trees()
        while code == 0 and self.bytes_left > 0:
            code = self._walk_tree()
            if self.is_round_over or self.found.what != NULL:   # a slice reports one fault
                break
        if self.found.stage == STAGE_HISTORY:
            self._end_round()   # the whole tree is given up
        if self.tables != NULL:
            cursor_close(self.tables)
            self.tables = NULL
        txn_reset(self.txn)
        buffer_recycle(&self.value)
        return 0 if code == STOPPED else code

    cdef int _find_trees(self) noexcept nogil:
        """Load the roots of the current snapshot. STOPPED if they cannot be read this time."""
        cdef uint64_t number = txn_id(self.txn) & 1
        cdef const uint8_t *page = self.scratch
        cdef const char *fault = meta_read(self.environment.descriptor, number, self.page_size,
                                           &self.meta)
        cdef Key none, name
        cdef Node node
        cdef size_t i
        if fault == NULL:
            fault = meta_fault(&self.meta)
        if fault != NULL:
            return self._abort_round(number, fault)
        if self.meta.transaction != txn_id(self.txn):
            return STOPPED      # a later transaction is already overwriting the meta page
        memset(self.trees, 0, sizeof(self.trees))
        self.trees[STAGE_FREE] = self.meta.free
        self.trees[STAGE_HISTORY].root = NO_PAGE    # a log has no history
        none.data, none.size = NULL, 0
        fault = self._read_page(self.meta.main.root, 1, TREE_MAIN, &none, &none)
        if fault != NULL:
            return self._abort_round(self.meta.main.root, fault)
        for i in range(page_nodes(page)):
            page_node(page, i, &node, &name)
            if name.size == 4 and memcmp(name.data, b"data", 4) == 0:
                memcpy(&self.trees[STAGE_PAIRS], name.data + name.size, sizeof(Tree))
            elif name.size == 4 and memcmp(name.data, b"meta", 4) == 0:
                memcpy(&self.trees[STAGE_CATALOGUE], name.data + name.size, sizeof(Tree))
            elif name.size == 7 and memcmp(name.data, b"history", 7) == 0:
                memcpy(&self.trees[STAGE_HISTORY], name.data + name.size, sizeof(Tree))
        return 0

    # Tree traversal. Functions return 0 to continue, STOPPED or an LMDB code.

    cdef int _walk_tree(self) noexcept nogil:
        """Continue the current tree, and begin the next one at its end."""
        cdef const Tree *tree = &self.trees[self.stage]
        cdef bint is_whole = self.position_size == 0
        cdef Key none
        cdef int code = 0
        none.data, none.size = NULL, 0
        self.entry_count = 0
        if tree.root != NO_PAGE:
            if not 1 <= tree.depth <= DEPTH_MAX:
                code = self._confirm(tree.root, b"is the root of a tree with an invalid depth", 0,
                                     LAST_TABLE)
            else:
                code = self._walk_page(tree.root, tree.depth, none, none)
        if code == 0 and self.stage == STAGE_PAIRS:
            code = self._enter_table(LAST_TABLE)
        if code == 0 and is_whole and self.entry_count != tree.entries:
            code = self._confirm(tree.root, OTHER_ENTRIES, 0, LAST_TABLE)
            if code != 0:
                self._begin_stage(self.stage)
        if code == 0:
            self._end_stage()
        return code

    cdef void _end_stage(self) noexcept nogil:
        if self.stage == STAGES - 1:
            self._end_round()
        else:
            self._begin_stage(self.stage + 1)

    cdef void _end_round(self) noexcept nogil:
        self.is_round_over = True
        self._begin_stage(STAGE_FREE)

    cdef void _begin_stage(self, int stage) noexcept nogil:
        self.stage = stage
        self.position_size = 0
        self.table = self.passed = self.recounted = 0
        self.failures = 0

    cdef int _walk_page(self, uint64_t number, int depth, Key first, Key end) noexcept nogil:
        """Check a page and its subtree, starting at the position where the slice began."""
        cdef TreeKind kind = TREE_FREE if self.stage == STAGE_FREE else TREE_PAIRS
        cdef const uint8_t *page = self.scratch + (depth - 1) * self.page_size
        cdef const char *fault = self._read_page(number, depth, kind, &first, &end)
        cdef Key key, next_key, position
        cdef Node node, next_node
        cdef size_t i, count, requested = 0
        cdef int code
        if fault != NULL:
            return self._suspect_page(number, fault, &first, &end)
        position.data, position.size = self.position, self.position_size
        count = page_nodes(page)
        for i in range(count):
            page_node(page, i, &node, &key)
            next_key = end
            if i + 1 < count:
                page_node(page, i + 1, &next_node, &next_key)
            if depth > 1:
                if (position.size and next_key.data != NULL
                        and key_compare(&next_key, &position, kind) <= 0):
                    continue
            elif position.size and key_compare(&key, &position, kind) < 0:
                continue
            if self.reads_ahead and depth <= 2 and i >= requested:
                requested = file_read_ahead(self.environment.descriptor, page, self.page_size, i,
                                            max(self.bytes_left, <int64_t>1))
            if depth > 1:
                code = self._walk_page(child_of(&node), depth - 1, key if i else first, next_key)
            else:
                code = self._check_entry(number, &node, &key, &next_key)
            if code != 0:
                return code
        return 0

    cdef const char *_read_page(self, uint64_t number, int depth, TreeKind kind, const Key *first,
                                const Key *end) noexcept nogil:
        """Read a page to the buffer of its level, and return its fault."""
        cdef uint8_t *page = self.scratch + (depth - 1) * self.page_size
        cdef const char *fault
        self.page_count += 1
        self.bytes_left -= self.page_size
        if not 2 <= number <= self.meta.last_page:
            return OUTSIDE
        fault = file_read(self.environment.descriptor, number * self.page_size, page, self.page_size)
        if fault != NULL:
            return fault
        return page_fault(page, self.page_size, number, depth, kind, first, end)

    cdef int _check_entry(self, uint64_t page, const Node *node, const Key *key,
                          const Key *next_key) noexcept nogil:
        """Check an entry of a leaf; the walk continues at *next_key*."""
        cdef const char *fault = NULL
        cdef size_t size = value_size(node)
        cdef uint64_t first_table = 0
        cdef uint64_t last_table = LAST_TABLE
        cdef int code = 0
        if self.stage == STAGE_PAIRS:
            if not key_size_is_right(key.data, key.size):
                return self._suspect_page(page, NO_PAIRS, key, next_key)
            first_table = last_table = number_read(key.data)
            code = self._enter_table(first_table) if first_table != self.table else 0
            if code != 0:
                return code
        elif self.stage == STAGE_CATALOGUE and dictionary_owner(key.data, key.size):
            first_table = last_table = dictionary_owner(key.data, key.size)
        self.entry_count += 1
        if node.flags & NODE_LARGE:
            page = large_page_of(key)
            fault = self._large_value_fault(page, size, key)
        else:
            fault = self._value_fault(<uint8_t *>key.data + key.size, size, key)
        if fault != NULL:
            self.compares_counts = False  # wrong counts would only repeat this fault
            if self.stage == STAGE_PAIRS:
                last_table = self._at_most_newest(last_table)
            code = self._confirm(page, fault, first_table, last_table)
        if code != 0:
            self._set_position(key)
            return code
        # At the end of the tree there is no next key, but hardly any work left, either.
        if (self.bytes_left <= 0 or self.found.what != NULL) and next_key.data != NULL:
            self._set_position(next_key)
            return STOPPED
        return 0

    cdef const char *_large_value_fault(self, uint64_t number, size_t size, const Key *key) noexcept nogil:
        """Return the fault of a value that has its own pages."""
        cdef uint64_t count = (PAGE_HEAD + size + self.page_size - 1) // self.page_size
        cdef const char *fault
        if number < 2 or count > self.meta.last_page or number > self.meta.last_page + 1 - count:
            return OUTSIDE
        if size > LARGE_BYTES_MAX:
            if self.stage == STAGE_FREE:
                return NULL
            return OTHER_PAIR
        self.value.size = 0
        if buffer_reserve(&self.value, PAGE_HEAD + size) < 0:
            self.compares_counts = False
            return NULL         # skipped this time
        self.page_count += count
        self.bytes_left -= <int64_t>size
        fault = file_read(self.environment.descriptor, number * self.page_size, self.value.data,
                          PAGE_HEAD + size)
        if fault == NULL:
            fault = large_fault(<const PageHead *>self.value.data, number, size, self.page_size)
        if fault != NULL:
            return fault
        return self._value_fault(self.value.data + PAGE_HEAD, size, key)

    cdef const char *_value_fault(self, uint8_t *value, size_t size, const Key *key) noexcept nogil:
        cdef MDB_val stored_key, stored
        if self.stage == STAGE_FREE:
            return free_list_fault(value, size, self.meta.last_page)
        stored_key.mv_data, stored_key.mv_size = <void *>key.data, key.size
        stored.mv_data, stored.mv_size = value, size
        if self.stage == STAGE_CATALOGUE:
            return OTHER_DICTIONARY if dictionary_owner(key.data, key.size) and not checksum_matches(
                &stored_key, &stored) else NULL
        if not checksum_matches(&stored_key, &stored):
            return OTHER_PAIR
        if self.stage == STAGE_PAIRS:
            count_added(&self.counted, &stored_key, &stored)
        return NULL

    # Key counts, which are compared if the table has not changed during the check.

    cdef int _enter_table(self, uint64_t table) noexcept nogil:
        """End the current table, check that tables in between are empty, and begin *table*."""
        cdef uint64_t id, group
        cdef Group now
        cdef int code = self._end_table()
        if code == 0:
            code = self._seek(self.passed + 1, &id, &group)
        while code == 0 and id < table:
            self.bytes_left -= TABLE_COST_BYTES
            code = group_load(self.txn, self.environment.meta, group, &now)
            if code != 0:
                return CATALOGUE_DAMAGED if code == MDB_NOTFOUND else code
            if now.table.id == id and now.table.key_count:
                return self._suspect_table(id)
            self.passed = id
            code = table_next(self.tables, &id, &group)
            if code == 0 and id <= self.passed:
                return CATALOGUE_DAMAGED
        if code != 0 and code != MDB_NOTFOUND:
            return code
        self.table, self.counted = table, empty_table(table)
        self.compares_counts = code == 0 and id == table
        if self.compares_counts:
            code = group_load(self.txn, self.environment.meta, group, &self.begun_group)
            return CATALOGUE_DAMAGED if code == MDB_NOTFOUND else code
        return 0

    cdef int _end_table(self) noexcept nogil:
        cdef uint64_t table = self.table
        cdef Group now
        cdef int code
        if table == 0:
            return 0
        if self.compares_counts:
            code = group_load(self.txn, self.environment.meta, self.begun_group.id, &now)
            if code != 0 and code != MDB_NOTFOUND:
                return code
            # A table that was deleted meanwhile cannot be compared.
            if (code == 0 and now.table.id == table
                    and now.applied_index == self.begun_group.applied_index
                    and counts_differ(&self.begun_group.table, &now.table, &self.counted)):
                return self._suspect_table(table)
        self.table, self.passed = 0, max(self.passed, table)
        return 0

    cdef int _seek(self, uint64_t least, uint64_t *table, uint64_t *group) noexcept nogil:
        cdef int code
        if self.tables == NULL:
            code = cursor_open(self.txn, self.environment.meta, &self.tables)
            if code != 0:
                return code
        code = table_seek(self.tables, least, table, group)
        return CATALOGUE_DAMAGED if code == 0 and table[0] < least else code

    # Faults. A fault seen only once may come from a page that is being written, or a bad read.

    cdef bint _is_confirmed(self, uint64_t page, const char *what) noexcept nogil:
        if self.suspect.what == what and self.suspect.page == page:
            self.suspect.what = NULL
            return True
        self.suspect.what, self.suspect.page = what, page
        return False

    cdef int _confirm(self, uint64_t page, const char *what, uint64_t first, uint64_t last) noexcept nogil:
        """Record a fault seen for the second time. The first time, return STOPPED to recheck."""
        if not self._is_confirmed(page, what):
            return STOPPED
        self._note(page, what, first, last)
        return 0

    cdef void _note(self, uint64_t page, const char *what, uint64_t first, uint64_t last) noexcept nogil:
        self.found.what, self.found.page = what, page
        self.found.first_table, self.found.last_table = first, last
        self.found.stage = self.stage

    cdef int _abort_round(self, uint64_t page, const char *what) noexcept nogil:
        """Record a fault that prevents all further checks, and end the round."""
        if self._confirm(page, what, 0, LAST_TABLE) == 0:
            self.found.stage = STAGE_CATALOGUE      # whichever tree was being checked
            self._end_round()
        return STOPPED

    cdef int _suspect_page(self, uint64_t page, const char *what, const Key *first,
                           const Key *end) noexcept nogil:
        """Record a fault that affects all keys from *first* to *end*, and continue after them."""
        cdef uint64_t first_table = 0
        cdef uint64_t last_table = LAST_TABLE
        cdef TreeKind kind = TREE_FREE if self.stage == STAGE_FREE else TREE_PAIRS
        cdef Key position
        cdef int code
        if self.stage == STAGE_PAIRS:
            if first.size >= TABLE_ID_SIZE:
                first_table = number_read(first.data)
            if end.size >= TABLE_ID_SIZE:
                # The end is exclusive.
                last_table = number_read(end.data) - (end.size == TABLE_ID_SIZE)
            last_table = self._at_most_newest(last_table)
        code = self._confirm(page, what, first_table, last_table)
        if code != 0:
            position.data, position.size = self.position, self.position_size
            if first.data != NULL and (not position.size or key_compare(first, &position, kind) > 0):
                self._set_position(first)
            return code
        # Wrong counts would only repeat this fault.
        self.compares_counts = False
        self.passed = max(self.passed, last_table)
        if end.data == NULL:
            self._end_stage()
        else:
            self._set_position(end)
        return STOPPED

    cdef uint64_t _at_most_newest(self, uint64_t table) noexcept nogil:
        """Limit the end of a damaged range, so that it spares tables that get their ids later.

        The keys of the expiry index begin with higher numbers than any table id.
        """
        cdef Counters counters
        if counters_load(self.txn, self.environment.meta, &counters) != 0:
            return table
        return min(table, counters.next_table - 1)

    cdef int _suspect_table(self, uint64_t table) noexcept nogil:
        """Record that a table's counts are wrong, after counting twice."""
        cdef uint8_t[TABLE_ID_SIZE] id
        cdef Key position
        position.data, position.size = id, TABLE_ID_SIZE
        if self.recounted == table:
            self._note(self.trees[STAGE_PAIRS].root, LOST_PAIRS, table, table)
            self.recounted = 0
            self.passed = table
            number_write(id, table + 1)
        else:
            self.recounted = table
            self.passed = table - 1
            number_write(id, table)
        self.table = 0
        self._set_position(&position)
        return STOPPED

    cdef void _set_position(self, const Key *key) noexcept nogil:
        self.position_size = min(key.size, <size_t>EXPIRY_KEY_MAX)
        memcpy(self.position, key.data, self.position_size)


cdef bint counts_differ(const Table *begun, const Table *now, const Table *counted) noexcept nogil:
    """Return whether a table without new writes differs from its records. A conversion changes its stored size."""
    return (now.key_count != counted.key_count
            or begun.stored_bytes == now.stored_bytes != counted.stored_bytes
            or now.byte_count != counted.byte_count and not has_estimated_bytes(now)
            or now.logical_bytes != counted.logical_bytes and not now.is_estimate)
