from libc.errno cimport errno
from libc.stdint cimport uint16_t
from libc.string cimport memcmp, memcpy, strerror

from regatta.storage._page cimport (
    NODE_HEAD, NODE_LARGE, NODE_OFFSET, NODE_TREE, PAGE_BRANCH, PAGE_HEAD, PAGE_LEAF, PAGE_META,
    PAGE_OVERFLOW, PAGE_SIZE_MAX, PAGE_SIZE_MIN, child_of, value_size,
)
from regatta.storage._seal cimport NO_SEAL, page_seal

cdef extern from "<unistd.h>" nogil:
    ssize_t pread(int descriptor, void *scratch, size_t size, long long offset)

cdef extern from "<fcntl.h>" nogil:
    enum: POSIX_FADV_WILLNEED
    int posix_fadvise(int descriptor, long long offset, long long size, int advice)

cdef enum:
    KEY_MAX = 2048

cdef uint32_t MAGIC = 0xBEEFC0DE
cdef uint64_t NO_PAGE = <uint64_t>-1
cdef uint64_t PAGES_MAX = 1 << 28   # 1 TiB of the smallest pages
cdef const char *OTHER_SEAL = "has a checksum mismatch"

cdef struct MetaPage:           # the start of pages 0 and 1
    PageHead head
    Meta meta


cdef const char *file_read(int descriptor, uint64_t offset, void *scratch,
                           size_t size) noexcept nogil:
    cdef ssize_t count = pread(descriptor, scratch, size, <long long>offset)
    if count < 0:
        return strerror(errno)
    if count < <ssize_t>size:
        return b"is missing"
    return NULL


cdef size_t file_read_ahead(int descriptor, const uint8_t *page, size_t page_size, size_t first,
                            size_t bytes_max) noexcept nogil:
    cdef bint is_branch = (<const PageHead *>page).flags == PAGE_BRANCH
    cdef uint64_t start = 0, size = 0, total = 0, offset
    cdef Node node
    cdef Key key
    while first < page_nodes(page) and total + size < bytes_max:
        page_node(page, first, &node, &key)
        first += 1
        if not (is_branch or node.flags & NODE_LARGE):
            continue
        offset = (child_of(&node) if is_branch else large_page_of(&key)) % PAGES_MAX * page_size
        if offset != start + size:
            if size:
                posix_fadvise(descriptor, start, size, POSIX_FADV_WILLNEED)
            start, size, total = offset, 0, total + size
        size += page_size if is_branch else (PAGE_HEAD + value_size(&node) + page_size - 1) // page_size * page_size
    if size:
        posix_fadvise(descriptor, start, min(size, <uint64_t>bytes_max), POSIX_FADV_WILLNEED)
    return first


cdef const char *meta_read(int descriptor, uint64_t number, size_t page_size, Meta *meta) noexcept nogil:
    cdef MetaPage page
    cdef const char *fault = file_read(descriptor, number * page_size, &page, sizeof(page))
    if fault != NULL:
        return fault
    if (page.head.number != number or not page.head.flags & PAGE_META
            or page.meta.magic != MAGIC):
        return b"is not a valid meta page"
    meta[0] = page.meta
    return NULL


cdef const char *meta_fault(const Meta *meta) noexcept nogil:
    cdef size_t page_size = meta.free.pad
    if not PAGE_SIZE_MIN <= page_size <= PAGE_SIZE_MAX or page_size & (page_size - 1):
        return b"has an invalid page size"
    if not 1 <= meta.last_page < PAGES_MAX:
        return b"has an invalid page count"
    return NULL


cdef const char *page_fault(const uint8_t *page, size_t page_size, uint64_t number, int depth,
                            TreeKind kind, const Key *first, const Key *end) noexcept nogil:
    cdef PageHead head
    cdef Key least = first[0]
    cdef Key key
    cdef Node node
    cdef size_t i
    cdef const char *fault
    cdef bint is_branch = depth > 1
    memcpy(&head, page, sizeof(head))
    if head.number != number:
        return b"has a wrong page number"
    if head.flags != (PAGE_BRANCH if is_branch else PAGE_LEAF):
        return b"has a wrong page type"
    if head.pad != NO_SEAL and head.pad != page_seal(page, page_size):
        return OTHER_SEAL
    if not PAGE_HEAD < head.lower <= head.upper <= page_size or head.lower & 1:
        return b"has invalid bounds"
    for i in range(page_nodes(page)):
        if not is_within(page, page_size, head.upper, i):
            return b"has a node or key out of bounds"
        page_node(page, i, &node, &key)
        # The first key of a branch is not used: its child has all keys before the second one.
        if is_branch and i == 0:
            continue
        if kind == TREE_FREE and key.size != sizeof(uint64_t):
            return b"has a damaged free list"
        if (least.data != NULL
                and key_compare(&key, &least, kind) < (1 if i and not is_branch else 0)):
            return b"has keys out of order"
        if end.data != NULL and key_compare(&key, end, kind) >= 0:
            return b"has keys out of order"
        if not is_branch:
            fault = value_fault(&node, &key, <size_t>(page + page_size - key.data), kind)
            if fault != NULL:
                return fault
        least = key
    return NULL


