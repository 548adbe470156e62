"""Orders the records of a topic's partitions by their timestamps. The stub describes the API."""
cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.stdint cimport int32_t, int64_t
from libc.string cimport memmove

from regatta.kafka._sharing cimport share_gil

from collections import deque

from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_NOT_AVAILABLE, KafkaError, Message

from regatta.base import limits

cdef extern from "Python.h":
    void PyObject_GC_UnTrack(void *op)
    bint PyObject_IS_GC(object op)

cdef enum:
    MESSAGE_BYTES = 250         # memory for a queued record, without its key and value
    KEY_BYTES = 150             # memory for a remembered key, without the key itself
    VERSION_BYTES = 100         # memory for each extra partition of a key, or a value's overhead
    RESTORED_BYTES_MAX = 1 << 20    # maximum growth of a chunk, which must fit into one topic batch
    SHARDS = 128                # of the remembered keys: growing a dict holds the GIL
    FIRST = -1                  # sorts before every timestamp
    WINDOW = 128                # records of a partition that are compared to find a wrong clock
    DISORDER_MS_MAX = 1000      # smaller disorder is not reported; producers' batches overlap less

cdef int NO_TIMESTAMP = TIMESTAMP_NOT_AVAILABLE
cdef Py_ssize_t key_bytes_max = limits.key_bytes_max
cdef Py_ssize_t value_bytes_max = limits.value_bytes_max

cdef object error_of = Message.error
cdef object topic_of = Message.topic
cdef object partition_of = Message.partition
cdef object offset_of = Message.offset
cdef object key_of = Message.key
cdef object value_of = Message.value
cdef object timestamp_of = Message.timestamp

cdef struct Queued:             # a record waiting to be merged
    PyObject *message           # owned
    int64_t time_ms
    Py_ssize_t size

cdef struct Head:               # the first queued record of a partition
    int64_t turn_ms
    int32_t partition
    PyObject *lane              # borrowed


cdef inline int64_t time_of(message) except? -1:
    """Return a record's timestamp, which is negative if it has none."""
    cdef int kind
    cdef int64_t time_ms
    kind, time_ms = timestamp_of(message)
    return -1 if kind == NO_TIMESTAMP else time_ms


cdef inline Py_ssize_t length_of(content) except -1:
    return 0 if content is None else len(content)


def split_by_topic(list messages not None, topics):
    cdef dict found = {topic: [] for topic in topics}
    cdef list others = []
    cdef Py_ssize_t i
    for i, message in enumerate(messages):
        share_gil(i)
        error = error_of(message)
        if error is None or error.code() == KafkaError._PARTITION_EOF:
            (<list>found.get(topic_of(message), others)).append(message)
        else:
            others.append(message)
    return found, others


