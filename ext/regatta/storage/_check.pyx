"""Checks every page of an LMDB file without using LMDB, which does not validate pages.

A damaged page can make LMDB read out of bounds and crash, so a node that has crashed runs this
check before it reopens its files. The file is read, not mapped, so that a failing disk causes an
error rather than a signal.
"""
import os

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcmp, memcpy, memset, strlen

from regatta.base.wire._buffer cimport (
    Buffer, buffer_append, buffer_free, buffer_recycle, buffer_reserve,
)
from regatta.storage._dictionaries cimport dictionary_owner
from regatta.storage._eras cimport EndedEra
from regatta.storage._lmdb_h cimport MDB_val
from regatta.storage._outcomes cimport OUTCOME_KEY_SIZE
from regatta.storage._page cimport (
    DEPTH_MAX, NODE_LARGE, PAGE_HEAD, PAGE_SIZE_MIN, Node, PageHead, Tree, child_of, value_size,
)
from regatta.storage._page_faults cimport (
    NO_PAGE, TREE_FREE, TREE_MAIN, TREE_PAIRS, Key, Meta, TreeKind, file_read, file_read_ahead, large_fault,
    large_page_count, large_page_of, meta_fault, meta_read, page_fault, page_node, page_nodes,
)
from regatta.storage._record cimport TABLE_ID_SIZE, number_read, checksum_matches, key_size_is_right
from regatta.storage._table_sizes cimport Table, count_added, empty_table
from regatta.storage._undo cimport record_cost, undo_prefix

from typing import NamedTuple

from regatta.base.errors import StartError

cdef enum:
    READ_AHEAD_BYTES = 1 << 20
    FAULTS_MAX = 1000           # maximum number of faults reported
    ENTRY_KEY_SIZE = 16         # key of a log entry: group and index
    ENTRY_HEAD_SIZE = 16        # the second half is its term
    # The tree that a page belongs to.
    IN_ROOTS = 0
    IN_RECORDS = 1              # ``meta``
    IN_PAIRS = 2                # ``data``
    IN_FREE_LIST = 3
    IN_HISTORY = 4

cdef uint64_t LAST = <uint64_t>-1
cdef const char *NO_MEMORY = "cannot be checked: out of memory"
faults_listed_max = FAULTS_MAX
TREES = ("roots", "records", "pairs", "free list", "history")

cdef struct FoundFault:
    uint64_t page
    const char *what
    int tree
    uint64_t first              # first and last table id, or log group, of the affected keys
    uint64_t last

cdef struct FoundRun:
    uint64_t id
    uint64_t count
    uint64_t byte_count
    uint64_t first_index
    uint64_t term
    uint64_t logical_bytes
    uint64_t plain_bytes


class DamagedPage(NamedTuple):
    """What is wrong with a page. See the stub."""

    page: int
    what: str
    tree: str
    first: int
    last: int

    def affects(self, ids):
        """Return whether the page may hold keys of one of the table ids."""
        return self.tree == TREES[IN_PAIRS] and any([self.first <= id <= self.last for id in ids])


class StoredRange(NamedTuple):
    """Consecutive records of one table or term. See the stub."""

    id: int
    pair_count: int
    byte_count: int
    first_index: int
    term: int
    logical_bytes: int = 0
    plain_bytes: int = 0


class FormerTable(NamedTuple):
    """A table id that is kept as history. See the stub."""

    name: bytes
    table_id: int
    key_count: int
    byte_count: int
    history_bytes: int


def former_table(bytes key not None, bytes record not None):
    """Parse the record of an ended era."""
    cdef EndedEra ended
    memset(&ended, 0, sizeof(ended))
    memcpy(&ended, PyBytes_AS_STRING(record), min(<size_t>len(record), sizeof(ended)))
    return FormerTable(key[2:-8], ended.table.id, ended.table.key_count, ended.table.byte_count,
                       ended.era.byte_count)


def damage_error(directory, fault):
    """Return the error that names a bad page."""
    return StartError(f"{directory}/data.mdb is damaged: page {fault.page} {fault.what}",
                      "restore both directories from the same backup")


