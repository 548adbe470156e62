from libc.errno cimport EINVAL, errno
from libc.stdlib cimport qsort
from posix.mman cimport MADV_WILLNEED, madvise, mincore
from posix.resource cimport getrusage, rusage

from regatta.storage._page cimport PAGE_BRANCH, PageHead

import mmap

from regatta.base import limits

cdef extern from * nogil:
    """
    #include <sys/mman.h>
    #include <sys/resource.h>
    #include <sys/syscall.h>
    #include <unistd.h>
    #ifndef MADV_POPULATE_READ
    #define MADV_POPULATE_READ 22
    #endif
    #ifndef SYS_process_madvise
    #define SYS_process_madvise 440
    #endif
    /* -10000 is PIDFD_SELF, since Linux 6.15. */
    #define advise_all(extents, count, advice) syscall(SYS_process_madvise, -10000, extents, count, advice, 0)
    typedef struct { int64_t tick_ns, cold_until_ns; uint64_t fault_count, miss_count; } ThreadFaults;
    static __thread ThreadFaults thread_faults;
    #define touch(address) ((void)*(const volatile uint8_t *)(address))
    """
    enum:
        MADV_POPULATE_READ
        RUSAGE_THREAD
    ctypedef struct ThreadFaults:
        int64_t tick_ns, cold_until_ns
        uint64_t fault_count, miss_count
    ThreadFaults thread_faults
    void touch(const uint8_t *address)
    Py_ssize_t advise_all(const void *extents, size_t count, int advice)

cdef enum:
    REQUEST_BYTES_MAX = 128 << 10   # the kernel ignores what exceeds the read-ahead size of the disk
    GAP_BYTES_MAX = 16 << 10        # reading this much more is cheaper than a second request
    ASKED_PAGES_MAX = 1024          # in one system call
    LONG_BYTES = 32 << 10           # longer extents are always checked: they would take many faults
    EPOCH_NS = 50_000_000
    BRANCH_EPOCH_NS = 2_000_000_000     # lookups keep branches in use, so the kernel evicts them last
    SAMPLES_MAX = 32                # saved up by an idle thread
    BUSY_READ_NS = 200_000          # with reads at shorter intervals, a sample would hardly prevent a fault
    REPEATED_MAX = 8                # the last missing extents, which are not listed again

cdef size_t kernel_page_size = mmap.PAGESIZE
cdef int64_t cold_ns = int(limits.cold_s * 1e9)
cdef int64_t sample_ns = 1_000_000_000 // limits.cache_samples_per_s
cdef uint64_t simulated_share = 0   # of 2**32
cdef uint64_t simulated_state = 0


def simulate_misses(double share, uint64_t seed=0):
    global simulated_share, simulated_state
    simulated_share, simulated_state = <uint64_t>(share * 2**32), seed


cpdef uint64_t thread_miss_count() noexcept nogil:
    count_faults(&thread_faults)
    return thread_faults.miss_count


cdef inline bint is_simulated_miss() noexcept nogil:
    global simulated_state
    simulated_state = simulated_state * <uint64_t>6364136223846793005 + 1
    return simulated_state >> 32 < simulated_share


# System calls.

def can_check_pages():
    cdef unsigned char state
    return mincore(<void *>aligned(Extent(&state, 1)).start, 1, &state) == 0


cdef inline Extent aligned(Extent extent) noexcept nogil:
    """Return an extent from the start of its first page; the file may be from another kernel."""
    cdef size_t offset = <size_t>extent.start & (kernel_page_size - 1)
    return Extent(extent.start - offset, extent.size + offset)


