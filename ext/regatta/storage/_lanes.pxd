"""The queue of a storage thread. Items keep their order within a lane, and lanes take turns.

A lane that was empty is served first, once. After that each lane gets a time slice in turn, and one
that exceeds its slice waits until the others have had as much time.
"""
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer

cdef enum:
    LANE_BUCKETS = 1024         # a power of two; groups have consecutive numbers

cdef struct Chunk:              # items that were taken together; freed as a whole
    Buffer bytes
    size_t left                 # items not released yet

cdef struct Item:               # one unit of work, followed by *size* bytes padded to 8
    uint32_t kind               # defined by the writer
    uint32_t entry_kind
    uint64_t group
    uint64_t index
    uint64_t term
    uint64_t size
    Item *next                  # next in its lane; the lanes set this field and the following ones
    Lane *lane
    Chunk *chunk

cdef struct Lane:
    uint64_t key
    Item *first                 # NULL if it is empty
    Item *last
    int64_t credit_ns           # remainder of its time slice
    size_t prefetched           # its first items, whose pages were requested
    Lane *next_in_list          # the next lane in its list
    Lane *bucket_next

cdef struct LaneList:
    Lane *first
    Lane *last

cdef struct Lanes:              # initialize with zeroes; free with lanes_free
    Lane *buckets[LANE_BUCKETS]
    LaneList fresh              # lanes that were empty and have not had their first turn yet
    LaneList others
    LaneList idle               # found empty since the last lanes_tidy
    size_t count                # items that can be picked
    Buffer spare                # buffer of a finished chunk, to be reused

cdef inline const uint8_t *item_data(const Item *item) noexcept nogil:
    return <const uint8_t *>item + sizeof(Item)

cdef inline size_t item_size(const Item *item) noexcept nogil:
    """Return the size of an item with its data."""
    return sizeof(Item) + ((<size_t>item.size + 7) & ~<size_t>7)

# Add a buffer of items, and take ownership of it. With *in_one* all items share one lane; otherwise
# each group has its own. Blocks while out of memory.
cdef void lanes_add(Lanes *lanes, Buffer taken, bint in_one) noexcept nogil
# Take the next item; NULL if there is none.
cdef Item *lanes_pick(Lanes *lanes) noexcept nogil
# Charge a picked item's lane for the time that the item took.
cdef void lanes_charge(Item *item, int64_t spent_ns) noexcept nogil
# Put a picked item back to the front of its lane. The item picked last must be returned first.
cdef void lanes_return(Lanes *lanes, Item *item) noexcept nogil
# Free a picked item that is done.
cdef void lanes_release(Lanes *lanes, Item *item) noexcept nogil
# Free empty lanes. All picked items must have been returned or released.
cdef void lanes_tidy(Lanes *lanes) noexcept nogil
# Free all items and lanes. All picked items must have been returned or released.
cdef void lanes_free(Lanes *lanes) noexcept nogil
