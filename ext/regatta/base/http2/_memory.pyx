from libc.stddef cimport size_t
from libc.stdint cimport SIZE_MAX
from libc.stdlib cimport free, malloc, realloc
from libc.string cimport memcpy, memset

cdef extern from * nogil:
    """
    #ifdef __SANITIZE_ADDRESS__
    #define POOLS_BLOCKS 0      /* a pooled block hides errors in its use */
    #else
    #define POOLS_BLOCKS 1
    #endif
    """
    enum: POOLS_BLOCKS

cdef enum:
    STEP_BYTES = 32             # between the sizes of pooled blocks
    STEPS = 16                  # blocks above STEPS * STEP_BYTES are not pooled
    POOLED_MAX = 1024           # blocks of each size, about 4 MiB in total
    LARGE = STEPS + 1

cdef struct Block:              # header of the memory for libnghttp2, aligned as by malloc
    size_t steps                # its size, in STEP_BYTES, or LARGE
    Block *after                # next in the free list, while it is pooled

cdef struct FreeList:
    Block *first
    int count

cdef FreeList[STEPS + 1] free_lists  # by size, in steps


cdef void *allocate(size_t size, void *unused) noexcept nogil:
    cdef size_t steps = (size + STEP_BYTES - 1) // STEP_BYTES
    cdef Block *block
    if size > SIZE_MAX - sizeof(Block) - STEP_BYTES:
        return NULL
    if not POOLS_BLOCKS or steps > STEPS:
        block = <Block *>malloc(sizeof(Block) + size)
        steps = LARGE
    elif free_lists[steps].first != NULL:
        block = free_lists[steps].first
        free_lists[steps].first = block.after
        free_lists[steps].count -= 1
    else:
        block = <Block *>malloc(sizeof(Block) + steps * STEP_BYTES)
    if block == NULL:
        return NULL
    block.steps = steps
    return block + 1


cdef void release(void *memory, void *unused) noexcept nogil:
    cdef Block *block
    cdef size_t steps
    if memory == NULL:
        return
    block = <Block *>memory - 1
    steps = block.steps
    if steps == LARGE or free_lists[steps].count >= POOLED_MAX:
        free(block)
        return
    block.after = free_lists[steps].first
    free_lists[steps].first = block
    free_lists[steps].count += 1


cdef void *allocate_zeroed(size_t count, size_t size, void *unused) noexcept nogil:
    cdef void *memory
    if size and count > SIZE_MAX // size:
        return NULL
    memory = allocate(count * size, unused)
    if memory != NULL:
        memset(memory, 0, count * size)
    return memory


cdef void *reallocate(void *memory, size_t size, void *unused) noexcept nogil:
    """Resize a block, and keep its content."""
    cdef Block *block
    cdef void *grown
    if memory == NULL:
        return allocate(size, unused)
    block = <Block *>memory - 1
    if block.steps == LARGE:
        if size > SIZE_MAX - sizeof(Block):
            return NULL
        block = <Block *>realloc(block, sizeof(Block) + size)
        return NULL if block == NULL else block + 1
    if size <= block.steps * STEP_BYTES:
        return memory
    grown = allocate(size, unused)
    if grown != NULL:
        memcpy(grown, memory, block.steps * STEP_BYTES)
        release(memory, unused)
    return grown


cdef nghttp2_mem MEMORY = [NULL, allocate, release, allocate_zeroed, reallocate]


cdef nghttp2_mem *block_memory() noexcept:
    return &MEMORY
