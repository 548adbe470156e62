"""Sends the changes of a table to watchers that have caught up, without creating Python objects.

A watcher is a small C struct: its stream, its feed and its position in the feed. A watcher that
stops reading, or lags too far behind its feed, is handed back to Python, which continues from the
log.

Watches that stay in Python, such as server-sent events, wait here as sleepers. A sleeper is woken
only by a change to its own keys.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from cpython.ref cimport Py_DECREF, Py_INCREF, Py_XDECREF
from libc.errno cimport ENOMEM
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy, memset

from regatta.base.clock cimport clock_ns
from regatta.base.http2._call cimport Call, release_stream, take_stream
from regatta.base.http2._linked_list cimport Link, link_alone, link_append, link_init, link_remove
from regatta.base.http2._nghttp2_h cimport NGHTTP2_REFUSED_STREAM
from regatta.base.http2._output_limit cimport endless_must_wait
from regatta.base.http2._responses cimport send_grpc_error
from regatta.base.http2._stream cimport PREFIX_BYTES, Source, Stream, stream_prefix
from regatta.base.http2._streams cimport Streams
from regatta.base.wire._command cimport (
    COMMAND_DELETE, COMMAND_END_FOLLOWING, COMMAND_FINISH_RESTORE,
    COMMAND_RAISE_REVISION, Command, Pair, changes_origin, command_decode,
)
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._status cimport status_code
from regatta.base.wire._varint cimport varint_write
from regatta.raft._message cimport Entry
from regatta.storage._catalogue cimport INCARNATION_SIZE, Group, group_load
from regatta.storage._env cimport Environment
from regatta.storage._outcomes cimport History, OutcomeReader, history_load, outcomes_begin, outcomes_end, outcomes_next
from regatta.storage._put_notes cimport PutNote
from regatta.storage._read_snapshot cimport ReadSnapshot
from regatta.storage._replay cimport Sink, report_entry
from regatta.tables.history._changes cimport (
    ENDING_BYTES_MAX, Selection, delete_append, ending_write, previous_size, put_append,
    select_range,
)
from regatta.tables.history._event_details cimport (
    Details, Previous, details_begin, details_end, details_of_put, previous_load,
)
from regatta.tables.watch._feeds cimport (
    Feed, Feeds, feed_begin, feed_clear, feed_end, feed_end_message, feeds_free, feeds_get,
    feeds_init, feeds_match, feeds_remove,
)

from regatta.base import limits
from regatta.base.errors import Code

cdef enum:
    TABLE_REPLACED = -17        # distinct from LMDB's codes; Python must reload the table's state
    MUST_LIST_KEYS = -26        # likewise; Python must list the keys of a large range delete
    LAG_TAG = 0x40              # tag of WatchResponse.lag_ms, which is written even if it is 0
    CLOCK_TAG = 0x50            # tag of clock_ms, which is also always written
    ORIGIN_LAG_TAG = 0x60       # tag of origin_lag_ms
    PROGRESS_BYTES_MAX = ENDING_BYTES_MAX + 48
    INTERVALS = 16              # number of watcher lists, one per progress interval
    INTERVAL_MS_MIN = 100       # interval of the first list; it doubles with each further list

cdef int CANCELLED = Code.CANCELLED
cdef size_t unsent_bytes_max = limits.watcher_unsent_bytes_max
cdef size_t feed_bytes_max = limits.feed_bytes_max
cdef size_t deliveries_max = limits.watch_deliveries_max

cdef struct Watcher:
    Source source
    Link link                   # in its feed's watchers, or in a list of lagging watchers
    Link progress               # in the list for its progress interval
    void *streams               # the stream's Streams, borrowed: they outlive the watcher
    void *owner                 # the Watchers, borrowed
    Feed *feed                  # NULL if the watcher is lagging
    PyObject *selected          # key and range_end of a lagging watcher; otherwise NULL
    PyObject *options           # the request's other options, borrowed from Watchers.options
    uint64_t position           # position in its feed
    uint64_t revision           # everything up to this revision was sent; see also Feed.before
    int64_t begun_ns            # when its RPC began
    int64_t reported_ns         # when the last progress response was sent
    bint has_news               # changes were sent since reported_ns

cdef struct Delivery:           # state for distributing the changes of log entries to feeds
    Sink sink
    Feeds *feeds
    Feeds *sleeping
    Details *details


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *>PyBytes_AS_STRING(content), <size_t>PyBytes_GET_SIZE(content))


cdef inline bytes bytes_of(Slice content):
    return PyBytes_FromStringAndSize(<const char *>content.data, <Py_ssize_t>content.size)


@cython.final
cdef class Sleeper:
    """A watch that waits in Python for a change to its keys."""

    cdef Link link              # in its feed's watchers, which own a reference to it
    cdef Feed *feed             # NULL once it is awake
    cdef object on_wake


@cython.final
cdef class Watchers:
    """The watchers waiting for a table's next changes. See the .pyi stub for documentation."""

    cdef Feeds feeds
    cdef Feeds sleeping         # feeds of sleepers: no messages; pending once they match
    cdef Link late              # lagging watchers that still have unsent messages
    cdef Link ready             # lagging watchers that are ready to continue in Python
    cdef Link[INTERVALS] intervals
    cdef Environment data
    cdef object on_work
    cdef object counts          # the method's request and message counters
    cdef bint is_notified       # on_work was called, and there is still work
    cdef dict options
    cdef uint64_t group
    cdef uint64_t revision_offset
    cdef bint is_followed
    cdef uint64_t index         # index of the last entry; valid while watchers or sleepers wait
    cdef uint64_t written_ms    # the time of the last write up to that entry, or 0
    cdef readonly uint64_t revision
    cdef readonly size_t count

    def __cinit__(self, uint64_t group, Environment data not None, on_work not None,
                  counts not None):
        cdef int i
        self.group, self.data, self.on_work, self.counts = group, data, on_work, counts
        self.options = {}
        feeds_init(&self.feeds)
        feeds_init(&self.sleeping)
        link_init(&self.late, NULL)
        link_init(&self.ready, NULL)
        for i in range(INTERVALS):
            link_init(&self.intervals[i], NULL)

    def __dealloc__(self):
        feeds_free(&self.feeds)     # end() has ended all streams
        feeds_free(&self.sleeping)

    cdef int notify(self) except -1:
        if not self.is_notified:
            self.is_notified = True
            self.on_work()
        return 0

    # Adding and removing watchers.

    def move_to(self, table not None, uint64_t index, uint64_t revision, uint64_t written_ms,
                bint is_followed):
        cdef bytes incarnation = table.incarnation
        if (self.feeds.count or self.sleeping.count) and revision != self.revision:
            return False
        self.index, self.revision, self.is_followed = index, revision, is_followed
        self.revision_offset, self.written_ms = table.meta.revision_offset, written_ms
        memcpy(self.feeds.incarnation, PyBytes_AS_STRING(incarnation),
               min(len(incarnation), <Py_ssize_t>INCARNATION_SIZE))
        return True

    def add(self, Call call not None, object options not None, bytes key not None,
            bytes range_end not None, *, bint keys_only, uint64_t interval_ms, int64_t begun_ns,
            int64_t reported_ns, bint prev_kv=False, bint every_key=False):
        cdef Selection selection = [slice_of(key), slice_of(range_end), keys_only, prev_kv, every_key]
        cdef Streams streams = call.streams
        cdef Watcher *watcher
        cdef Feed *feed
        cdef Stream *stream
        feed = feeds_get(&self.feeds, &selection)
        watcher = <Watcher *>malloc(sizeof(Watcher))
        stream = NULL if feed == NULL or watcher == NULL else release_stream(call)
        if stream == NULL:
            free(watcher)
            if feed != NULL and feed.count == 0:
                feeds_remove(&self.feeds, feed)
            return False
        memset(watcher, 0, sizeof(Watcher))
        watcher.source.on_closed, watcher.source.on_sent = on_closed, on_sent
        watcher.streams, watcher.owner = <void *>streams, <void *>self
        options = self.options.setdefault(options, options)
        watcher.options = <PyObject *>options
        watcher.feed, watcher.position, watcher.revision = feed, feed_end(feed), self.revision
        watcher.begun_ns, watcher.reported_ns = begun_ns, reported_ns
        link_init(&watcher.link, watcher)
        link_init(&watcher.progress, watcher)
        link_append(&feed.watchers, &watcher.link)
        if interval_ms:
            link_append(&self.intervals[interval_of(interval_ms)], &watcher.progress)
        feed.count += 1
        self.count += 1
        streams.attach(stream, &watcher.source)
        return True

    cdef void remove(self, Watcher *watcher) noexcept:
        """Free a watcher whose stream was closed or detached."""
        self.leave_feed(watcher)
        link_remove(&watcher.progress)
        Py_XDECREF(watcher.selected)
        free(watcher)
        self.count -= 1

    cdef void leave_feed(self, Watcher *watcher) noexcept:
        cdef Feed *feed = watcher.feed
        link_remove(&watcher.link)
        watcher.feed = NULL
        if feed != NULL:
            feed.count -= 1
            if feed.count == 0:
                feeds_remove(&self.feeds, feed)

    def end(self, int code, str text not None):
        cdef bytes encoded = text.encode()
        self.release()
        while not link_alone(&self.ready):
            self.end_one(<Watcher *>self.ready.after.owner, code, encoded)
        while not link_alone(&self.late):
            self.end_one(<Watcher *>self.late.after.owner, code, encoded)

    cdef int end_one(self, Watcher *watcher, int code, bytes text) except -1:
        cdef Streams streams = <Streams>watcher.streams
        cdef bint is_read = unsent_bytes(&watcher.source) == 0
        cdef Stream *stream = streams.take_back(&watcher.source)
        cdef int64_t begun_ns = watcher.begun_ns
        cdef int failed = -1
        self.remove(watcher)
        if stream != NULL and is_read:
            failed = send_grpc_error(streams, stream, 200, code, PyBytes_AS_STRING(text))
        elif stream != NULL:        # a client that is not reading would never see the error
            failed = streams.reset(stream, NGHTTP2_REFUSED_STREAM)
        if failed < 0:
            streams.broken = streams.output_due = True
        streams.wake()
        self.counts.finish(status_code(code), (clock_ns() - begun_ns) / 1e9)
        return 0

    # Sleepers.

    def add_sleeper(self, bytes key not None, bytes range_end not None, on_wake not None):
        cdef Selection selection = [slice_of(key), slice_of(range_end), False, False, False]
        cdef Sleeper sleeper = Sleeper()
        sleeper.feed, sleeper.on_wake = feeds_get(&self.sleeping, &selection), on_wake
        if sleeper.feed == NULL:
            raise MemoryError
        Py_INCREF(sleeper)
        link_init(&sleeper.link, <void *>sleeper)
        link_append(&sleeper.feed.watchers, &sleeper.link)
        self.count += 1
        return sleeper

    def wake(self, Sleeper sleeper not None):
        if sleeper.feed == NULL:
            return
        link_remove(&sleeper.link)
        if link_alone(&sleeper.feed.watchers):
            feeds_remove(&self.sleeping, sleeper.feed)
        sleeper.feed = NULL
        self.count -= 1
        Py_DECREF(sleeper)
        sleeper.on_wake(self.index, self.revision)

    cdef int wake_first(self, Feed *feed) except -1:
        """Wake one sleeper of a feed. The feed is removed with its last sleeper."""
        cdef Sleeper sleeper = <Sleeper>feed.watchers.after.owner
        self.wake(sleeper)
        return 0

    # Lagging watchers.

    cdef int fall_behind(self, Watcher *watcher) except -1:
        """Hand a watcher back to Python once its queued messages are sent."""
        cdef Feed *feed = watcher.feed
        cdef tuple selected = (bytes_of(feed.selection.key), bytes_of(feed.selection.range_end))
        Py_INCREF(selected)
        watcher.selected = <PyObject *>selected
        watcher.revision = (self.revision if watcher.position == feed_end(feed)
                            else max(watcher.revision, feed.before))
        self.leave_feed(watcher)
        link_remove(&watcher.progress)
        if unsent_bytes(&watcher.source):
            link_append(&self.late, &watcher.link)
            return 0
        return self.make_ready(watcher)

    cdef int make_ready(self, Watcher *watcher) except -1:
        link_remove(&watcher.link)
        link_append(&self.ready, &watcher.link)
        return self.notify()

    def take_ready(self):
        cdef Watcher *watcher
        cdef Call call
        if link_alone(&self.ready):
            return None
        watcher = <Watcher *>self.ready.after.owner
        options, selected = <object>watcher.options, <object>watcher.selected
        revision, begun_ns, reported_ns = watcher.revision, watcher.begun_ns, watcher.reported_ns
        call = take_stream(<Streams>watcher.streams, &watcher.source)
        self.remove(watcher)
        return call, options, selected, revision, begun_ns, reported_ns

    def release(self):
        cdef size_t i
        for i in range(self.feeds.bucket_count):
            while self.feeds.buckets[i] != NULL:
                self.fall_behind(<Watcher *>self.feeds.buckets[i].watchers.after.owner)
        for i in range(self.sleeping.bucket_count):
            while self.sleeping.buckets[i] != NULL:
                self.wake_first(self.sleeping.buckets[i])

    # Changes.

    def take(self, list entries not None, results=None):
        if self.feeds.count == 0 and self.sleeping.count == 0:
            return
        # Without entries, all data may have changed. Watchers resume after the last revision.
        if not entries or not self.encode(entries):
            self.release()
        self.deliver()

    cdef bint encode(self, list entries) except -1:
        """Add the changes of entries to the feeds. Returns False if that failed."""
        cdef ReadSnapshot snapshot = ReadSnapshot(self.data)
        cdef Details details
        cdef Delivery delivery = [
            [take_put, take_delete, NULL, False, self.revision, 0, self.written_ms],
            &self.feeds, &self.sleeping, &details]
        cdef OutcomeReader outcomes
        cdef Entry entry = <Entry>entries[0]
        cdef int code = outcomes_begin(
            &outcomes, snapshot.txn, self.data.meta, self.group, entry.index)
        code = details_begin(&details, self.data, snapshot.txn, self.group, entry.index) or code
        code = code or not self.has_outcomes(snapshot, entry.index)
        self.drop_laggards()
        for entry in entries:
            if code != 0:
                break
            code = add_entry(&delivery, &outcomes, entry, self.is_followed, self.revision_offset)
        outcomes_end(&outcomes)
        details_end(&details)
        snapshot.end()
        # Sleepers read these entries themselves, so wake them before the position advances.
        while not link_alone(&self.sleeping.pending):
            self.wake_first(<Feed *>self.sleeping.pending.after.owner)
        if not self.end_messages(delivery.sink.before, delivery.sink.last_write_ms, code == 0):
            return False
        self.index = entry.index
        return True

    cdef bint has_outcomes(self, ReadSnapshot snapshot, uint64_t index) noexcept:
        """Return whether the effects of the entries from *index* on are still known.

        The data thread is ahead, and drops the outcomes when it deletes the table or installs a
        snapshot. A rejected write would then look like one that took effect.
        """
        cdef Group group
        cdef History history
        return (group_load(snapshot.txn, self.data.meta, self.group, &group) == 0
                and history_load(snapshot.txn, self.data.meta, self.group, &history) == 0
                and history.outcomes_after < index)

    cdef bint end_messages(self, uint64_t revision, uint64_t written_ms, bint are_good) noexcept:
        """Finish the messages being written, or discard them unless *are_good* is set."""
        cdef Feed *feed
        while not link_alone(&self.feeds.open):
            feed = <Feed *>self.feeds.open.after.owner
            if are_good and feed_end_message(&self.feeds, feed, revision, False, written_ms) == 0:
                link_append(&self.feeds.pending, &feed.pending)
            else:
                are_good = False
                feed.messages.size = feed.open_at
                link_remove(&feed.open)
        if are_good:
            self.revision, self.written_ms = revision, written_ms
        return are_good

    cdef int drop_laggards(self) except -1:
        """Detach the lagging watchers of feeds that have grown too large."""
        cdef Link *link = self.feeds.pending.after
        cdef Feed *feed
        cdef uint64_t end
        while link != &self.feeds.pending:
            feed, link = <Feed *>link.owner, link.after
            end = feed_end(feed)
            while feed.messages.size > feed_bytes_max and has_pending(feed, end):
                if feed.count == 1:
                    self.fall_behind(first_of(feed))
                    break           # the feed is gone
                self.fall_behind(first_of(feed))
        return 0

    def work(self):
        self.is_notified = False
        self.deliver()

    cdef int deliver(self) except -1:
        """Send pending messages. Calls on_work if there are too many to send at once."""
        cdef size_t left = deliveries_max
        self.deliver_some(&left)
        if left < deliveries_max:
            self.counts.sent += deliveries_max - left
        return 0 if link_alone(&self.feeds.pending) else self.notify()

    cdef int deliver_some(self, size_t *left) except -1:
        cdef Feed *feed
        cdef uint64_t end
        while not link_alone(&self.feeds.pending):
            feed = <Feed *>self.feeds.pending.after.owner
            end = feed_end(feed)
            while has_pending(feed, end):
                if left[0] == 0:
                    return 0
                left[0] -= 1
                if not self.send(first_of(feed), feed, end):
                    if feed.count == 1:
                        self.fall_behind(first_of(feed))
                        feed = NULL
                        break
                    self.fall_behind(first_of(feed))
            if feed != NULL:
                feed_clear(feed)
                link_remove(&feed.pending)
        return 0

    cdef bint send(self, Watcher *watcher, Feed *feed, uint64_t end) noexcept:
        """Send a watcher its missing messages. Returns False if too much is still unsent."""
        cdef Streams streams = <Streams>watcher.streams
        cdef size_t offset = watcher.position - feed.begin
        cdef size_t size = feed.messages.size - offset
        cdef size_t unsent = unsent_bytes(&watcher.source)
        if ((unsent and unsent + size > unsent_bytes_max) or endless_must_wait(&streams.output_limit, unsent > 0)
                or streams.push(&watcher.source, feed.messages.data + offset, size) < 0):
            return False
        watcher.position, watcher.revision, watcher.has_news = end, self.revision, True
        link_remove(&watcher.link)
        link_append(&feed.watchers, &watcher.link)
        return True

    # Progress.

    def progress_due_s(self):
        cdef int64_t due_ns = 0, first_ns
        cdef int i
        for i in range(INTERVALS):
            if not link_alone(&self.intervals[i]):
                first_ns = (<Watcher *>self.intervals[i].after.owner).reported_ns + interval_ns(i)
                due_ns = min(due_ns, first_ns) if due_ns else first_ns
        return (due_ns - clock_ns()) / 1e9 if due_ns else None

    def report_progress(self, uint64_t lag_ms, origin_lag_ms=None):
        cdef uint8_t[PROGRESS_BYTES_MAX] message
        cdef uint8_t *at = ending_write(message + PREFIX_BYTES, self.feeds.incarnation, self.revision, 0,
                                        self.written_ms)
        cdef size_t left = deliveries_max, size
        cdef int64_t time_ns = clock_ns()
        cdef Watcher *watcher
        cdef int i
        at[0] = LAG_TAG
        at = varint_write(at + 1, lag_ms)
        if origin_lag_ms is not None:
            at[0] = ORIGIN_LAG_TAG
            at = varint_write(at + 1, origin_lag_ms)
        at[0] = CLOCK_TAG
        size = varint_write(at + 1, time_ns // 1_000_000) - message
        stream_prefix(message, False, size - PREFIX_BYTES)
        for i in range(INTERVALS):
            while left and not link_alone(&self.intervals[i]):
                watcher = <Watcher *>self.intervals[i].after.owner
                if watcher.reported_ns + interval_ns(i) > time_ns:
                    break
                left -= 1
                if not self.flush(watcher):
                    self.fall_behind(watcher)   # Python sends the progress after the changes
                    continue
                # Progress responses must not pile up for a client that is not reading.
                if watcher.has_news or unsent_bytes(&watcher.source) == 0:
                    (<Streams>watcher.streams).push(&watcher.source, message, size)
                    self.counts.sent += 1
                watcher.reported_ns, watcher.has_news = time_ns, False
                link_remove(&watcher.progress)
                link_append(&self.intervals[i], &watcher.progress)

    cdef bint flush(self, Watcher *watcher) except -1:
        """Send a watcher its pending messages out of turn. Returns whether it has caught up."""
        cdef uint64_t end = feed_end(watcher.feed)
        if watcher.position != end and self.send(watcher, watcher.feed, end):
            self.counts.sent += 1
        return watcher.position == end


cdef inline size_t unsent_bytes(const Source *source) noexcept nogil:
    """Return the size of the messages that the client has not read yet."""
    return 0 if source.stream == NULL else source.stream.response.size - source.stream.sent


cdef inline Watcher *first_of(Feed *feed) noexcept nogil:
    return <Watcher *>feed.watchers.after.owner


cdef inline bint has_pending(Feed *feed, uint64_t end) noexcept nogil:
    """Return whether a watcher lacks messages up to the position *end*."""
    return first_of(feed).position != end


cdef inline int interval_of(uint64_t interval_ms) noexcept nogil:
    """Return the list with the longest interval that is not longer than *interval_ms*."""
    cdef int found = 0
    while found < INTERVALS - 1 and interval_ms >= <uint64_t>INTERVAL_MS_MIN << (found + 1):
        found += 1
    return found


cdef inline int64_t interval_ns(int number) noexcept nogil:
    return <int64_t>INTERVAL_MS_MIN * 1_000_000 << number


cdef bint replaces_table(Slice message) noexcept nogil:
    """Return whether a command may change the table's incarnation or revision numbering."""
    cdef Command command
    if command_decode(message, &command) < 0:
        return False
    return (command.type in (COMMAND_FINISH_RESTORE, COMMAND_END_FOLLOWING, COMMAND_RAISE_REVISION)
            or changes_origin(command.type)
            or (command.type == COMMAND_DELETE and command.kv.value.size == INCARNATION_SIZE))


# Distributing changes to feeds.

cdef int add_entry(Delivery *delivery, OutcomeReader *outcomes, Entry entry,
                   bint is_followed, uint64_t revision_offset) except? -1:
    cdef Slice command = slice_of(entry.data), marks, deletions
    cdef int code = outcomes_next(outcomes, entry.index, &marks, &deletions)
    if code != 0:
        return code
    if entry.kind == 0 and replaces_table(command):
        return TABLE_REPLACED
    return report_entry(&delivery.sink, is_followed, entry.index + revision_offset, entry.kind,
                        command, marks, deletions)


cdef int take_put(Sink *sink, const Pair *pair, uint64_t revision) noexcept nogil:
    cdef Delivery *delivery = <Delivery *>sink
    cdef Feed *feed = feeds_match(delivery.feeds, pair.key)
    cdef Previous previous
    cdef PutNote note
    cdef size_t size
    cdef int code = (details_of_put(delivery.details, pair, revision, feed != NULL, &note)
                     or load_previous(delivery, feed, pair.key, revision, &previous))
    match_sleepers(delivery.sleeping, pair.key, Slice(NULL, 0))
    while code == 0 and feed != NULL:
        size = pair.key.size + (0 if feed.selection.keys_only else pair.value.size)
        if (feed_begin(delivery.feeds, feed, size + previous_size(&feed.selection, &previous),
                       revision, sink.before) < 0
                or put_append(&feed.messages, &feed.selection, pair, &note, &previous) < 0):
            return ENOMEM
        feed = feed.matched
    return code


cdef int load_previous(Delivery *delivery, const Feed *feed, Slice key, uint64_t revision,
                       Previous *previous) noexcept nogil:
    """Load a key's previous value, if any of the matched feeds from *feed* on needs it."""
    while feed != NULL and not feed.selection.prev_kv:
        feed = feed.matched
    return 0 if feed == NULL else previous_load(delivery.details, key, revision, previous)


cdef int take_delete(Sink *sink, Slice key, Slice range_end, uint64_t revision) noexcept nogil:
    cdef Delivery *delivery = <Delivery *>sink
    cdef Previous previous
    cdef Feed *feed
    cdef size_t i
    cdef int code = 0
    match_sleepers(delivery.sleeping, key, range_end)
    if range_end.size == 0:
        feed = feeds_match(delivery.feeds, key)
        code = load_previous(delivery, feed, key, revision, &previous)
        while code == 0 and feed != NULL:
            code = append_delete(delivery, feed, key, range_end, revision, &previous)
            feed = feed.matched
        return code
    for i in range(delivery.feeds.bucket_count):
        feed = delivery.feeds.buckets[i]
        while code == 0 and feed != NULL:
            code = append_range(delivery, feed, key, range_end, revision)
            feed = feed.next
    return code


cdef int append_range(Delivery *delivery, Feed *feed, Slice key, Slice range_end,
                      uint64_t revision) noexcept nogil:
    """Add the selected part of a deleted range to a feed."""
    cdef Previous previous
    cdef int code = 0
    if not select_range(&feed.selection, &key, &range_end):
        return 0
    if feed.selection.every_key:
        return MUST_LIST_KEYS
    previous.exists = False
    if feed.selection.prev_kv and range_end.size == 0:
        code = previous_load(delivery.details, key, revision, &previous)
    return code or append_delete(delivery, feed, key, range_end, revision, &previous)


cdef int append_delete(Delivery *delivery, Feed *feed, Slice key, Slice range_end, uint64_t revision,
                       const Previous *previous) noexcept nogil:
    cdef size_t size = key.size + range_end.size + previous_size(&feed.selection, previous)
    if (feed_begin(delivery.feeds, feed, size, revision, delivery.sink.before) < 0
            or delete_append(&feed.messages, &feed.selection, key, range_end, revision,
                             delivery.sink.expires, previous) < 0):
        return ENOMEM
    return 0


cdef void match_sleepers(Feeds *sleeping, Slice key, Slice range_end) noexcept nogil:
    """Mark as pending every sleeper feed that selects a changed key or overlaps a deleted range."""
    cdef Slice selected_key, selected_end
    cdef Feed *feed
    cdef size_t i
    if sleeping.count == 0:
        return
    if range_end.size == 0:
        feed = feeds_match(sleeping, key)
        while feed != NULL:
            link_append(&sleeping.pending, &feed.pending)
            feed = feed.matched
        return
    for i in range(sleeping.bucket_count):
        feed = sleeping.buckets[i]
        while feed != NULL:
            selected_key, selected_end = key, range_end
            if select_range(&feed.selection, &selected_key, &selected_end):
                link_append(&sleeping.pending, &feed.pending)
            feed = feed.next


# Stream callbacks.

cdef void on_closed(Source *source) noexcept nogil:
    cdef Watcher *watcher = <Watcher *>source
    cdef int64_t begun_ns = watcher.begun_ns
    with gil:
        watchers = <Watchers>watcher.owner
        watchers.remove(watcher)
        watchers.counts.finish(CANCELLED, (clock_ns() - begun_ns) / 1e9)


cdef void on_sent(Source *source) noexcept nogil:
    cdef Watcher *watcher = <Watcher *>source
    if watcher.feed == NULL:
        with gil:
            (<Watchers>watcher.owner).make_ready(watcher)
