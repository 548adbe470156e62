from libc.stdlib cimport calloc, free
from posix.unistd cimport usleep

from regatta.base.wire._buffer cimport buffer_free

cdef enum:
    QUANTUM_NS = 1_000_000      # the time slice of a lane
    MEMORY_WAIT_US = 10_000
    SPARE_CAPACITY_MAX = 8 << 20    # larger buffers are freed


cdef void lanes_add(Lanes *lanes, Buffer taken, bint in_one) noexcept nogil:
    cdef Chunk *chunk
    cdef Item *item
    cdef size_t offset = 0
    if taken.size == 0:
        buffer_free(&taken)
        return
    chunk = <Chunk *>allocate(sizeof(Chunk))
    chunk.bytes = taken
    while offset < taken.size:
        item = <Item *>(taken.data + offset)
        item.chunk, item.next = chunk, NULL
        chunk.left += 1
        lanes.count += 1
        append_item(lanes, lane_of(lanes, 0 if in_one else item.group), item)
        offset += item_size(item)


cdef void *allocate(size_t size) noexcept nogil:
    """Allocate zeroed memory, waiting if necessary: it is too late to reject the items."""
    cdef void *made = calloc(1, size)
    while made == NULL:
        usleep(MEMORY_WAIT_US)
        made = calloc(1, size)
    return made


cdef Lane *lane_of(Lanes *lanes, uint64_t key) noexcept nogil:
    cdef Lane **bucket = &lanes.buckets[key & (LANE_BUCKETS - 1)]
    cdef Lane *lane = bucket[0]
    while lane != NULL and lane.key != key:
        lane = lane.bucket_next
    if lane == NULL:
        lane = <Lane *>allocate(sizeof(Lane))
        lane.key, lane.credit_ns, lane.bucket_next = key, QUANTUM_NS, bucket[0]
        bucket[0] = lane
        list_append(&lanes.fresh, lane)
    return lane


cdef void append_item(Lanes *lanes, Lane *lane, Item *item) noexcept nogil:
    item.lane = lane
    if lane.first == NULL:
        lane.first = item
    else:
        lane.last.next = item
    lane.last = item


cdef Item *lanes_pick(Lanes *lanes) noexcept nogil:
    cdef LaneList *from_list
    cdef Lane *lane
    cdef Item *item
    while True:
        from_list = &lanes.fresh if lanes.fresh.first != NULL else &lanes.others
        lane = from_list.first
        if lane == NULL:
            return NULL
        if lane.first != NULL and lane.credit_ns > 0:
            break
        list_take_first(from_list)
        # An empty lane is kept until its last item is paid for and the others have had a turn.
        # Otherwise a lane that gets one item at a time would always be served first.
        if lane.credit_ns <= 0:
            lane.credit_ns += QUANTUM_NS
            list_append(&lanes.others, lane)
        elif from_list == &lanes.fresh and lanes.others.first != NULL:
            list_append(&lanes.others, lane)
        else:
            list_append(&lanes.idle, lane)
    item = lane.first
    lane.first = item.next
    item.next = NULL
    lanes.count -= 1
    return item


cdef void lanes_charge(Item *item, int64_t spent_ns) noexcept nogil:
    item.lane.credit_ns -= spent_ns


cdef void lanes_return(Lanes *lanes, Item *item) noexcept nogil:
    cdef Lane *lane = item.lane
    item.next = lane.first
    if lane.first == NULL:
        lane.last = item
    lane.first = item
    lanes.count += 1


cdef void lanes_release(Lanes *lanes, Item *item) noexcept nogil:
    cdef Chunk *chunk = item.chunk
    chunk.left -= 1
    if chunk.left > 0:
        return
    if lanes.spare.capacity < chunk.bytes.capacity <= SPARE_CAPACITY_MAX:
        buffer_free(&lanes.spare)
        lanes.spare = chunk.bytes
        lanes.spare.size = 0
    else:
        buffer_free(&chunk.bytes)
    free(chunk)


cdef void lanes_tidy(Lanes *lanes) noexcept nogil:
    cdef Lane *lane
    while lanes.idle.first != NULL:
        lane = list_take_first(&lanes.idle)
        if lane.first != NULL:
            list_append(&lanes.others, lane)    # items were returned to it
        else:
            lane_free(lanes, lane)


cdef void lane_free(Lanes *lanes, Lane *lane) noexcept nogil:
    cdef Lane **at = &lanes.buckets[lane.key & (LANE_BUCKETS - 1)]
    while at[0] != lane:
        at = &at[0].bucket_next
    at[0] = lane.bucket_next
    free(lane)


cdef void lanes_free(Lanes *lanes) noexcept nogil:
    cdef Item *item = lanes_pick(lanes)
    while item != NULL:
        lanes_release(lanes, item)
        item = lanes_pick(lanes)
    lanes_tidy(lanes)
    buffer_free(&lanes.spare)


cdef void list_append(LaneList *list, Lane *lane) noexcept nogil:
    lane.next_in_list = NULL
    if list.first == NULL:
        list.first = lane
    else:
        list.last.next_in_list = lane
    list.last = lane


cdef Lane *list_take_first(LaneList *list) noexcept nogil:
    cdef Lane *lane = list.first
    list.first = lane.next_in_list
    return lane
