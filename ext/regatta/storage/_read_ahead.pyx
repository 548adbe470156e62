from libc.errno cimport EAGAIN
from libc.stdint cimport int64_t, uint8_t, uint16_t, uint32_t
from libc.string cimport memcpy
from posix.stat cimport fstat, struct_stat

from regatta.base.clock cimport CLOCK_MONOTONIC_COARSE, system_ns
from regatta.storage._page cimport (
    DEPTH_MAX, NODE_LARGE, PAGE_BRANCH, PAGE_DIRTY, PAGE_HEAD, PAGE_LEAF, Node, Nodes, child_of, open_node,
    open_nodes, value_size,
)
from regatta.storage._page_cache cimport (
    CacheCheck, Extent, check_add, check_extent, check_is_active, extents_merge, is_cached, pages_request,
    spread, thread_is_cold, thread_note_miss,
)

cdef extern from * nogil:
    """
    static __thread int reads_heads_only;
    """
    bint reads_heads_only

cdef enum:
    WINDOW_PAGES_MIN = 4
    WINDOW_PAGES_MAX = 1024
    LISTED_PAGES_MAX = 128      # for a read on the event loop, which is short
    GROWTH = 3                  # pages to request for each page that the cursor has read
    REFILL_EVERY = 8            # leaves
    LONG_SCAN_PAGES = 64        # such a window also has the next branches
    WAITS_MIN = 6               # of lookups below a page, before all of its children are requested
    WAIT_SLOTS = 1 << 15        # enough for 25 GiB of leaves
    BRANCHES_MAX = 32
    WANTED_MAX = WINDOW_PAGES_MAX + BRANCHES_MAX

cdef struct Progress:           # in the notes of a cursor; since its last search
    uint32_t leaves             # that it has left
    uint32_t leaves_ahead       # that are requested
    uint32_t value_pages        # that it has read
    uint32_t value_pages_ahead  # that are requested
    # Where to look for the next large value to request: the leaf's distance from the cursor, and a node.
    uint32_t value_leaf
    uint32_t value_node
    uint32_t is_backward

cdef struct Walk:               # visits the leaves next to a cursor, without opening them
    const MDB_path *path
    int step                    # 1, or -1 for backwards
    int parent                  # the level of the branches that point to leaves; negative for none
    Nodes[DEPTH_MAX] branches
    Py_ssize_t[DEPTH_MAX] indexes

cdef struct Wanted:
    size_t count
    Extent[WANTED_MAX] extents

cdef int64_t WAITS_PERIOD_NS = 30_000_000_000
cdef uint32_t[WAIT_SLOTS] waits     # a tag and a count for each page; threads may lose each other's updates


cdef int ahead_of_leaf(const MDB_path *path, bint is_forward) noexcept nogil:
    cdef Progress *progress = <Progress *>path.notes
    cdef CacheCheck *check = <CacheCheck *>path.check
    cdef size_t window = window_after(progress.leaves)
    if progress.is_backward == is_forward:
        progress.leaves_ahead, progress.is_backward = 0, not is_forward
    if check != NULL:
        if check_is_active(check) and list_leaves(path, min(window, <size_t>LISTED_PAGES_MAX)):
            return EAGAIN
    elif (progress.leaves_ahead <= window // 2
            and (progress.leaves < REFILL_EVERY or progress.leaves % REFILL_EVERY == 0) and thread_is_cold()):
        progress.leaves_ahead += request_leaves(path, progress.leaves_ahead, window - progress.leaves_ahead)
    progress.leaves += 1
    progress.leaves_ahead -= progress.leaves_ahead > 0
    if progress.value_leaf == 0:
        progress.value_node = progress.value_pages_ahead = 0
    progress.value_leaf -= progress.value_leaf > 0
    return 0


cdef int ahead_of_value(const MDB_path *path, uint64_t page, size_t size) noexcept nogil:
    cdef Progress *progress = <Progress *>path.notes
    cdef CacheCheck *check = <CacheCheck *>path.check
    cdef Extent value = value_extent(path, page, size)
    cdef uint32_t pages = value.size // path.page_size
    cdef bint is_scan = (progress.value_pages or progress.leaves) and not progress.is_backward
    cdef bint is_requested = progress.value_pages_ahead >= pages
    cdef size_t window = window_after(progress.value_pages)
    if value.size == 0:
        return 0                # LMDB reports the damage
    progress.value_pages = min(progress.value_pages + pages, <uint32_t>WINDOW_PAGES_MAX)
    progress.value_pages_ahead -= min(progress.value_pages_ahead, pages)
    if check != NULL:
        if check_extent(check, value):
            return 0
        if is_scan:
            request_values(path, min(window, <size_t>LISTED_PAGES_MAX))
        return EAGAIN
    # A long value would take many faults before the thread notices them.
    if not is_requested and (pages > WINDOW_PAGES_MIN or pages > 1 and thread_is_cold()) and not is_cached(value):
        thread_note_miss()
        pages_request(value)
    if is_scan and progress.value_pages_ahead <= window // 2 and thread_is_cold():
        request_values(path, window)
    return 0


