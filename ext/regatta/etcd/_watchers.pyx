"""Converts a table's changes to etcd's events, and sends them. See the .pyi stub for documentation.

The watchers of the same keys share a feed, whose events are encoded once. Only the header and the
watch id are written for each watcher.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.string cimport memcpy, memset

from regatta.base.http2._call cimport Call
from regatta.base.http2._linked_list cimport Link, link_alone, link_append, link_init, link_remove
from regatta.base.http2._output_limit cimport endless_must_wait
from regatta.base.http2._stream cimport PREFIX_BYTES, Stream, stream_prefix
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._command cimport Pair, next_message, pair_decode
from regatta.base.wire._reader cimport Field, Slice, field_next
from regatta.base.wire._sized cimport number_write
from regatta.base.wire._writer cimport message_begin, message_end, write_bytes, write_varint
from regatta.etcd._header cimport HEADER_SIZE_MAX, header_write
from regatta.storage._etcd_range cimport etcd_pair_write
from regatta.storage._record cimport Record, new_record
from regatta.tables.history._changes cimport CHANGES_FIELD, Selection
from regatta.tables.watch._feeds cimport (
    Feed, Feeds, feeds_free, feeds_get, feeds_init, feeds_match, feeds_remove,
)

from regatta.base import limits

cdef enum:
    PUT_FIELD = 1               # fields of regatta.v1.Change
    DELETED_FIELD = 2
    CHANGE_REVISION_FIELD = 4
    PREVIOUS_FIELD = 6
    WATCH_ID_FIELD = 2          # fields of WatchResponse
    FRAGMENT_FIELD = 7
    EVENTS_FIELD = 11
    TYPE_FIELD = 1              # fields of Event
    KV_FIELD = 2
    PREV_KV_FIELD = 3
    HEAD_SIZE_MAX = PREFIX_BYTES + HEADER_SIZE_MAX + 13

cdef struct Change:
    Pair pair                   # for a delete only the key and the mod revision
    bint is_delete
    Slice previous              # an encoded KeyValue; empty for none

cdef struct Header:
    Slice encoded               # with the revision of the last change
    uint64_t cluster, member, term

cdef size_t held_bytes_max = limits.etcd_held_bytes_max
cdef size_t unsent_bytes_max = limits.etcd_unsent_bytes_max
cdef size_t fragment_bytes_max = limits.etcd_request_bytes_default


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *>PyBytes_AS_STRING(content), len(content))


@cython.final
cdef class WatchOutlet:
    """Takes the events for the watchers of one stream."""

    cdef object outlet
    cdef Call call              # the outlet if it is a gRPC call, else None
    cdef uint64_t round
    cdef size_t round_bytes     # sent in that round

    def __cinit__(self, outlet not None):
        self.outlet, self.call = outlet, outlet if isinstance(outlet, Call) else None

    cdef int is_full(self, uint64_t round) except -1:
        """Return whether the client has left too much of the earlier rounds unread."""
        cdef Stream *stream
        if round != self.round:
            self.round, self.round_bytes = round, 0
        if self.call is None:
            return self.outlet.unsent_bytes > unsent_bytes_max
        stream = self.call.stream
        if stream == NULL:
            return False
        cdef size_t unsent = stream.response.size - stream.sent
        return unsent > unsent_bytes_max + self.round_bytes or endless_must_wait(
            &self.call.streams.output_limit, unsent > 0)

    cdef int send(self, Slice head, Slice events) except -1:
        self.round_bytes += head.size + events.size
        if self.call is not None:
            return self.call.send_parts(head, events)
        self.outlet.send_data(head.data[:head.size] + events.data[:events.size], encoded=False)
        return 0


cdef class EtcdWatcher:
    """One watch of a stream."""

    cdef Link link              # in its feed's watchers, which own a reference to it
    cdef Feed *feed             # NULL unless it has joined
    cdef uint64_t round         # the last round in which it was served
    cdef readonly int64_t id
    cdef readonly bytes key, range_end
    cdef readonly bint prev_kv
    cdef bint skips_puts, skips_deletes, fragment
    cdef WatchOutlet outlet
    cdef object on_behind
    cdef public uint64_t revision
    cdef public bint has_news

    def __init__(self, int64_t id, request not None, WatchOutlet outlet not None, on_behind not None):
        self.id, self.outlet, self.on_behind = id, outlet, on_behind
        self.key, self.range_end = request.key, request.range_end
        self.prev_kv, self.fragment = request.prev_kv, request.fragment
        self.skips_puts, self.skips_deletes = request.NOPUT in request.filters, request.NODELETE in request.filters

    @property
    def has_joined(self):
        return self.feed != NULL


@cython.final
cdef class EtcdWatchers:
    """Watchers that get the changes of one reader of the log."""

    cdef Feeds feeds            # a feed's messages are events; change_count is set if it overflowed
    cdef Buffer event           # scratch space
    cdef uint64_t compacted
    cdef bint is_shared
    cdef uint64_t round         # grows each time that collected events are ready to be sent
    cdef size_t held_bytes
    cdef readonly uint64_t revision, sent_revision, changed
    cdef readonly size_t count

    def __cinit__(self, uint64_t revision, *, uint64_t compacted=0, bint is_shared=True):
        self.revision = self.sent_revision = revision
        self.compacted, self.is_shared = compacted, is_shared
        feeds_init(&self.feeds)

    def __dealloc__(self):
        feeds_free(&self.feeds)     # the owner has removed all watchers
        buffer_free(&self.event)

    def add(self, EtcdWatcher watcher not None):
        # A feed's two other options stand for the filters.
        cdef Selection selection = [slice_of(watcher.key), slice_of(watcher.range_end), watcher.skips_puts,
                                    watcher.prev_kv, watcher.skips_deletes]
        if watcher.revision < self.revision or watcher.feed != NULL:
            return False
        watcher.feed, watcher.round = feeds_get(&self.feeds, &selection), self.round
        if watcher.feed == NULL:
            raise MemoryError
        Py_INCREF(watcher)
        link_init(&watcher.link, <void *>watcher)
        link_append(&watcher.feed.watchers, &watcher.link)
        self.count += 1
        return True

    cpdef remove(self, EtcdWatcher watcher):
        cdef Feed *feed = watcher.feed
        if feed == NULL:
            return
        watcher.revision, watcher.feed = max(watcher.revision, self.sent_revision), NULL
        link_remove(&watcher.link)
        if link_alone(&feed.watchers):
            self.held_bytes -= feed.messages.size
            feeds_remove(&self.feeds, feed)
        self.count -= 1
        Py_DECREF(watcher)

    cdef int fall_behind(self, Feed *feed) except -1:
        """Remove the first watcher of a feed, and the feed with its last one."""
        cdef EtcdWatcher watcher = <EtcdWatcher>feed.watchers.after.owner
        self.remove(watcher)
        watcher.on_behind(watcher)
        return 0

    def release(self):
        cdef size_t i
        for i in range(self.feeds.bucket_count):
            while self.feeds.buckets[i] != NULL:
                self.fall_behind(self.feeds.buckets[i])

    # Collecting.

    def take(self, bytes response not None):
        cdef Slice rest = slice_of(response), message
        cdef Change change
        while next_message(&rest, CHANGES_FIELD, &message) > 0:
            change_decode(message, &change)
            self.changed = change.pair.mod_revision
            self.revision = max(self.revision, self.changed)
            if self.collect(&change) < 0:
                raise MemoryError
        return self.held_bytes > 0 or link_alone(&self.feeds.pending)

    cdef int collect(self, const Change *change) noexcept:
        """Add a change to the feeds that select it. Returns -1 if memory runs out."""
        cdef Feed *feed = feeds_match(&self.feeds, change.pair.key)
        cdef bint has_previous = change.previous.size and change.pair.mod_revision > self.compacted and (
            change.pair.create_revision != change.pair.mod_revision)
        cdef int encoded = -1   # whether *event* has the previous value; -1 before it is encoded
        cdef bint with_previous
        while feed != NULL:
            if not (feed.change_count or (feed.selection.every_key if change.is_delete else feed.selection.keys_only)):
                with_previous = has_previous and feed.selection.prev_kv
                if encoded != with_previous and event_encode(&self.event, change, with_previous) < 0:
                    return -1
                encoded = with_previous
                if self.append(feed) < 0:
                    return -1
            feed = feed.matched
        return 0

    cdef int append(self, Feed *feed) noexcept:
        if link_alone(&feed.pending):
            link_append(&self.feeds.pending, &feed.pending)
        if self.held_bytes + self.event.size > held_bytes_max:
            self.held_bytes -= feed.messages.size
            buffer_free(&feed.messages)
            feed.change_count = 1
            return 0
        self.held_bytes += self.event.size
        return buffer_append(&feed.messages, self.event.data, self.event.size)

    # Sending.

    def seal(self, uint64_t revision):
        self.revision = max(self.revision, revision)
        self.round += 1
        buffer_free(&self.event)

    def send(self, uint64_t cluster, uint64_t member, uint64_t term, size_t count_max):
        cdef uint8_t[HEADER_SIZE_MAX] scratch
        cdef Slice encoded = Slice(&scratch[0], header_write(scratch, cluster, member, self.changed,
                                                             term) - scratch)
        cdef Header header = Header(encoded, cluster, member, term)
        cdef size_t sent_count = 0
        cdef EtcdWatcher watcher
        cdef Feed *feed
        while not link_alone(&self.feeds.pending):
            feed = <Feed *>self.feeds.pending.after.owner
            watcher = <EtcdWatcher>feed.watchers.after.owner
            if watcher.round == self.round:     # those that were served come last
                self.held_bytes -= feed.messages.size
                buffer_free(&feed.messages)
                feed.change_count = 0
                link_remove(&feed.pending)
                continue
            if sent_count >= count_max:
                return
            sent_count += 1
            if feed.change_count or self.is_shared and watcher.outlet.is_full(self.round):
                self.fall_behind(feed)
                continue
            send_events(watcher, &header, Slice(feed.messages.data, feed.messages.size), self.sent_revision)
            watcher.round, watcher.revision = self.round, max(watcher.revision, self.revision)
            link_remove(&watcher.link)
            link_append(&feed.watchers, &watcher.link)
            count_max -= min(count_max - 1, feed.messages.size >> 12)   # large responses count as several
        self.sent_revision = self.revision


cdef void change_decode(Slice message, Change *change) noexcept:
    cdef Field field
    memset(change, 0, sizeof(Change))
    while field_next(&message, &field) > 0:
        if field.number == PUT_FIELD:
            pair_decode(field.bytes, &change.pair)
        elif field.number == DELETED_FIELD:
            change.is_delete, change.pair.key = True, field.bytes
        elif field.number == CHANGE_REVISION_FIELD:
            change.pair.mod_revision = field.value
        elif field.number == PREVIOUS_FIELD:
            change.previous = field.bytes


cdef int pair_append(Buffer *out, int number, const Pair *pair) noexcept:
    cdef Record record = new_record(pair.create_revision, pair.mod_revision, pair.value)
    record.version, record.lease = <uint64_t>pair.version, pair.lease
    return etcd_pair_write(out, number, pair.key, &record, False)


cdef int event_encode(Buffer *out, const Change *change, bint with_previous) noexcept:
    """Replace the content of *out* with a change as the field `events`. Returns -1 if memory runs out."""
    cdef size_t event, kv
    cdef Pair previous
    out.size = 0
    if message_begin(out, EVENTS_FIELD, &event) < 0:
        return -1
    if not change.is_delete:
        if pair_append(out, KV_FIELD, &change.pair) < 0:
            return -1
    elif (write_varint(out, TYPE_FIELD, 1) < 0 or message_begin(out, KV_FIELD, &kv) < 0
          or write_bytes(out, 1, change.pair.key) < 0 or write_varint(out, 3, change.pair.mod_revision) < 0
          or message_end(out, kv) < 0):
        return -1
    if with_previous and (pair_decode(change.previous, &previous) < 0 or pair_append(out, PREV_KV_FIELD, &previous) < 0):
        return -1
    return message_end(out, event)


cdef uint64_t revision_of(Slice event) noexcept:
    cdef Slice kv
    cdef Field field
    next_message(&event, KV_FIELD, &kv)
    while field_next(&kv, &field) > 0 and field.number != 3:
        pass
    return field.value


cdef Slice events_after(Slice events, uint64_t revision) noexcept:
    """Return the encoded events that are later than *revision*."""
    cdef Slice rest = events, event
    while next_message(&rest, EVENTS_FIELD, &event) > 0 and revision_of(event) <= revision:
        events = rest
    return events


cdef size_t response_size(Slice events, uint64_t *last) noexcept:
    """Return the size of as many whole revisions as fit into a response, and at least of one.

    Unless that is all events, set *last* to the last of these revisions.
    """
    cdef Slice rest = events, event
    cdef size_t size = 0, begin = 0
    cdef uint64_t revision = 0, end = 0
    if events.size + HEAD_SIZE_MAX <= fragment_bytes_max:
        return events.size
    while next_message(&rest, EVENTS_FIELD, &event) > 0:
        if revision_of(event) != revision:
            size, end, revision = begin, revision, revision_of(event)
        begin = events.size - rest.size
        if size and begin + HEAD_SIZE_MAX > fragment_bytes_max:
            last[0] = end
            return size
    return events.size


cdef size_t fragment_size(Slice events) noexcept:
    """Return the size of as many events as fit into a fragment, and at least of one."""
    cdef Slice rest = events, _event
    cdef size_t size = 0
    while next_message(&rest, EVENTS_FIELD, &_event) > 0 and (
            size == 0 or events.size - rest.size + HEAD_SIZE_MAX <= fragment_bytes_max):
        size = events.size - rest.size
    return size


cdef int send_events(EtcdWatcher watcher, const Header *header, Slice events, uint64_t before) except -1:
    """Send a watcher those of the *events* that it lacks; all of them are later than *before*."""
    cdef uint8_t[HEADER_SIZE_MAX] scratch
    cdef uint64_t last = 0
    cdef size_t size
    cdef Slice encoded
    if watcher.revision > before:
        events = events_after(events, watcher.revision)
    while events.size:
        size, encoded = response_size(events, &last), header.encoded
        if size < events.size:      # some clients resume after the header's revision
            encoded = Slice(&scratch[0], header_write(scratch, header.cluster, header.member, last,
                                                      header.term) - scratch)
        send_response(watcher, encoded, Slice(events.data, size))
        events = Slice(events.data + size, events.size - size)
    return 0


cdef int send_response(EtcdWatcher watcher, Slice header, Slice events) except -1:
    """Send events as one response, in fragments if the watcher asks for them."""
    cdef uint8_t[HEAD_SIZE_MAX] head
    cdef uint8_t *start = <uint8_t *>memcpy(head + PREFIX_BYTES, header.data, header.size)
    cdef uint8_t *end = number_write(start + header.size, WATCH_ID_FIELD, <uint64_t>watcher.id)
    cdef size_t size, head_size
    while events.size:
        size = fragment_size(events) if watcher.fragment else events.size
        head_size = number_write(end, FRAGMENT_FIELD, size < events.size) - head
        stream_prefix(head, False, head_size - PREFIX_BYTES + size)
        watcher.outlet.send(Slice(&head[0], head_size), Slice(events.data, size))
        watcher.has_news, events = True, Slice(events.data + size, events.size - size)
    return 0
