"""Orders the records of a topic's partitions by their timestamps. The stub describes the API."""
cimport cython
from libc.stdint cimport int32_t
from libc.stdint cimport int64_t

from collections import deque
from heapq import heappop
from heapq import heappush
from heapq import heapreplace

from confluent_kafka import Message

from regatta import limits
from regatta.kafka._batch import time_of

cdef enum:
    MESSAGE_BYTES = 250         # memory for a queued record, without its key and value
    KEY_BYTES = 130             # memory for a remembered key, without the key itself
    FIRST = -1                  # sorts before every timestamp

cdef Py_ssize_t key_bytes_max = limits.key_bytes_max
cdef Py_ssize_t value_bytes_max = limits.value_bytes_max

cdef object error_of = Message.error
cdef object partition_of = Message.partition
cdef object offset_of = Message.offset
cdef object key_of = Message.key
cdef object value_of = Message.value


@cython.final
cdef class Queued:
    """A record that waits for its turn."""

    cdef object message
    cdef int64_t time_ms
    cdef Py_ssize_t size


@cython.final
cdef class Lane:
    """The queued records of one partition."""

    cdef int32_t partition
    cdef object queue
    cdef Py_ssize_t size
    cdef int64_t next           # the offset after the last record received
    cdef int64_t end            # the merge waits for records below this offset; -1 if unknown
    cdef int64_t first_below    # records below this offset precede all others
    cdef int64_t time_ms        # the last timestamp received

    cdef bint is_awaited(self) except -1:
        return self.size == 0 and not 0 <= self.end <= self.next

    cdef tuple rank(self):
        return (<Queued>self.queue[0]).time_ms, self.partition


@cython.final
cdef class Merge:
    cdef dict lanes             # by partition
    cdef list heads             # a heap with the ranks of the lanes that have records
    cdef set awaited            # partitions
    cdef readonly Py_ssize_t size

    def __init__(self, positions, first_below=None):
        cdef Lane lane
        self.lanes, self.heads, self.awaited = {}, [], set(positions)
        for partition, position in positions.items():
            lane = self.lanes[partition] = Lane()
            lane.partition, lane.queue, lane.next, lane.end = partition, deque(), position, -1
            lane.first_below = first_below.get(partition, 0) if first_below else 0

    def add(self, list messages not None):
        cdef Lane lane
        cdef Queued queued
        cdef int64_t offset, time_ms
        for message in messages:
            lane = self.lanes.get(partition_of(message))
            if lane is None or error_of(message) is not None:
                continue
            offset = offset_of(message)
            if offset < lane.next:
                continue
            time_ms = time_of(message)
            if time_ms >= 0:
                lane.time_ms = time_ms
            queued = Queued.__new__(Queued)
            queued.message = message
            queued.time_ms = FIRST if offset < lane.first_below else lane.time_ms
            queued.size = MESSAGE_BYTES + len(key_of(message) or b"") + len(value_of(message) or b"")
            lane.queue.append(queued)
            if lane.size == 0:
                heappush(self.heads, lane.rank())
                self.awaited.discard(lane.partition)
            lane.next = offset + 1
            lane.size += queued.size
            self.size += queued.size

    def set_end(self, partition, int64_t end):
        cdef Lane lane = self.lanes[partition]
        lane.end = end
        if lane.is_awaited():
            self.awaited.add(partition)
        else:
            self.awaited.discard(partition)

    def take(self, Py_ssize_t count_max, Py_ssize_t size_max):
        cdef list taken = []
        cdef Py_ssize_t size = 0
        cdef Lane lane
        cdef Queued queued
        while self.heads and not self.awaited and len(taken) < count_max:
            lane = self.lanes[(<tuple>self.heads[0])[1]]
            queued = lane.queue[0]
            size += queued.size
            if taken and size > size_max:
                break
            lane.queue.popleft()
            taken.append(queued.message)
            lane.size -= queued.size
            self.size -= queued.size
            if lane.size:
                heapreplace(self.heads, lane.rank())
            else:
                heappop(self.heads)
                if lane.is_awaited():
                    self.awaited.add(lane.partition)
        return taken

    def waits_for(self):
        return sorted(self.awaited)

    def next_of(self, partition):
        return (<Lane>self.lanes[partition]).next

    def size_of(self, partition):
        return (<Lane>self.lanes[partition]).size


@cython.final
@cython.no_gc
cdef class Version:
    """The record that last changed a key."""

    cdef int64_t time_ms
    cdef int32_t partition


@cython.final
cdef class RecentKeys:
    cdef dict newer, older      # Versions by key; *older* is dropped when *newer* is full
    cdef dict times_ms          # the last timestamp, by partition
    cdef Py_ssize_t size, size_max

    def __init__(self, Py_ssize_t size_max):
        self.newer, self.older, self.times_ms, self.size_max = {}, {}, {}, size_max

    def superseded(self, messages):
        cdef set found = set()
        cdef list accepted = []
        cdef bint has_moved = False     # some key, from one partition to another
        cdef Version last
        cdef int64_t time_ms
        if self.size > self.size_max // 2:
            self.newer, self.older, self.size = {}, self.newer, 0
        for message in messages:
            if error_of(message) is not None:
                continue
            partition, key, time_ms = partition_of(message), key_of(message), time_of(message)
            if time_ms < 0:
                time_ms = self.times_ms.get(partition, 0)
            else:
                self.times_ms[partition] = time_ms
            if (not key or len(key) > key_bytes_max
                    or len(value_of(message) or b"") > value_bytes_max):
                continue        # it changes no key
            last = self.version_of(key, partition)
            if last.partition != partition:
                if (time_ms, partition) < (last.time_ms, last.partition):
                    found.add((partition, offset_of(message)))
                    continue
                has_moved = True
            last.time_ms, last.partition = max(last.time_ms, time_ms), partition
            accepted.append(message)
        if has_moved:
            # A batch is applied partition by partition, so only one of them may change a key.
            for message in accepted:
                last = self.newer[key_of(message)]
                if last.partition != partition_of(message):
                    found.add((partition_of(message), offset_of(message)))
        return found

    cdef Version version_of(self, key, int32_t partition):
        cdef Version last = self.newer.get(key)
        if last is None:
            last = self.older.get(key)
            if last is None:
                last = Version.__new__(Version)
                last.partition = partition
            self.newer[key] = last
            self.size += KEY_BYTES + len(key)
        return last
