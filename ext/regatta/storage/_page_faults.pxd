"""Checks single pages of an LMDB file, which may have any content."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.storage._page cimport Node, PageHead, Tree

cdef enum TreeKind:
    TREE_PAIRS                  # of bytes
    TREE_MAIN                   # of names and roots
    TREE_FREE                   # of transaction ids and page numbers

cdef struct Key:
    const uint8_t *data         # NULL for none
    size_t size

cdef struct Meta:
    uint32_t magic
    uint32_t version
    uint64_t address
    uint64_t map_size
    Tree free
    Tree main
    uint64_t last_page
    uint64_t transaction

cdef uint64_t NO_PAGE

# Functions that check return NULL, or a fault in words that follow on "page 17 ".

# Read from a file; a failure is a fault as well.
cdef const char *file_read(int descriptor, uint64_t offset, void *room, size_t size) noexcept nogil
# Read the meta page *number*, 0 or 1, of a file whose pages have that size.
cdef const char *meta_read(int descriptor, uint64_t number, size_t page_size, Meta *meta) noexcept nogil
# Check the sizes and counts in a meta page.
cdef const char *meta_fault(const Meta *meta) noexcept nogil
# Check a page of a tree. *depth* is the number of levels from it down: 1 for a leaf. Its keys must
# be in [first, end).
cdef const char *page_fault(const uint8_t *page, size_t page_size, uint64_t number, int depth,
                            TreeKind kind, const Key *first, const Key *end) noexcept nogil
# The number of nodes, and one node, of a page without a fault.
cdef size_t page_nodes(const uint8_t *page) noexcept nogil
cdef void page_node(const uint8_t *page, size_t i, Node *node, Key *key) noexcept nogil
# Return the first page of a large value. *key* is that of its node, on a page without a fault.
cdef uint64_t large_page_of(const Key *key) noexcept nogil
# Check the head of the pages of a large value of *size* bytes.
cdef const char *large_fault(const PageHead *head, uint64_t number, size_t size, size_t page_size) noexcept nogil
cdef uint64_t large_page_count(const PageHead *head) noexcept nogil
# Less than, equal to or more than 0.
cdef int key_compare(const Key *left, const Key *right, TreeKind kind) noexcept nogil
# Check a record of the free list: a count, then numbers of pages up to *last_page*.
cdef const char *free_list_fault(const uint8_t *record, size_t size, uint64_t last_page) noexcept nogil
