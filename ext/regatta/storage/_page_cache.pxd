"""Asks the kernel which pages of a mapped file are cached, and has it load the others.

Asking takes a system call, which would nearly double the cost of a cached read. So each thread counts
its major page faults now and then, and is **cold** for a while after a fault or a missing page. Only a
cold thread reads ahead, and checks every read.
"""
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint16_t, uint64_t

from regatta.base.clock cimport CLOCK_MONOTONIC_COARSE, system_ns

cdef enum:
    MISSING_MAX = 1024          # extents that one attempt of a read can list
    KNOWN_SLOTS = 4096          # a power of two
    BRANCH_SLOTS = 1 << 16
    CLOCK_EVERY = 4             # reads of a batch

cdef inline uint64_t spread(uint64_t number) noexcept nogil:
    """Return a hash whose high bits depend on all bits of a number."""
    return number * 0x9E3779B97F4A7C15ULL

cdef struct Extent:             # of a map; has the layout of struct iovec
    const uint8_t *start
    size_t size

# Makes the reads of a transaction fail with EAGAIN instead of waiting for the disk. The result of a read
# must be discarded if *missing* is not empty afterwards. Initially zero; for one thread.
cdef struct CacheCheck:
    bint is_active              # the pages of the current read are checked
    bint is_cold                # as of *tick_ns*
    int64_t tick_ns             # the coarse clock at the last update
    int64_t samples_left        # reads and system calls that are allowed unless the thread is cold
    uint64_t epoch              # entries of *known* from other epochs do not match
    uint64_t branch_epoch       # the same for *branches*; it lasts longer
    uint16_t *branches          # BRANCH_SLOTS tags of branch pages that were cached, or NULL
    size_t read_count           # since the last update
    size_t missing_count
    Extent[MISSING_MAX] missing
    uint64_t[KNOWN_SLOTS] known     # tags of extents that were cached a moment ago

cdef bint is_cached(Extent extent) noexcept nogil
# Start loading pages. This may block if the disk's queue is full.
cdef void pages_request(Extent extent) noexcept nogil
# Load and map the pages of all extents at once. If they cannot be read, the next access fails as usual.
cdef void extents_load(const Extent *extents, size_t count) noexcept nogil
# Sort extents, and merge those that overlap or nearly touch. Returns their new count.
cdef size_t extents_merge(Extent *extents, size_t count) noexcept nogil

cdef bint thread_is_cold() noexcept nogil
cpdef uint64_t thread_miss_count() noexcept nogil
cdef void thread_note_miss() noexcept nogil
# Return a number that grows whenever the calling thread reads from a disk.
cdef uint64_t thread_block_count() noexcept nogil

cdef void check_update(CacheCheck *check) noexcept nogil
# Return whether a read may access an extent. If not, list it as missing.
cdef bint check_extent(CacheCheck *check, Extent extent) noexcept nogil
# The same for a page that LMDB is about to open.
cdef bint check_page(CacheCheck *check, Extent page) noexcept nogil
# List an extent that the read will probably need after a missing one.
cdef void check_add(CacheCheck *check, Extent extent) noexcept nogil
# Let reads access an extent for a moment, because it was just loaded.
cdef void check_trust(CacheCheck *check, Extent extent) noexcept nogil


cdef inline bint check_is_active(CacheCheck *check) noexcept nogil:
    """Return whether the rest of the current read is checked."""
    if not check.is_active and system_ns(CLOCK_MONOTONIC_COARSE) != check.tick_ns:
        check_update(check)
        check.is_active = check.is_cold
    return check.is_active


cdef inline bint check_begin(CacheCheck *check, bint continues_batch) noexcept nogil:
    """Begin an attempt of a read. Returns whether it is checked."""
    check.read_count += 1
    if ((not continues_batch or check.read_count % CLOCK_EVERY == 0)
            and system_ns(CLOCK_MONOTONIC_COARSE) != check.tick_ns):
        check_update(check)
    check.missing_count = 0
    check.is_active = check.is_cold or check.samples_left > 0
    check.samples_left -= check.samples_left > 0
    return check.is_active