cdef bint is_within(const uint8_t *page, size_t page_size, size_t upper, size_t i) noexcept nogil:
    """Return whether a node's header and its key are within the page."""
    cdef uint16_t offset
    cdef Node node
    memcpy(&offset, page + PAGE_HEAD + NODE_OFFSET * i, sizeof(offset))
    if offset < upper or offset & 1 or offset + <size_t>NODE_HEAD > page_size:
        return False
    memcpy(&node, page + offset, sizeof(node))
    return node.key_size <= KEY_MAX and offset + <size_t>NODE_HEAD + node.key_size <= page_size


cdef const char *value_fault(const Node *node, const Key *key, size_t left_bytes,
                             TreeKind kind) noexcept nogil:
    """Check the value of a leaf's node; the page has *left_bytes* bytes from the key on."""
    cdef bint is_large = node.flags & NODE_LARGE
    left_bytes -= key.size
    if node.flags & ~NODE_LARGE != (NODE_TREE if kind == TREE_MAIN else 0):
        return b"has a node with a wrong type"
    if kind == TREE_MAIN and (is_large or value_size(node) != sizeof(Tree)):
        return b"has a node with a wrong type"
    if left_bytes < (sizeof(uint64_t) if is_large else value_size(node)):
        return b"has a value out of bounds"
    return NULL


cdef size_t page_nodes(const uint8_t *page) noexcept nogil:
    cdef PageHead head
    memcpy(&head, page, sizeof(head))
    return (head.lower - PAGE_HEAD) // NODE_OFFSET


cdef void page_node(const uint8_t *page, size_t i, Node *node, Key *key) noexcept nogil:
    cdef uint16_t offset
    memcpy(&offset, page + PAGE_HEAD + NODE_OFFSET * i, sizeof(offset))
    memcpy(node, page + offset, sizeof(Node))
    key.data, key.size = page + offset + NODE_HEAD, node.key_size


cdef uint64_t large_page_of(const Key *key) noexcept nogil:
    cdef uint64_t number
    memcpy(&number, key.data + key.size, sizeof(number))
    return number


cdef uint64_t large_page_count(const PageHead *head) noexcept nogil:
    return <uint32_t>head.upper << 16 | head.lower


cdef const char *large_fault(const PageHead *head, uint64_t number, size_t size, size_t page_size) noexcept nogil:
    # Only the first of its pages has a head. A shorter value may have replaced a longer one.
    if (head.number != number or head.flags != PAGE_OVERFLOW
            or large_page_count(head) * page_size < PAGE_HEAD + size):
        return b"is not the expected overflow page"
    if head.pad != NO_SEAL and head.pad != page_seal(<const uint8_t *>head, sizeof(PageHead)):
        return OTHER_SEAL
    return NULL


cdef const char *free_list_fault(const uint8_t *record, size_t size, uint64_t last_page) noexcept nogil:
    cdef uint64_t count, page
    cdef uint64_t before = last_page + 1
    cdef size_t i
    if size < sizeof(count):
        return b"has a damaged free list"
    memcpy(&count, record, sizeof(count))
    if count > size // sizeof(page) - 1:
        return b"has a damaged free list"
    for i in range(1, count + 1):
        memcpy(&page, record + i * sizeof(page), sizeof(page))
        if not 2 <= page < before:
            return b"has a damaged free list"
        before = page           # page numbers are in descending order
    return NULL


cdef int key_compare(const Key *left, const Key *right, TreeKind kind) noexcept nogil:
    # Keys of the free list are eight bytes in native order.
    cdef uint64_t left_number, right_number
    cdef int order
    if kind == TREE_FREE:
        memcpy(&left_number, left.data, sizeof(left_number))
        memcpy(&right_number, right.data, sizeof(right_number))
        return (left_number > right_number) - (left_number < right_number)
    order = memcmp(left.data, right.data, min(left.size, right.size))
    if order != 0:
        return order
    return (left.size > right.size) - (left.size < right.size)