cdef void ahead_of_lookups(const MDB_path *path) noexcept nogil:
    cdef Progress *progress = <Progress *>path.notes
    cdef Wanted wanted
    cdef Nodes nodes
    cdef size_t index
    wanted.count = 0
    if path.depth >= 2 and is_frequent(page_at(path, path.depth - 2)) and open_page(
            &nodes, page_at(path, path.depth - 2), PAGE_BRANCH):
        for index in range(min(<size_t>nodes.count, <size_t>WINDOW_PAGES_MAX)):
            wanted.count += child_at(path, &nodes, index, &wanted.extents[wanted.count])
    elif progress.value_pages and is_frequent(page_at(path, path.depth - 1)) and open_page(
            &nodes, page_at(path, path.depth - 1), PAGE_LEAF):
        progress.value_node = progress.value_pages_ahead = 0
        want_values(path, &nodes, WINDOW_PAGES_MAX, &wanted)
    submit(path, &wanted)


cdef bint is_frequent(Extent page) noexcept nogil:
    """Count a wait below a page, and return whether it has had enough recent ones."""
    cdef uint64_t mixed = spread(<size_t>page.start + system_ns(CLOCK_MONOTONIC_COARSE) // WAITS_PERIOD_NS)
    cdef uint32_t *slot = &waits[mixed >> 32 & (WAIT_SLOTS - 1)]
    cdef uint32_t tag = <uint32_t>(mixed >> 48) << 8
    cdef uint32_t count = (slot[0] & 255) + 1 if slot[0] >> 8 << 8 == tag else 1
    slot[0] = tag | count % WAITS_MIN
    return count == WAITS_MIN


cdef void read_heads_only(bint is_on) noexcept nogil:
    global reads_heads_only
    reads_heads_only = is_on


cdef inline size_t window_after(size_t pages) noexcept nogil:
    return min(WINDOW_PAGES_MIN + GROWTH * pages, <size_t>WINDOW_PAGES_MAX)


cdef inline Extent extent_of(const MDB_path *path, uint64_t page, uint64_t count) noexcept nogil:
    """Return an extent of pages; it is empty unless the transaction has them."""
    if page >= path.page_count or count > path.page_count - page:
        return Extent(NULL, 0)
    return Extent(path.map + page * path.page_size, count * path.page_size)


cdef inline Extent value_extent(const MDB_path *path, uint64_t page, size_t size) noexcept nogil:
    return extent_of(path, page, 1 if reads_heads_only else (PAGE_HEAD + size + path.page_size - 1) // path.page_size)


cdef inline Extent page_at(const MDB_path *path, int level) noexcept nogil:
    return Extent((<const uint8_t **>path.pages)[level], path.page_size)


cdef bint may_open(const MDB_path *path, Extent page) noexcept nogil:
    """Return whether a page can be read from the map at once.

    The new pages of a write transaction may lie beyond the end of the file, where a read raises SIGBUS.
    """
    cdef struct_stat status
    return (is_cached(page) and fstat(path.descriptor, &status) == 0
            and page.start + page.size <= path.map + status.st_size)


cdef inline bint open_page(Nodes *nodes, Extent page, uint16_t kind) noexcept nogil:
    return open_nodes(nodes, page.start, page.size, kind) or open_nodes(nodes, page.start, page.size, kind | PAGE_DIRTY)


# Requests.

cdef bint list_leaves(const MDB_path *path, size_t count) noexcept nogil:
    """If the next leaf is missing, list *count* leaves as missing, and return True."""
    cdef Extent leaf
    cdef Walk walk
    walk_begin(&walk, path, -1 if (<Progress *>path.notes).is_backward else 1)
    if not walk_on(&walk, 1, &leaf) or check_extent(<CacheCheck *>path.check, leaf):
        return False
    request_leaves(path, 1, count - 1)
    return True


cdef size_t request_leaves(const MDB_path *path, size_t skipped, size_t count) noexcept nogil:
    """Request up to *count* leaves after the next *skipped* ones. Returns how many were found."""
    cdef size_t found = 0
    cdef Wanted wanted
    cdef Walk walk
    walk_begin(&walk, path, -1 if (<Progress *>path.notes).is_backward else 1)
    while found < count and walk_on(&walk, 1 if found else skipped + 1, &wanted.extents[found]):
        found += 1
    wanted.count = found
    if count >= LONG_SCAN_PAGES or found < count:
        want_branches(&walk, min(1 + count // BRANCHES_MAX, <size_t>BRANCHES_MAX), &wanted)
    submit(path, &wanted)
    return found


cdef void want_branches(const Walk *walk, size_t count, Wanted *wanted) noexcept nogil:
    """Add the branches that a walk opens next."""
    cdef int level = walk.parent - 1
    cdef Py_ssize_t index
    if level < 0:
        return
    index = walk.indexes[level]
    for _ in range(count):
        index += walk.step
        if not child_at(walk.path, &walk.branches[level], index, &wanted.extents[wanted.count]):
            return
        wanted.count += 1


cdef void request_values(const MDB_path *path, size_t window) noexcept nogil:
    """Request the large values after the cursor, in those leaves that have arrived, up to *window* pages."""
    cdef Progress *progress = <Progress *>path.notes
    cdef Extent leaf = page_at(path, path.depth - 1)
    cdef size_t distance = progress.value_leaf
    cdef Wanted wanted
    cdef Nodes nodes
    cdef Walk walk
    wanted.count = 0
    walk_begin(&walk, path, 1)
    if distance == 0:
        progress.value_node = max(progress.value_node, <uint32_t>path.indexes[path.depth - 1] + 1)
    while ((distance == 0 or progress.value_leaf <= progress.leaves_ahead and walk_on(&walk, distance, &leaf)
            and may_open(path, leaf)) and open_page(&nodes, leaf, PAGE_LEAF)
           and want_values(path, &nodes, window, &wanted)):
        progress.value_leaf, progress.value_node, distance = progress.value_leaf + 1, 0, 1
    submit(path, &wanted)


cdef bint want_values(const MDB_path *path, const Nodes *leaf, size_t window, Wanted *wanted) noexcept nogil:
    """Add the remaining large values of a leaf. Returns False if the window is full before its end."""
    cdef Progress *progress = <Progress *>path.notes
    cdef const uint8_t *key
    cdef Extent value
    cdef uint64_t page
    cdef Node node
    while progress.value_node < leaf.count:
        if progress.value_pages_ahead >= window:
            return False
        key = open_node(leaf, progress.value_node, &node)
        progress.value_node += 1
        if key != NULL and node.flags & NODE_LARGE and key + node.key_size + sizeof(page) <= leaf.page + leaf.page_size:
            memcpy(&page, key + node.key_size, sizeof(page))
            value = value_extent(path, page, min(value_size(&node), WINDOW_PAGES_MAX * path.page_size))
            wanted.extents[wanted.count] = value
            wanted.count += value.size > 0
            progress.value_pages_ahead += value.size // path.page_size
    return True


cdef void submit(const MDB_path *path, Wanted *wanted) noexcept nogil:
    cdef size_t i
    if path.check != NULL:
        for i in range(wanted.count):
            check_add(<CacheCheck *>path.check, wanted.extents[i])
        return
    # A scan that is slower than the disk has no faults, but must stay cold.
    if wanted.count and not is_cached(wanted.extents[wanted.count // 2]):
        thread_note_miss()
    for i in range(extents_merge(wanted.extents, wanted.count)):
        pages_request(wanted.extents[i])


# Walks.

cdef void walk_begin(Walk *walk, const MDB_path *path, int step) noexcept nogil:
    cdef int level
    walk.path, walk.step, walk.parent = path, step, <int>path.depth - 2
    for level in range(<int>path.depth - 1):
        walk.indexes[level] = path.indexes[level]
        if not open_page(&walk.branches[level], page_at(path, level), PAGE_BRANCH):
            walk.parent = -1


cdef bint walk_on(Walk *walk, size_t distance, Extent *leaf) noexcept nogil:
    """Go to the leaf at a distance. Returns False if there is none, or a branch before it is not cached."""
    return walk.parent >= 0 and move(walk, walk.parent, distance) and child_at(
        walk.path, &walk.branches[walk.parent], walk.indexes[walk.parent], leaf)


cdef bint move(Walk *walk, int level, size_t distance) noexcept nogil:
    """Move the index of a level, if necessary into later branches."""
    cdef Py_ssize_t *index = &walk.indexes[level]
    cdef Nodes *branch = &walk.branches[level]
    cdef size_t left
    cdef Extent page
    while True:
        left = index[0] if walk.step < 0 else branch.count - min(<size_t>index[0] + 1, branch.count)
        if distance <= left:
            index[0] += walk.step * <Py_ssize_t>distance
            return True
        distance -= left + 1
        if not (level > 0 and move(walk, level - 1, 1)
                and child_at(walk.path, &walk.branches[level - 1], walk.indexes[level - 1], &page)):
            return False
        if not (may_open(walk.path, page) and open_page(branch, page, PAGE_BRANCH)):
            walk.indexes[level - 1] -= walk.step    # for want_branches
            return False
        index[0] = branch.count - 1 if walk.step < 0 else 0


cdef inline bint child_at(const MDB_path *path, const Nodes *branch, Py_ssize_t index, Extent *child) noexcept nogil:
    cdef Node node
    if not 0 <= index < <Py_ssize_t>branch.count or open_node(branch, index, &node) == NULL:
        return False
    child[0] = extent_of(path, child_of(&node), 1)
    return child.size > 0
