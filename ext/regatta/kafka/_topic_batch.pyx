"""Converts Kafka records to log commands.

The records of a poll are first grouped by partition, each as a Record that borrows its key and
value. Then the partitions of each topic are added to drafts of commands. A draft computes the sizes
of all nested messages, so that the command is written once, into memory of the exact size.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.stddef cimport size_t
from libc.stdint cimport int32_t, int64_t, uint8_t, uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memset

from regatta.base.wire._command cimport (
    COMMAND_BATCH_FIELD, COMMAND_DELETE_BATCH, COMMAND_PUT_BATCH, COMMAND_SEQUENCE,
    COMMAND_SEQUENCE_FIELD, EXPIRY_FIELD,
)
from regatta.base.wire._reader cimport KIND_BYTES, Slice
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, message_field_size,
    number_size, number_write,
)
from regatta.base.wire._varint cimport varint_size, varint_write
from regatta.kafka._sharing cimport share_gil

from confluent_kafka import TIMESTAMP_NOT_AVAILABLE, Message

from regatta.base import limits

cdef enum:
    SKIPPED = -1                # type of a record that cannot be stored
    SUPERSEDED = -2             # type of a record whose key has a newer one in another partition
    TABLE_FIELD = 1
    TYPE_FIELD = 2
    SOURCE_FIELD = 100
    SOURCE_TAG_BYTES = 2
    TYPE_BYTES = 2              # size of the field with a command's type
    HEAD_BYTES_MAX = 6          # tag and length of a nested message of up to 32 GiB
    EPOCH_TAG = 7 << 3
    NUMBERS_BYTES_MAX = 136     # size of a source without its topic name and id

cdef int NO_TIMESTAMP = TIMESTAMP_NOT_AVAILABLE
cdef int64_t LATEST_MS = 1 << 62    # producers may send any number
# A day below the limit, so that a dump is valid even if the clock of its client is behind.
cdef int64_t left_ms_max = limits.ttl_ms_max - 86_400_000
cdef size_t key_bytes_max = limits.key_bytes_max
cdef size_t value_bytes_max = limits.value_bytes_max

# Unbound methods are called without a look-up of their name, and check the type of their argument.
cdef object error_of = Message.error
cdef object topic_of = Message.topic
cdef object partition_of = Message.partition
cdef object offset_of = Message.offset
cdef object key_of = Message.key
cdef object value_of = Message.value
cdef object leader_epoch_of = Message.leader_epoch
cdef object timestamp_of = Message.timestamp

cdef struct Record:
    Record *following           # the next record of the partition, or NULL
    PyObject *message           # borrowed
    int64_t offset
    int type                    # COMMAND_PUT_BATCH or COMMAND_DELETE_BATCH; negative if omitted
    Slice key                   # borrowed from the message, like the value
    Slice value
    uint64_t deadline_ms        # 0 for none
    size_t pair_bytes           # size of the encoded KeyValue
    # Consecutive records of one type share a command and form a run. The first record of a run
    # holds the size of all the run's fields; the others hold 0.
    size_t run_bytes

cdef struct Part:               # the records of one partition in a draft
    Record *first
    Record *last
    Record *run                 # first record of the last run; NULL if there is none
    int32_t partition
    Slice topic_id
    int64_t previous
    int64_t next
    uint64_t skipped
    int32_t leader_epoch        # of the last record; -1 if unknown
    int64_t complete_ms         # 0 if unknown
    int64_t stored_ttl_ms
    uint64_t settings
    uint64_t decoding
    uint64_t source_table
    uint64_t gap_end
    uint64_t loss_revision
    size_t runs_bytes           # size of the finished runs
    size_t source_bytes         # this and *bytes* are set by part_close
    size_t bytes


@cython.final
cdef class Cursor:
    """The position of a consumer in a partition."""

    cdef readonly str topic
    cdef readonly int32_t partition
    cdef public int64_t position
    cdef public int64_t previous
    cdef public bytes topic_id
    cdef public bytes table
    cdef public int32_t leader_epoch
    cdef public int64_t complete_ms
    cdef public int64_t ttl_ms
    cdef public int64_t stored_ttl_ms
    cdef public uint64_t settings
    cdef public uint64_t decoding
    cdef public uint64_t source_table
    cdef public uint64_t gap_end
    cdef public uint64_t loss_revision

    def __init__(self, str topic not None, int32_t partition, int64_t position=0,
                 bytes topic_id not None=b""):
        self.topic, self.table = topic, topic.encode()
        self.partition = partition
        self.position = self.previous = position
        self.topic_id = topic_id
        self.leader_epoch = -1


@cython.final
cdef class TopicBatch:
    """An encoded Command with records of one topic, and their counts for logging."""

    cdef readonly str topic
    cdef readonly bytes command
    cdef readonly Py_ssize_t record_count
    cdef readonly Py_ssize_t skipped_count
    cdef readonly Py_ssize_t superseded_count
    cdef readonly tuple partitions
    cdef readonly bint has_expiries

    def __init__(self, str topic=None, bytes command=None, tuple partitions=()):
        self.topic, self.command, self.partitions = topic, command, partitions


@cython.final
cdef class Skip:
    """A record that cannot be stored, and the reason."""

    cdef readonly str topic
    cdef readonly int32_t partition
    cdef readonly int64_t offset
    cdef readonly str reason


@cython.final
cdef class Polled:
    """The batches, skipped records and events of one poll."""

    cdef readonly list batches
    cdef readonly list skips
    cdef readonly list events

    def __cinit__(self):
        self.batches, self.skips, self.events = [], [], []


def encode(list messages not None, dict cursors not None, size_t batch_bytes_max,
           bint with_epochs=True, int64_t now_ms=0, superseded=frozenset()):
    cdef Polled polled = Polled()
    # A copy of the list, since records borrow from its messages.
    cdef tuple held = tuple(messages)
    cdef PolledRecords polled_records = PolledRecords(len(held), polled)
    cdef PartitionRecords partition_records
    polled_records.now_ms, polled_records.superseded = now_ms, superseded or None
    polled_records.add_all(held, cursors)
    for topic, partitions_records in polled_records.topics.items():
        make_batches(topic, partitions_records, batch_bytes_max, with_epochs, polled.batches)
    for partition_records in polled_records.partitions_records.values():
        partition_records.cursor.position = partition_records.next
        partition_records.cursor.previous = partition_records.next
        partition_records.cursor.leader_epoch = epoch_of(partition_records.last)
        partition_records.cursor.gap_end = 0
    return polled


# Grouping.

@cython.final
cdef class PartitionRecords:
    """The records of one partition in a poll, oldest first. There is at least one."""

    cdef Cursor cursor
    cdef bytes topic_id         # kept here, since the cursor's may change while records borrow it
    cdef int64_t next           # the position after the records
    cdef Record *first
    cdef Record *last


@cython.final
cdef class PolledRecords:
    """The records of a poll, by partition."""

    cdef Record *records
    cdef Py_ssize_t record_count
    cdef Polled polled
    cdef int64_t now_ms
    cdef object superseded      # None if no record is superseded
    cdef dict partitions_records    # by cursor
    cdef dict topics            # lists of partitions_records by topic

    def __cinit__(self, Py_ssize_t record_count_max, Polled polled):
        self.polled = polled
        self.partitions_records, self.topics = {}, {}
        self.records = <Record *>calloc(<size_t>max(record_count_max, 1), sizeof(Record))
        if self.records == NULL:
            raise MemoryError

    def __dealloc__(self):
        free(self.records)

    cdef int add_all(self, tuple messages, dict cursors) except -1:
        # Successive records mostly have the same partition, so it is only looked up when it
        # changes.
        cdef str topic, run_topic = None
        cdef dict partitions = {}
        cdef object message, partition, run_partition = None
        cdef Cursor cursor = None
        cdef PartitionRecords partition_records = None
        cdef int64_t offset
        cdef Py_ssize_t i
        for i, message in enumerate(messages):
            share_gil(i)
            if error_of(message) is not None:
                self.polled.events.append(message)
                continue
            topic, partition = topic_of(message), partition_of(message)
            if topic != run_topic:
                partitions = cursors.get(topic, {})
                run_topic, run_partition = topic, None
            if partition != run_partition:
                cursor, run_partition = partitions.get(partition), partition
                partition_records = self.partitions_records.get(cursor)
            if cursor is None:
                continue
            offset = offset_of(message)
            if offset < (cursor.position if partition_records is None else partition_records.next):
                continue
            if partition_records is None:
                partition_records = self.add_partition(cursor)
            self.add(partition_records, offset, message)
        return 0

    cdef PartitionRecords add_partition(self, Cursor cursor):
        cdef PartitionRecords partition_records = PartitionRecords()
        partition_records.cursor, partition_records.topic_id = cursor, cursor.topic_id
        partition_records.next = cursor.position
        self.partitions_records[cursor] = partition_records
        self.topics.setdefault(cursor.topic, []).append(partition_records)
        return partition_records

    cdef int add(self, PartitionRecords partition_records, int64_t offset,
                 object message) except -1:
        cdef Record *record = &self.records[self.record_count]
        cdef object key = key_of(message), value = value_of(message)
        record.offset, record.message = offset, <PyObject *>message
        record.key, record.value = borrow(key), borrow(value)
        if key is None or record.key.size - 1 >= key_bytes_max or (
                record.value.size > value_bytes_max):
            record.type = SKIPPED
            self.polled.skips.append(skip_of(partition_records.cursor, record, key is None))
        elif self.superseded is not None and (
                (partition_records.cursor.partition, offset) in self.superseded):
            record.type = SUPERSEDED
        else:
            record.type = COMMAND_DELETE_BATCH if value is None else COMMAND_PUT_BATCH
            if value is not None:
                record.deadline_ms = expiry_of(
                    message, partition_records.cursor.ttl_ms, self.now_ms)
            if 0 < <int64_t>record.deadline_ms <= self.now_ms:
                # An expired record still replaces the key's older value.
                record.type, record.value.size, record.deadline_ms = COMMAND_DELETE_BATCH, 0, 0
            record.pair_bytes = (bytes_size(record.key.size) + bytes_size(record.value.size)
                                 + far_number_size(record.deadline_ms))
        if partition_records.first == NULL:
            partition_records.first = record
        else:
            partition_records.last.following = record
        partition_records.last, partition_records.next = record, offset + 1
        self.record_count += 1
        return 0


cpdef uint64_t expiry_of(message, int64_t ttl_ms, int64_t now_ms) except? 0:
    cdef int64_t time_ms
    if ttl_ms == 0:
        return 0
    time_ms = time_of(message)
    if time_ms < 0:
        return 0
    return <uint64_t>(min(time_ms + ttl_ms, now_ms + left_ms_max) if now_ms else time_ms + ttl_ms)


cdef int64_t time_of(message) except -2:
    cdef int kind
    cdef int64_t time_ms
    kind, time_ms = timestamp_of(message)
    # Brokers deliver a record without a timestamp as (CreateTime, -1).
    return -1 if kind == NO_TIMESTAMP or time_ms < 0 else min(time_ms, LATEST_MS)


cdef inline Slice borrow(object content) except *:
    """Return a slice of bytes, which is empty for None."""
    cdef Slice found
    found.data, found.size = NULL, 0
    if content is not None:
        if type(content) is not bytes:
            raise TypeError(f"record keys and values must be bytes, not {type(content).__name__}")
        found.data = <const uint8_t *>PyBytes_AS_STRING(content)
        found.size = <size_t>len(<bytes>content)
    return found


cdef int32_t epoch_of(const Record *record) except? -1:
    cdef object epoch = leader_epoch_of(<object>record.message)
    return -1 if epoch is None else epoch


cdef Skip skip_of(Cursor cursor, const Record *record, bint is_key_null):
    cdef Skip skip = Skip()
    skip.topic, skip.partition, skip.offset = cursor.topic, cursor.partition, record.offset
    if is_key_null:
        skip.reason = "its key is null"
    elif record.key.size == 0:
        skip.reason = "its key is empty"
    elif record.key.size > key_bytes_max:
        skip.reason = f"its key has {record.key.size:,} bytes"
    else:
        skip.reason = f"its value has {record.value.size:,} bytes"
    return skip


# Creating batches.

cdef int make_batches(str topic, list partitions_records, size_t bytes_max, bint with_epochs,
                      list batches) except -1:
    """Append batches with all records of a topic to *batches*."""
    cdef PartitionRecords partition_records = partitions_records[0]
    cdef BatchBuilder draft = BatchBuilder(topic, partition_records.cursor.table,
                                           len(partitions_records), with_epochs)
    cdef Record *record
    cdef int64_t previous
    for partition_records in partitions_records:
        record, previous = partition_records.first, partition_records.cursor.previous
        while record != NULL:
            if not draft.take(partition_records, previous, record, bytes_max):
                batches.append(draft.finish())
                continue
            previous, record = record.offset + 1, record.following
    batches.append(draft.finish())
    return 0


@cython.final
cdef class BatchBuilder:
    """An unfinished batch, with a Part for each partition. After finish() it is empty again."""

    cdef str topic
    cdef tuple names            # the encoded names of topic and table
    cdef Slice name, table      # borrowed from *names*
    cdef Part *parts
    cdef Py_ssize_t part_count
    cdef PartitionRecords partition_records     # of the last part
    cdef bint with_epochs
    cdef size_t size_max  # upper limit for the size of the command
    cdef Py_ssize_t record_count
    cdef Py_ssize_t skipped_count
    cdef Py_ssize_t superseded_count
    cdef bint has_expiries

    def __cinit__(self, str topic, bytes table, Py_ssize_t part_count_max, bint with_epochs):
        self.topic, self.names, self.with_epochs = topic, (topic.encode(), table), with_epochs
        self.name, self.table = borrow(self.names[0]), borrow(table)
        self.parts = <Part *>calloc(<size_t>part_count_max, sizeof(Part))
        if self.parts == NULL:
            raise MemoryError
        self.clear()

    def __dealloc__(self):
        free(self.parts)

    cdef void clear(self) noexcept:
        self.part_count = self.record_count = self.skipped_count = self.superseded_count = 0
        self.partition_records, self.has_expiries = None, False
        self.size_max = bytes_size(self.table.size) + TYPE_BYTES

    cdef bint take(self, PartitionRecords partition_records, int64_t previous, Record *record,
                   size_t bytes_max) except -1:
        """Add a record of a partition; return False if it does not fit. An empty draft accepts any.

        *previous* is the stored position before the record.
        """
        cdef bint begins_part = partition_records is not self.partition_records
        cdef bint begins_run = record.type >= 0 and (
            begins_part or self.parts[self.part_count - 1].run == NULL
            or self.parts[self.part_count - 1].run.type != record.type)
        cdef size_t more = 0
        if record.type >= 0:
            more = message_field_size(record.pair_bytes)
        if begins_run:
            more += HEAD_BYTES_MAX + TYPE_BYTES
        if begins_part:
            more += chunk_bytes_max(partition_records, self.name.size)
        if self.part_count and self.size_max + more > bytes_max:
            return False
        self.size_max += more
        if begins_part:
            self._begin_part(partition_records, previous, record)
        self._extend_part(&self.parts[self.part_count - 1], record, begins_run)
        return True

    cdef int _begin_part(self, PartitionRecords partition_records, int64_t previous,
                         Record *first) except -1:
        cdef Part *part = &self.parts[self.part_count]
        memset(part, 0, sizeof(Part))
        part.first, part.previous = first, previous
        part.partition = partition_records.cursor.partition
        part.topic_id = borrow(partition_records.topic_id)
        part.complete_ms = partition_records.cursor.complete_ms
        part.stored_ttl_ms = partition_records.cursor.stored_ttl_ms
        part.settings = partition_records.cursor.settings
        part.decoding = partition_records.cursor.decoding
        part.source_table = partition_records.cursor.source_table
        part.gap_end = partition_records.cursor.gap_end
        part.loss_revision = partition_records.cursor.loss_revision
        self.part_count += 1
        self.partition_records = partition_records
        return 0

    cdef void _extend_part(self, Part *part, Record *record, bint begins_run) noexcept:
        part.last, part.next = record, record.offset + 1
        record.run_bytes = 0
        if record.type == SKIPPED:
            part.skipped += 1
            self.skipped_count += 1
            return
        if record.type == SUPERSEDED:
            self.superseded_count += 1
            return
        if begins_run:
            run_close(part)
            part.run = record
        part.run.run_bytes += message_field_size(record.pair_bytes)
        self.has_expiries = self.has_expiries or record.deadline_ms > 0
        self.record_count += 1

    cdef TopicBatch finish(self):
        """Return a batch with the added records, and clear the draft."""
        cdef TopicBatch batch = TopicBatch()
        cdef size_t size = bytes_size(self.table.size) + TYPE_BYTES
        cdef Py_ssize_t i
        cdef uint8_t *at
        for i in range(self.part_count):
            self.parts[i].leader_epoch = epoch_of(self.parts[i].last) if self.with_epochs else -1
            part_close(&self.parts[i], self.name.size)
            size += message_field_size(self.parts[i].bytes)
        batch.topic, batch.has_expiries = self.topic, self.has_expiries
        batch.record_count, batch.skipped_count = self.record_count, self.skipped_count
        batch.superseded_count = self.superseded_count
        batch.partitions = tuple(
            [(self.parts[i].partition, self.parts[i].next) for i in range(self.part_count)])
        batch.command = PyBytes_FromStringAndSize(NULL, <Py_ssize_t>size)
        at = <uint8_t *>PyBytes_AS_STRING(batch.command)
        with nogil:
            at = bytes_write(at, TABLE_FIELD, self.table.data, self.table.size)
            at = number_write(at, TYPE_FIELD, COMMAND_SEQUENCE)
            for i in range(self.part_count):
                at = part_write(at, &self.parts[i], self.name)
        self.clear()
        return batch


cdef inline size_t chunk_bytes_max(PartitionRecords partition_records, size_t topic_bytes) except 0:
    """Return the largest size of a part without its runs."""
    return (2 * HEAD_BYTES_MAX + TYPE_BYTES + bytes_size(topic_bytes)
            + bytes_size(borrow(partition_records.topic_id).size) + NUMBERS_BYTES_MAX)


# Sizes, which are known once a part is complete.

cdef void run_close(Part *part) noexcept nogil:
    if part.run != NULL:
        part.runs_bytes += message_field_size(TYPE_BYTES + part.run.run_bytes)


cdef void part_close(Part *part, size_t topic_bytes) noexcept nogil:
    run_close(part)
    part.source_bytes = (
        bytes_size(topic_bytes) + number_size(<uint64_t>part.partition)
        + number_size(<uint64_t>part.previous) + number_size(<uint64_t>part.next)
        + number_size(part.skipped) + bytes_size(part.topic_id.size)
        + number_size(<uint64_t>part.complete_ms) + number_size(<uint64_t>part.stored_ttl_ms)
        + number_size(part.settings) + number_size(part.decoding) + number_size(part.source_table)
        + number_size(part.gap_end) + far_number_size(part.loss_revision))
    if part.leader_epoch >= 0:
        part.source_bytes += 1 + varint_size(<uint64_t>part.leader_epoch)
    part.bytes = (TYPE_BYTES + part.runs_bytes + SOURCE_TAG_BYTES
                  + varint_size(part.source_bytes) + part.source_bytes)


# Writing. Each function returns the address after the written bytes.

cdef uint8_t *part_write(uint8_t *at, const Part *part, Slice topic) noexcept nogil:
    cdef const Record *record = part.first
    at = head_write(at, COMMAND_SEQUENCE_FIELD, part.bytes)
    at = number_write(at, TYPE_FIELD, COMMAND_SEQUENCE)
    while True:
        if record.run_bytes:
            at = head_write(at, COMMAND_SEQUENCE_FIELD, TYPE_BYTES + record.run_bytes)
            at = number_write(at, TYPE_FIELD, <uint64_t>record.type)
        if record.type >= 0:
            at = head_write(at, COMMAND_BATCH_FIELD, record.pair_bytes)
            at = bytes_write(at, 1, record.key.data, record.key.size)
            at = bytes_write(at, 4, record.value.data, record.value.size)
            at = far_number_write(at, EXPIRY_FIELD, record.deadline_ms)
        if record == part.last:
            return source_write(at, part, topic)
        record = record.following


cdef uint8_t *source_write(uint8_t *at, const Part *part, Slice topic) noexcept nogil:
    at = varint_write(at, SOURCE_FIELD << 3 | KIND_BYTES)
    at = varint_write(at, part.source_bytes)
    at = bytes_write(at, 1, topic.data, topic.size)
    at = number_write(at, 2, <uint64_t>part.partition)
    at = number_write(at, 3, <uint64_t>part.previous)
    at = number_write(at, 4, <uint64_t>part.next)
    at = number_write(at, 5, part.skipped)
    at = bytes_write(at, 6, part.topic_id.data, part.topic_id.size)
    if part.leader_epoch >= 0:  # 0 is written, too
        at = varint_write(at, EPOCH_TAG)
        at = varint_write(at, <uint64_t>part.leader_epoch)
    at = number_write(at, 8, <uint64_t>part.complete_ms)
    at = number_write(at, 9, <uint64_t>part.stored_ttl_ms)
    at = number_write(at, 11, part.settings)
    at = number_write(at, 12, part.decoding)
    at = number_write(at, 13, part.source_table)
    at = number_write(at, 15, part.gap_end)
    return far_number_write(at, 16, part.loss_revision)