@cython.final
cdef class Lane:
    """The queued records of one partition."""

    cdef int32_t partition
    cdef Queued *queue          # *count* entries from *first* on
    cdef Py_ssize_t first, count, capacity
    cdef Py_ssize_t size
    cdef Py_ssize_t rising      # how many of the last records received are in timestamp order
    cdef int64_t next           # the offset after the last record received
    cdef int64_t end            # the merge waits for records below this offset; -1 if unknown
    cdef int64_t first_below    # records below this offset precede all others
    cdef int64_t time_ms        # the last timestamp received
    cdef int64_t reached_ms     # the time of the records taken, ignoring those from wrong clocks
    cdef Py_ssize_t behind      # how many records in a row were taken before *reached_ms*
    cdef int64_t latest_ms      # the latest due time of any record taken

    def __dealloc__(self):
        cdef Py_ssize_t i
        for i in range(self.first, self.first + self.count):
            Py_DECREF(<object>self.queue[i].message)
        PyMem_Free(self.queue)

    cdef bint is_awaited(self, Py_ssize_t window_bytes) noexcept:
        return self.count < WINDOW and self.size < window_bytes and not 0 <= self.end <= self.next

    cdef int append(self, message, int64_t time_ms, Py_ssize_t size) except -1:
        cdef Queued *queued
        if self.first + self.count == self.capacity:
            self.make_space()
        if PyObject_IS_GC(message):
            # Records form no cycles; untracking stops the GC from rescanning the whole queue.
            PyObject_GC_UnTrack(<void *>message)
        Py_INCREF(message)
        queued = &self.queue[self.first + self.count]
        self.rising = self.rising + 1 if self.count and queued[-1].time_ms <= time_ms else 1
        queued.message, queued.time_ms, queued.size = <PyObject *>message, time_ms, size
        self.count += 1
        self.size += size
        return 0

    cdef int make_space(self) except -1:
        cdef Py_ssize_t capacity = 2 * self.count + 16
        cdef Queued *queue
        if self.count:
            memmove(self.queue, &self.queue[self.first], <size_t>self.count * sizeof(Queued))
        self.first = 0
        queue = <Queued *>PyMem_Realloc(self.queue, <size_t>capacity * sizeof(Queued))
        if queue == NULL:
            raise MemoryError
        self.queue, self.capacity = queue, capacity
        return 0

    cdef int64_t turn_ms(self) noexcept:
        """Return the time at which the first record is due.

        If records with earlier timestamps follow it, either their clock is behind, or the clock of
        all preceding records is ahead. The larger group is trusted, with two exceptions: the
        following records count as behind if they are also earlier than those already taken, or if
        the partition's timestamps resume after them almost exactly where they left off.
        """
        cdef const Queued *queue = &self.queue[self.first]
        cdef int64_t time_ms = queue[0].time_ms
        cdef Py_ssize_t count = min(self.count, <Py_ssize_t>WINDOW)
        cdef Py_ssize_t i, first = 0, last = 0, earlier_count = 0
        if self.rising >= self.count or time_ms <= self.reached_ms:
            return time_ms
        for i in range(1, count):
            if self.reached_ms <= queue[i].time_ms < time_ms:
                first, last = first or i, i
                earlier_count += 1
        if earlier_count == 0 or earlier_count < first:
            return time_ms
        if 2 * earlier_count < count and last + 1 < count and (
                0 <= queue[last + 1].time_ms - time_ms < (time_ms - queue[last].time_ms) // 100):
            return time_ms
        return queue[first].time_ms

    cdef object pop(self, int64_t turn_ms):
        cdef object message = <object>self.queue[self.first].message
        Py_DECREF(message)
        self.size -= self.queue[self.first].size
        self.first += 1
        self.count -= 1
        self.latest_ms = max(self.latest_ms, turn_ms)
        self.behind += 1
        if turn_ms >= self.reached_ms or self.behind > WINDOW // 2:
            self.reached_ms, self.behind = max(turn_ms, 0), 0
        return message


cdef inline bint precedes(const Head *one, const Head *other) noexcept:
    if one.turn_ms != other.turn_ms:
        return one.turn_ms < other.turn_ms
    return one.partition < other.partition


cdef void sift_down(Head *heap, Py_ssize_t count, Py_ssize_t at) noexcept:
    cdef Py_ssize_t child = 2 * at + 1
    while child < count:
        if child + 1 < count and precedes(&heap[child + 1], &heap[child]):
            child += 1
        if not precedes(&heap[child], &heap[at]):
            return
        heap[at], heap[child] = heap[child], heap[at]
        at, child = child, 2 * child + 1


@cython.final
cdef class Merge:
    cdef dict lanes             # by partition
    cdef Head *heads            # buffer for the heap in take()
    cdef Py_ssize_t window_bytes
    cdef readonly Py_ssize_t size
    cdef readonly tuple misplaced

    def __cinit__(self, positions, first_below=None, Py_ssize_t window_bytes=1 << 20):
        cdef Lane lane
        self.lanes, self.window_bytes = {}, max(window_bytes, 1)
        for partition, position in positions.items():
            lane = self.lanes[partition] = Lane()
            lane.partition, lane.next, lane.end = partition, position, -1
            lane.first_below = first_below.get(partition, 0) if first_below else 0
        self.heads = <Head *>PyMem_Realloc(NULL, <size_t>len(self.lanes) * sizeof(Head))
        if self.heads == NULL:
            raise MemoryError

    def __dealloc__(self):
        PyMem_Free(self.heads)

    def add(self, list messages not None):
        cdef list events = []
        cdef Lane lane
        cdef int64_t offset, time_ms
        cdef Py_ssize_t i, size
        for i, message in enumerate(messages):
            share_gil(i)
            lane = self.lanes.get(partition_of(message))
            if lane is None:
                continue
            if error_of(message) is not None:
                events.append(message)
                continue
            offset = offset_of(message)
            if offset < lane.next:
                continue
            time_ms = time_of(message)
            if time_ms >= 0:
                lane.time_ms = time_ms
            size = MESSAGE_BYTES + length_of(key_of(message)) + length_of(value_of(message))
            lane.append(message, FIRST if offset < lane.first_below else lane.time_ms, size)
            lane.next = offset + 1
            self.size += size
        return events

    def set_end(self, partition, int64_t end):
        (<Lane>self.lanes[partition]).end = end

    def take(self, Py_ssize_t count_max, Py_ssize_t size_max):
        cdef list taken = []
        cdef Py_ssize_t i, size = 0, head_count = 0
        cdef Head *heads = self.heads
        cdef Lane lane
        cdef Queued queued
        for lane in self.lanes.values():
            if lane.is_awaited(self.window_bytes):
                return taken
            if lane.count:
                heads[head_count] = Head(lane.turn_ms(), lane.partition, <PyObject *>lane)
                head_count += 1
        for i in range(head_count // 2 - 1, -1, -1):
            sift_down(heads, head_count, i)
        while head_count and len(taken) < count_max:
            share_gil(len(taken))
            lane = <Lane>heads[0].lane
            queued = lane.queue[lane.first]
            size += queued.size
            if taken and size > size_max:
                break
            if self.misplaced is None and self.is_misplaced(lane, queued.time_ms):
                self.misplaced = lane.partition, offset_of(<object>queued.message)
            taken.append(lane.pop(heads[0].turn_ms))
            self.size -= queued.size
            if lane.is_awaited(self.window_bytes):
                break
            if lane.count:
                heads[0].turn_ms = lane.turn_ms()
            else:
                head_count -= 1
                heads[0] = heads[head_count]
            sift_down(heads, head_count, 0)
        return taken

    cdef bint is_misplaced(self, Lane lane, int64_t time_ms) except -1:
        cdef Lane other
        if time_ms < lane.latest_ms - DISORDER_MS_MAX and time_ms != FIRST:
            for other in self.lanes.values():
                if other is not lane and time_ms < other.latest_ms - DISORDER_MS_MAX:
                    return True
        return False

    def waits_for(self):
        cdef Lane lane
        return sorted(
            [lane.partition for lane in self.lanes.values() if lane.is_awaited(self.window_bytes)])

    def next_of(self, partition):
        return (<Lane>self.lanes[partition]).next

    def size_of(self, partition):
        return (<Lane>self.lanes[partition]).size


@cython.final
@cython.no_gc
cdef class Version:
    """The last record of a key in one partition."""

    cdef Version following      # the key's version in another partition
    cdef object value
    cdef int64_t time_ms
    cdef int32_t partition
    cdef int32_t hold_count     # number of its entries in the deque of RecentKeys
    cdef bint has_timestamp
    cdef bint is_forgotten      # the value was evicted
    # Set only in a key's first version: the partition of the version that the table holds, and the
    # partition of the record that stored it.
    cdef int32_t winner, writer

    cdef bint beats(self, Version other) noexcept:
        if self.time_ms != other.time_ms:
            return self.time_ms > other.time_ms
        return self.partition > other.partition

    cdef object in_place_of(self, message):
        epoch = message.leader_epoch()
        return Message(
            topic=topic_of(message), partition=partition_of(message), offset=offset_of(message),
            key=key_of(message), value=self.value, leader_epoch=-1 if epoch is None else epoch,
            timestamp=(TIMESTAMP_CREATE_TIME, self.time_ms if self.has_timestamp else -1))


@cython.final
cdef class RecentKeys:
    cdef list newer, older      # shards of Versions by key; *older* is dropped when *newer* is full
    cdef dict times_ms          # the last timestamp, by partition
    cdef object push_held, pop_held     # of a deque of the Versions that got a value most recently
    cdef Py_ssize_t size, held_size, size_max

    def __init__(self, Py_ssize_t size_max):
        self.newer, self.older = [{} for _ in range(SHARDS)], [{} for _ in range(SHARDS)]
        self.times_ms, self.size_max = {}, size_max
        held = deque()
        PyObject_GC_UnTrack(<void *>held)       # Versions form no cycles
        self.push_held, self.pop_held = held.append, held.popleft

    def __del__(self):
        if self.newer is not None:
            self.release_values(0)
            self.drop_older()
            self.drop_older()

    def resolve(self, list messages not None):
        cdef set found = set()
        cdef bint has_moved = False     # whether any key moved to another partition
        cdef Version first, own, best
        cdef Py_ssize_t i, free_bytes = RESTORED_BYTES_MAX
        cdef int64_t time_ms
        cdef bint has_timestamp
        cdef list accepted = []
        self.forget()
        for i, message in enumerate(messages):
            share_gil(i)
            if error_of(message) is not None:
                continue
            partition, time_ms = partition_of(message), time_of(message)
            has_timestamp = time_ms >= 0
            if has_timestamp:
                self.times_ms[partition] = time_ms
            else:
                time_ms = self.times_ms.get(partition, 0)
            key, value = key_of(message), value_of(message)
            if not 0 < length_of(key) <= key_bytes_max or length_of(value) > value_bytes_max:
                continue        # the record is skipped, so it changes no key
            first = self.versions_of(key, partition)
            own = self.version_in(first, partition)
            own.time_ms, own.has_timestamp = time_ms, has_timestamp
            self.hold(own, value)
            best = best_of(first, own, free_bytes)
            if best is not own:
                if best.partition == first.winner:
                    found.add((partition, offset_of(message)))
                    continue
                messages[i] = best.in_place_of(message)
                free_bytes -= length_of(best.value)
            has_moved |= first.writer != own.partition
            first.winner, first.writer = best.partition, own.partition
            accepted.append(message)
        if has_moved:
            # A batch is applied partition by partition, so only one of them may change a key.
            for message in accepted:
                key = key_of(message)
                first = shard_of(self.newer, key)[key]
                if first.writer != partition_of(message):
                    found.add((partition_of(message), offset_of(message)))
        return found

    cdef int forget(self) except -1:
        if self.size > self.size_max // 2:
            self.drop_older()
        return self.release_values(self.size_max // 4)

    cdef int drop_older(self) except -1:
        cdef Py_ssize_t i, count = 0
        cdef dict dropped
        for i in range(SHARDS):
            dropped, self.newer[i], self.older[i] = self.older[i], {}, self.newer[i]
            while dropped:
                dropped.popitem()
                count += 1
                share_gil(count)
        self.size = 0
        return 0

    cdef int release_values(self, Py_ssize_t size_max) except -1:
        cdef Version version
        cdef Py_ssize_t count = 0
        while self.held_size > size_max:
            count += 1
            share_gil(count)
            version = self.pop_held()
            version.hold_count -= 1
            self.held_size -= VERSION_BYTES
            if version.hold_count == 0 and version.value is not None:
                self.held_size -= len(version.value)
                version.value, version.is_forgotten = None, True
        return 0

    cdef int hold(self, Version version, value) except -1:
        self.held_size += length_of(value) - length_of(version.value)
        version.value, version.is_forgotten = value, False
        if value is not None:
            self.push_held(version)
            self.held_size += VERSION_BYTES
            version.hold_count += 1
        return 0

    cdef Version versions_of(self, key, int32_t partition):
        cdef Version other, first = shard_of(self.newer, key).get(key)
        if first is None:
            first = shard_of(self.older, key).get(key)
            if first is None:
                first = Version.__new__(Version)
                first.partition = first.winner = first.writer = partition
            shard_of(self.newer, key)[key] = first
            self.size += KEY_BYTES + len(key)
            other = first.following
            while other is not None:
                self.size += VERSION_BYTES
                other = other.following
        return first

    cdef Version version_in(self, Version version, int32_t partition):
        while version.partition != partition:
            if version.following is None:
                version.following = Version.__new__(Version)
                version.following.partition = partition
                self.size += VERSION_BYTES
            version = version.following
        return version


cdef inline dict shard_of(list shards, key):
    # A dict uses the low bits of the hash.
    return <dict>shards[(hash(key) >> 24) & (SHARDS - 1)]


cdef Version best_of(Version first, Version own, Py_ssize_t free_bytes):
    """Return the latest version that is in the table, or has a cached value of <= *free_bytes* bytes."""
    cdef Version best = own, version = first
    while version is not None:
        if version.beats(best) and (version.partition == first.winner or (
                not version.is_forgotten and length_of(version.value) <= free_bytes)):
            best = version
        version = version.following
    return best
