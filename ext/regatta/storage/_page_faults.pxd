"""Validates single pages of an LMDB file, whose content may be arbitrary."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.storage._page cimport Node, PageHead, Tree

cdef enum TreeKind:
    TREE_PAIRS                  # keys and values are bytes
    TREE_MAIN                   # maps database names to their roots
    TREE_FREE                   # maps transaction ids to page numbers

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

# The check functions return NULL, or a description of the fault that completes "page 17 ...".

# Read from a file; a failed read is reported as a fault.
cdef const char *file_read(int descriptor, uint64_t offset, void *scratch,
                           size_t size) noexcept nogil
# Have the kernel read the pages that the nodes of a valid page point to: children, or large values. It begins at
# the node *first*, and ends after about *bytes_max*. Returns the first node that is left.
cdef size_t file_read_ahead(int descriptor, const uint8_t *page, size_t page_size, size_t first,
                            size_t bytes_max) noexcept nogil
# Read the meta page *number*, 0 or 1, of a file whose pages have that size.
cdef const char *meta_read(int descriptor, uint64_t number, size_t page_size, Meta *meta) noexcept nogil
# Check the sizes and counts in a meta page.
cdef const char *meta_fault(const Meta *meta) noexcept nogil
# Check a page of a tree. *depth* is the number of levels from it down: 1 for a leaf. Its keys must
# be in [first, end).
cdef const char *page_fault(const uint8_t *page, size_t page_size, uint64_t number, int depth,
                            TreeKind kind, const Key *first, const Key *end) noexcept nogil
# Return the node count, or one node, of a valid page.
cdef size_t page_nodes(const uint8_t *page) noexcept nogil
cdef void page_node(const uint8_t *page, size_t i, Node *node, Key *key) noexcept nogil
# Return the first page of a large value. *key* is the key of its node, on a valid page.
cdef uint64_t large_page_of(const Key *key) noexcept nogil
# Check the overflow page header of a large value of *size* bytes.
cdef const char *large_fault(const PageHead *head, uint64_t number, size_t size, size_t page_size) noexcept nogil
cdef uint64_t large_page_count(const PageHead *head) noexcept nogil
# Return a negative number, 0 or a positive number, like memcmp.
cdef int key_compare(const Key *left, const Key *right, TreeKind kind) noexcept nogil
# Check a record of the free list: a count, then numbers of pages up to *last_page*.
cdef const char *free_list_fault(const uint8_t *record, size_t size, uint64_t last_page) noexcept nogil