cdef bint is_cached(Extent extent) noexcept nogil:
    cdef unsigned char[ASKED_PAGES_MAX] states
    cdef size_t size, i, offset = 0
    if simulated_share and is_simulated_miss():
        return False
    extent = aligned(extent)
    while offset < extent.size:
        size = min(extent.size - offset, ASKED_PAGES_MAX * kernel_page_size)
        if mincore(<void *>(extent.start + offset), size, states) != 0:
            return True         # unknown
        for i in range((size + kernel_page_size - 1) // kernel_page_size):
            if not states[i] & 1:
                return False
        offset += size
    return True


cdef void pages_request(Extent extent) noexcept nogil:
    cdef size_t offset = 0
    extent = aligned(extent)
    while offset < extent.size:
        madvise(<void *>(extent.start + offset), min(extent.size - offset, <size_t>REQUEST_BYTES_MAX), MADV_WILLNEED)
        offset += REQUEST_BYTES_MAX


cdef void pages_await(Extent extent) noexcept nogil:
    cdef size_t offset = 0
    extent = aligned(extent)
    if madvise(<void *>extent.start, extent.size, MADV_POPULATE_READ) == 0 or errno != EINVAL:
        return
    while offset < extent.size:     # before Linux 5.14
        touch(extent.start + offset)
        offset += kernel_page_size


cdef void extents_load(const Extent *extents, size_t count) noexcept nogil:
    cdef Py_ssize_t size = 0
    cdef bint are_short = True
    cdef size_t i
    for i in range(count):
        size += extents[i].size
        are_short &= extents[i].size <= REQUEST_BYTES_MAX
    if not are_short or advise_all(extents, count, MADV_WILLNEED) != size:
        for i in range(count):
            pages_request(extents[i])
    if advise_all(extents, count, MADV_POPULATE_READ) != size:
        for i in range(count):
            pages_await(extents[i])


cdef int by_start(const void *left, const void *right) noexcept nogil:
    cdef const uint8_t *one = (<const Extent *>left).start
    cdef const uint8_t *other = (<const Extent *>right).start
    return (one > other) - (one < other)


cdef size_t extents_merge(Extent *extents, size_t count) noexcept nogil:
    cdef Extent *last = extents
    cdef size_t i
    if count < 2:
        return count
    qsort(extents, count, sizeof(Extent), by_start)
    for i in range(1, count):
        if extents[i].start <= last.start + last.size + GAP_BYTES_MAX:
            last.size = max(last.size, <size_t>(extents[i].start - last.start) + extents[i].size)
        else:
            last += 1
            last[0] = extents[i]
    return last - extents + 1


# Cold threads.

cdef void count_faults(ThreadFaults *faults) noexcept nogil:
    cdef rusage usage
    faults.tick_ns = system_ns(CLOCK_MONOTONIC_COARSE)
    if getrusage(RUSAGE_THREAD, &usage) == 0 and <uint64_t>usage.ru_majflt != faults.fault_count:
        faults.fault_count = usage.ru_majflt
        thread_note_miss()


cdef bint thread_is_cold() noexcept nogil:
    cdef ThreadFaults *faults = &thread_faults
    if system_ns(CLOCK_MONOTONIC_COARSE) != faults.tick_ns:
        count_faults(faults)
    return faults.tick_ns < faults.cold_until_ns or simulated_share != 0


cdef void thread_note_miss() noexcept nogil:
    thread_faults.cold_until_ns = system_ns(CLOCK_MONOTONIC_COARSE) + cold_ns
    thread_faults.miss_count += 1


cdef uint64_t thread_block_count() noexcept nogil:
    cdef rusage usage
    return usage.ru_inblock if getrusage(RUSAGE_THREAD, &usage) == 0 else 0


# Checks.

cdef void check_update(CacheCheck *check) noexcept nogil:
    cdef int64_t before_ns = check.tick_ns
    check.is_cold = thread_is_cold()
    check.tick_ns = thread_faults.tick_ns
    cdef int64_t passed_ns = check.tick_ns - before_ns
    if <int64_t>check.read_count * BUSY_READ_NS <= passed_ns:
        check.samples_left = min(check.samples_left + passed_ns // sample_ns, <int64_t>SAMPLES_MAX)
    check.read_count = 0
    # A fault shows that even pages in use may have been evicted.
    check.epoch = spread(<uint64_t>(check.tick_ns // EPOCH_NS) + thread_faults.fault_count)
    check.branch_epoch = spread(<uint64_t>(check.tick_ns // BRANCH_EPOCH_NS) + thread_faults.fault_count)


cdef inline uint64_t *slot_of(CacheCheck *check, Extent extent) noexcept nogil:
    return &check.known[(spread(<size_t>extent.start) >> 40) & (KNOWN_SLOTS - 1)]


cdef inline uint64_t tag_of(const CacheCheck *check, Extent extent) noexcept nogil:
    return check.epoch + <size_t>extent.start + (<uint64_t>extent.size << 36)


cdef bint check_extent(CacheCheck *check, Extent extent) noexcept nogil:
    cdef size_t i
    if not (check_is_active(check) or extent.size >= LONG_BYTES):
        return True
    if slot_of(check, extent)[0] == tag_of(check, extent) and not simulated_share:
        return True
    for i in range(check.missing_count - min(check.missing_count, <size_t>REPEATED_MAX), check.missing_count):
        if check.missing[i].start == extent.start:
            return False
    if is_cached(extent):
        check_trust(check, extent)
        check.samples_left -= check.samples_left > 0
        check.is_active = check.is_cold or check.samples_left > 0
        return True
    thread_note_miss()
    check.is_active = check.is_cold = True
    check_add(check, extent)
    return False


cdef bint check_page(CacheCheck *check, Extent page) noexcept nogil:
    if not check_is_active(check):
        return True
    if check.branches == NULL or simulated_share:
        return check_extent(check, page)
    cdef uint64_t hashed = spread(<size_t>page.start)
    cdef uint16_t *slot = &check.branches[hashed >> 48]
    cdef uint16_t tag = (hashed >> 32) + (check.branch_epoch >> 48)
    if slot[0] == tag:
        return True
    if not check_extent(check, page):
        return False
    if (<const PageHead *>page.start).flags == PAGE_BRANCH:
        slot[0] = tag
    return True


cdef void check_add(CacheCheck *check, Extent extent) noexcept nogil:
    if check.missing_count < MISSING_MAX:
        check.missing[check.missing_count] = extent
        check.missing_count += 1


cdef void check_trust(CacheCheck *check, Extent extent) noexcept nogil:
    slot_of(check, extent)[0] = tag_of(check, extent)