@cython.final
cdef class PageCheck:
    """Checks all pages of an environment that no process has open. See the stub."""

    cdef int descriptor
    cdef Meta meta
    cdef bint has_meta          # the caller passed the meta page
    cdef Tree history           # its root is NO_PAGE if there is no such database
    cdef bint with_values
    cdef size_t page_size
    cdef readonly uint64_t page_count
    cdef readonly uint64_t seen_count
    cdef readonly bint is_log
    cdef uint8_t *seen          # one bit per page
    cdef int tree               # the tree being checked
    cdef uint64_t entries       # entries found in that tree
    cdef size_t fault_count
    cdef Buffer value           # holds a large value
    cdef Buffer found_faults, found_records, found_runs, found_history

    def __cinit__(self, directory, bytes meta=None, *, bint with_values=False):
        self.descriptor = -1
        self.with_values = with_values
        if meta is not None:
            if len(meta) != PAGE_HEAD + sizeof(Meta):
                raise ValueError(f"invalid meta page size: {len(meta)} bytes")
            memcpy(&self.meta, PyBytes_AS_STRING(meta) + PAGE_HEAD, sizeof(Meta))
            self.has_meta = True
        path = os.path.join(directory, "data.mdb")
        try:
            self.descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            raise StartError(f"cannot read {path}: {error.strerror}") from None

    def __dealloc__(self):
        free(self.seen)
        buffer_free(&self.value)
        buffer_free(&self.found_faults)
        buffer_free(&self.found_records)
        buffer_free(&self.found_runs)
        buffer_free(&self.found_history)
        if self.descriptor >= 0:
            os.close(self.descriptor)

    def run(self):
        """Check all pages, without the GIL."""
        with nogil:
            self._run()

    @property
    def faults(self):
        """The faults, in the order in which they were found."""
        cdef const FoundFault *found = <const FoundFault *>self.found_faults.data
        return [DamagedPage(found[i].page, found[i].what.decode(), TREES[found[i].tree], found[i].first,
                            found[i].last)
                for i in range(self.found_faults.size // sizeof(FoundFault))]

    @property
    def runs(self):
        """The record ranges in ``data``, in key order."""
        return ranges_in(&self.found_runs)

    @property
    def history_runs(self):
        """The tombstones of each table id, and then the undo records of each."""
        return ranges_in(&self.found_history)

    @property
    def records(self):
        """The records in ``meta``, except outcomes, Kafka positions and the garbage list. Dictionaries are empty."""
        cdef uint32_t[2] sizes
        cdef size_t at = 0
        found = {}
        while at < self.found_records.size:
            memcpy(sizes, self.found_records.data + at, sizeof(sizes))
            at += sizeof(sizes)
            key = PyBytes_FromStringAndSize(<char *>self.found_records.data + at, sizes[0])
            at += sizes[0]
            found[key] = PyBytes_FromStringAndSize(<char *>self.found_records.data + at, sizes[1])
            at += sizes[1]
        return found

    # Tree traversal. Pages below a bad page are skipped.

    cdef void _run(self) noexcept nogil:
        cdef const char *fault
        if not self.has_meta and not self._read_newest_meta():
            return
        fault = meta_fault(&self.meta)
        if fault != NULL:
            self._note(0, fault, 0, LAST)
            return
        self.page_size, self.page_count = self.meta.free.pad, self.meta.last_page + 1
        self.seen = <uint8_t *>calloc(self.page_count // 8 + 1, 1)
        if self.seen == NULL:
            self._note(0, NO_MEMORY, 0, LAST)
            return
        self.history.root = NO_PAGE
        self._walk_tree(&self.meta.main, TREE_MAIN, IN_ROOTS)
        self._walk_tree(&self.meta.free, TREE_FREE, IN_FREE_LIST)
        # Last, so that a page that it shares with another tree counts as a fault of the history.
        self._walk_tree(&self.history, TREE_PAIRS, IN_HISTORY)

    cdef bint _read_newest_meta(self) noexcept nogil:
        cdef Meta meta
        cdef uint64_t number
        cdef size_t page_size = PAGE_SIZE_MIN
        cdef const char *fault
        for number in range(2):
            fault = meta_read(self.descriptor, number, page_size, &meta)
            if fault != NULL:
                self._note(number, fault, 0, LAST)
                return False
            if number == 0:
                page_size = meta.free.pad
            if number == 0 or meta.transaction > self.meta.transaction:
                self.meta = meta
        return True

    cdef void _walk_tree(self, const Tree *tree, TreeKind kind, int number) noexcept nogil:
        cdef Key none
        cdef int tree_outside = self.tree
        cdef uint64_t entries_outside = self.entries
        cdef size_t faults_before = self.fault_count
        none.data, none.size = NULL, 0
        self.tree, self.entries = number, 0
        if tree.root != NO_PAGE:
            if not 1 <= tree.depth <= DEPTH_MAX:
                self._note(tree.root, b"is the root of a tree with an invalid depth", 0, LAST)
            else:
                self._walk_page(tree.root, tree.depth, none, none, kind)
                if self.entries != tree.entries and self.fault_count == faults_before:
                    self._note(tree.root, b"is the root of a tree with a wrong entry count",
                               0, LAST)
        self.tree, self.entries = tree_outside, entries_outside

    cdef void _walk_page(self, uint64_t number, int depth, Key first, Key end,
                         TreeKind kind) noexcept nogil:
        """Check a page and its subtree; its keys must be in [first, end)."""
        cdef uint8_t *page
        cdef const char *fault = self._mark(number, 1)
        if fault != NULL:
            self._note_range(number, fault, &first, &end)
            return
        page = <uint8_t *>malloc(self.page_size)
        if page == NULL:
            self._note_range(number, NO_MEMORY, &first, &end)
            return
        fault = file_read(self.descriptor, number * self.page_size, page, self.page_size)
        if fault == NULL:
            fault = page_fault(page, self.page_size, number, depth, kind, &first, &end)
        if fault != NULL:
            self._note_range(number, fault, &first, &end)
        else:
            self._walk_nodes(page, number, depth, first, end, kind)
        free(page)

    cdef void _walk_nodes(self, const uint8_t *page, uint64_t number, int depth, Key first, Key end,
                          TreeKind kind) noexcept nogil:
        cdef Key key, next_key
        cdef Node node, next_node
        cdef size_t i, requested = 0
        cdef size_t count = page_nodes(page)
        for i in range(count):
            if i == requested and (depth > 1 or self.with_values):
                requested = file_read_ahead(self.descriptor, page, self.page_size, i, READ_AHEAD_BYTES)
            if depth == 1:
                # Check ``meta`` first: it shows whether ``data`` holds user keys or log entries.
                page_node(page, count - 1 - i if kind == TREE_MAIN else i, &node, &key)
                self._check_entry(number, &node, &key, kind)
                continue
            page_node(page, i, &node, &key)
            next_key = end
            if i + 1 < count:
                page_node(page, i + 1, &next_node, &next_key)
            self._walk_page(child_of(&node), depth - 1, key if i else first, next_key, kind)
        if depth == 1:
            self.entries += count

    cdef const char *_mark(self, uint64_t page, uint64_t count) noexcept nogil:
        """Mark pages as used. Returns a fault if they are marked already or don't exist."""
        cdef uint64_t i
        if page < 2 or page >= self.page_count or count > self.page_count - page:
            return b"is referenced but lies outside the file"
        for i in range(page, page + count):
            if self.seen[i >> 3] & (1 << (i & 7)):
                return b"is in use twice"
            self.seen[i >> 3] |= <uint8_t>(1 << (i & 7))
        self.seen_count += count
        return NULL

    # Faults.

    cdef void _note(self, uint64_t page, const char *what, uint64_t first, uint64_t last) noexcept nogil:
        cdef FoundFault fault
        self.fault_count += 1
        if self.fault_count > FAULTS_MAX:
            return
        fault.page, fault.what, fault.tree = page, what, self.tree
        fault.first, fault.last = first, last
        buffer_append(&self.found_faults, &fault, sizeof(fault))

    cdef void _note_range(self, uint64_t page, const char *what, const Key *first, const Key *end) noexcept nogil:
        cdef uint64_t first_id = 0
        cdef uint64_t last_id = LAST
        if self.tree == IN_PAIRS and first.size >= TABLE_ID_SIZE:
            first_id = number_read(first.data)
        if self.tree == IN_PAIRS and end.size >= TABLE_ID_SIZE:
            last_id = number_read(end.data) - (end.size == TABLE_ID_SIZE)   # the end is exclusive
        self._note(page, what, first_id, last_id)

    # Leaves.

    cdef void _check_entry(self, uint64_t page, const Node *node, const Key *key, TreeKind kind) noexcept nogil:
        cdef uint8_t *value = <uint8_t *>key.data + key.size
        cdef size_t size = value_size(node)
        cdef const char *fault = NULL
        cdef uint64_t id = 0
        cdef Tree tree
        cdef int own_tree = self.tree
        if self.tree == IN_PAIRS and key.size >= TABLE_ID_SIZE:
            id = number_read(key.data)
        if kind == TREE_MAIN and is_text(key, b"history"):
            memcpy(&self.history, value, sizeof(Tree))
            return
        if kind == TREE_MAIN:
            memcpy(&tree, value, sizeof(tree))
            self._walk_tree(&tree, TREE_PAIRS, IN_RECORDS if is_text(key, b"meta") else IN_PAIRS)
            return
        if node.flags & NODE_LARGE:
            page = large_page_of(key)
            fault = self._read_large(page, size, kind)
            value = self.value.data + PAGE_HEAD
        if fault == NULL and kind == TREE_FREE:
            self._check_free_list(page, value, size)
        elif fault == NULL and self.with_values:
            fault = self._value_fault(key, value, size)
        if fault != NULL:
            if self.tree == IN_RECORDS and dictionary_owner(key.data, key.size):    # it affects only its table
                self.tree, id = IN_PAIRS, dictionary_owner(key.data, key.size)
            self._note(page, fault, id, id if self.tree == IN_PAIRS else LAST)
            self.tree = own_tree
        buffer_recycle(&self.value)

    cdef const char *_read_large(self, uint64_t number, size_t size, TreeKind kind) noexcept nogil:
        """Check the overflow pages of a large value, and read the value if it must be checked."""
        cdef PageHead head
        cdef const char *fault = self._mark(number, 1)
        if fault == NULL:
            fault = file_read(self.descriptor, number * self.page_size, &head, sizeof(head))
        if fault == NULL:
            fault = large_fault(&head, number, size, self.page_size)
        if fault == NULL and large_page_count(&head) > 1:
            fault = self._mark(number + 1, large_page_count(&head) - 1)
        if fault != NULL or not (self.with_values or kind == TREE_FREE):
            return fault
        if buffer_reserve(&self.value, PAGE_HEAD + size) < 0:
            return NO_MEMORY
        return file_read(self.descriptor, number * self.page_size, self.value.data, PAGE_HEAD + size)

    cdef void _check_free_list(self, uint64_t number, const uint8_t *value, size_t size) noexcept nogil:
        """Check one record of the free list: a count, then that many page numbers."""
        cdef const char *fault
        cdef uint64_t count = 0
        cdef uint64_t page
        cdef size_t i
        if size >= sizeof(count):
            memcpy(&count, value, sizeof(count))
        if size < sizeof(count) or count > size // sizeof(page) - 1:
            self._note(number, b"has a damaged free list", 0, LAST)
            return
        for i in range(1, count + 1):
            memcpy(&page, value + i * sizeof(page), sizeof(page))
            fault = self._mark(page, 1)
            if fault != NULL:
                self._note(page, fault, 0, LAST)

    cdef const char *_value_fault(self, const Key *key, uint8_t *value, size_t size) noexcept nogil:
        cdef MDB_val stored_key, stored
        stored_key.mv_data, stored_key.mv_size = <void *>key.data, key.size
        stored.mv_data, stored.mv_size = value, size
        if self.tree == IN_RECORDS:
            return self._add_record(&stored_key, &stored)
        if self.is_log and (key.size != ENTRY_KEY_SIZE or size < ENTRY_HEAD_SIZE):
            return b"has a malformed log entry"
        if not key_size_is_right(key.data, key.size):
            return b"has a key with an invalid size"
        if not checksum_matches(&stored_key, &stored):
            return b"has a record with a checksum mismatch"
        return self._count(&stored_key, &stored)

    cdef const char *_add_record(self, const MDB_val *key, const MDB_val *value) noexcept nogil:
        cdef uint8_t letter = (<const uint8_t *>key.mv_data)[0] if key.mv_size else 0
        cdef bint is_journal = key.mv_size == 7 and letter == c'j'
        cdef uint32_t[2] sizes
        cdef MDB_val nothing = MDB_val(0, NULL)
        self.is_log = self.is_log or is_journal or (letter == c's' and key.mv_size == 9)
        if dictionary_owner(<const uint8_t *>key.mv_data, key.mv_size):
            if not checksum_matches(key, value):
                return b"has a compression dictionary with a checksum mismatch"
            value = &nothing
        if has_checksum(letter, key.mv_size) and not checksum_matches(key, value):
            return b"has a metadata record with a checksum mismatch"
        if letter in (c'd', c'h', c'o', c'p', c'x') or is_put_note(letter, key.mv_size):
            return NULL
        sizes[0], sizes[1] = <uint32_t>key.mv_size, <uint32_t>value.mv_size
        if (buffer_append(&self.found_records, sizes, sizeof(sizes)) < 0
                or buffer_append(&self.found_records, key.mv_data, key.mv_size) < 0
                or buffer_append(&self.found_records, value.mv_data, value.mv_size) < 0):
            return NO_MEMORY
        return NULL

    cdef const char *_count(self, const MDB_val *key, const MDB_val *value) noexcept nogil:
        """Count a record in the current range: one table, or log entries of one group and term."""
        cdef FoundRun run
        cdef FoundRun *last
        cdef Table one = empty_table(0)
        cdef Buffer *runs = &self.found_runs
        run.id, run.count = number_read(<const uint8_t *>key.mv_data), 1
        run.byte_count = key.mv_size + value.mv_size
        run.first_index = run.term = 0
        if self.tree == IN_HISTORY:
            runs = &self.found_history
            run.id &= ~undo_prefix(0)
            run.byte_count = record_cost(key.mv_size, value.mv_size)
        elif self.is_log:
            run.first_index = number_read(<const uint8_t *>key.mv_data + 8)
            memcpy(&run.term, <const uint8_t *>value.mv_data + 8, sizeof(run.term))
        else:
            count_added(&one, key, value)
        run.logical_bytes, run.plain_bytes = one.logical_bytes, one.byte_count
        if runs.size:
            last = <FoundRun *>(runs.data + runs.size - sizeof(run))
            if (last.id == run.id and last.term == run.term
                    and (not self.is_log or run.first_index == last.first_index + last.count)):
                last.count += 1
                last.byte_count += run.byte_count
                last.logical_bytes += run.logical_bytes
                last.plain_bytes += run.plain_bytes
                return NULL
        return NO_MEMORY if buffer_append(runs, &run, sizeof(run)) < 0 else NULL


cdef list ranges_in(const Buffer *runs):
    cdef const FoundRun *found = <const FoundRun *>runs.data
    return [StoredRange(found[i].id, found[i].count, found[i].byte_count, found[i].first_index,
                        found[i].term, found[i].logical_bytes, found[i].plain_bytes)
            for i in range(runs.size // sizeof(FoundRun))]


cdef inline bint is_text(const Key *key, const char *text) noexcept nogil:
    return key.size == strlen(text) and memcmp(key.data, text, key.size) == 0


cdef inline bint is_put_note(uint8_t letter, size_t key_size) noexcept nogil:
    return letter == c'n' and key_size == OUTCOME_KEY_SIZE


cdef inline bint has_checksum(uint8_t letter, size_t key_size) noexcept nogil:
    """Return whether the records of ``meta`` with such keys begin with a checksum."""
    if letter in (c'd', c'e', c'o', c'p') or is_put_note(letter, key_size):
        return True
    if letter in (c'c', c'g', c'h', c'm', c's', c'y'):
        return key_size == 9
    return (letter == c'i' and key_size == 1) or (letter == c'j' and key_size == 7)
