"""The parts of LMDB 0.9's page layout that Regatta reads directly.

Numbers are in native byte order. A page begins with a PageHead and a list of two-byte offsets, one
for each node, in key order. The nodes fill the page from its end.
"""
from libc.stdint cimport uint8_t, uint16_t, uint32_t, uint64_t
from libc.string cimport memcpy

cdef extern from *:
    """
    /* GCC removes calls of functions that do nothing but prefetch. The empty statement counts as an
       effect, and prevents that. */
    #define prefetch(address) do { __builtin_prefetch(address); __asm__ volatile(""); } while (0)
    """
    # Load a cache line ahead of its use. Any address is allowed: unmapped memory is ignored.
    void prefetch(const void *address) nogil

cdef enum:
    PAGE_BRANCH = 0x01
    PAGE_LEAF = 0x02
    PAGE_OVERFLOW = 0x04
    PAGE_META = 0x08
    PAGE_DIRTY = 0x10           # only in the memory of a write transaction
    NODE_LARGE = 0x01           # the value is on overflow pages
    NODE_TREE = 0x02            # the value is the root of a named database
    PAGE_HEAD = 16
    NODE_HEAD = 8
    NODE_OFFSET = 2             # size of one entry in the offset list
    DEPTH_MAX = 32
    PAGE_SIZE_MIN = 4096
    PAGE_SIZE_MAX = 65536
    CACHE_LINE_BYTES = 64

cdef struct PageHead:
    uint64_t number
    uint16_t pad
    uint16_t flags
    uint16_t lower              # end of the offset list; with upper, a large value's page count
    uint16_t upper              # start of the nodes

cdef struct Node:               # the key follows, and in a leaf the value
    uint16_t low                # size of the value, or the child's page number with flags on top
    uint16_t high
    uint16_t flags
    uint16_t key_size

cdef struct Tree:
    uint32_t pad                # in the free list's tree: the page size
    uint16_t flags
    uint16_t depth
    uint64_t branch_pages
    uint64_t leaf_pages
    uint64_t overflow_pages
    uint64_t entries
    uint64_t root

cdef struct Nodes:              # the nodes of a page whose header was validated
    const uint8_t *page
    size_t page_size
    size_t count


cdef inline uint64_t child_of(const Node *node) noexcept nogil:
    return (<uint64_t>node.flags << 32) | (<uint64_t>node.high << 16) | node.low


cdef inline size_t value_size(const Node *node) noexcept nogil:
    return <size_t>node.high << 16 | node.low


cdef inline bint open_nodes(Nodes *nodes, const uint8_t *page, size_t page_size, uint16_t kind) noexcept nogil:
    """Check the header of a page. Returns False if it is invalid."""
    cdef PageHead head
    memcpy(&head, page, sizeof(head))
    nodes.page, nodes.page_size = page, page_size
    nodes.count = <size_t>(head.lower - PAGE_HEAD) // NODE_OFFSET
    return head.flags == kind and PAGE_HEAD + NODE_OFFSET <= head.lower <= page_size


cdef inline const uint8_t *open_node(const Nodes *nodes, size_t i, Node *node) noexcept nogil:
    """Return the address of a node's key, NULL if it is not within the page."""
    cdef uint16_t offset
    memcpy(&offset, nodes.page + PAGE_HEAD + NODE_OFFSET * i, sizeof(offset))
    if offset + <size_t>NODE_HEAD > nodes.page_size:
        return NULL
    memcpy(node, nodes.page + offset, sizeof(Node))
    if offset + <size_t>NODE_HEAD + node.key_size > nodes.page_size:
        return NULL
    return nodes.page + offset + NODE_HEAD
