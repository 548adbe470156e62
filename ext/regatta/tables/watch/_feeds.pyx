from libc.stdlib cimport calloc, free
from libc.string cimport memcmp, memcpy, memset

from regatta.base.http2._linked_list cimport link_alone, link_append, link_init, link_remove
from regatta.base.http2._stream cimport PREFIX_BYTES, stream_prefix
from regatta.base.wire._buffer cimport buffer_free, buffer_reserve
from regatta.base.wire._checksum cimport crc32c
from regatta.storage._record cimport is_lease_key
from regatta.tables.history._changes cimport (
    ENDING_BYTES_MAX, RESPONSE_BYTES_MAX, ending_write, selects,
)

cdef enum:
    BUCKETS_MIN = 64


cdef void feeds_init(Feeds *feeds) noexcept nogil:
    memset(feeds, 0, sizeof(Feeds))
    link_init(&feeds.ranges, NULL)
    link_init(&feeds.open, NULL)
    link_init(&feeds.pending, NULL)


cdef void feeds_free(Feeds *feeds) noexcept nogil:
    free(feeds.buckets)
    feeds.buckets, feeds.bucket_count = NULL, 0


# Finding feeds.

cdef bint equal(Slice a, Slice b) noexcept nogil:
    return a.size == b.size and memcmp(a.data, b.data, a.size) == 0


cdef bint selects_prefix(const Selection *selection) noexcept nogil:
    """Return whether the selection is exactly the keys that have its key as a prefix."""
    cdef Slice key = selection.key, end = selection.range_end
    while key.size and key.data[key.size - 1] == 0xFF:
        key.size -= 1
    return (0 < key.size == end.size and memcmp(key.data, end.data, key.size - 1) == 0
            and key.data[key.size - 1] + 1 == end.data[end.size - 1])


cdef inline uint32_t hash_of(Slice key, bint is_prefix) noexcept nogil:
    return crc32c(is_prefix, key.data, key.size)


cdef Feed *feeds_get(Feeds *feeds, const Selection *selection) noexcept nogil:
    cdef bint is_prefix = selects_prefix(selection)
    cdef uint32_t hash = hash_of(selection.key, is_prefix)
    cdef Feed *feed = first_in_bucket(feeds, hash)
    while feed != NULL:
        if (feed.selection.keys_only == selection.keys_only and feed.selection.prev_kv == selection.prev_kv
                and feed.selection.every_key == selection.every_key
                and equal(feed.selection.key, selection.key)
                and equal(feed.selection.range_end, selection.range_end)):
            return feed
        feed = feed.next
    return feeds_add(feeds, selection, hash, is_prefix)


cdef inline Feed *first_in_bucket(const Feeds *feeds, uint32_t hash) noexcept nogil:
    return feeds.buckets[hash & (feeds.bucket_count - 1)] if feeds.bucket_count else NULL


cdef Feed *feeds_add(Feeds *feeds, const Selection *selection, uint32_t hash,
                     bint is_prefix) noexcept nogil:
    cdef size_t key_size = selection.key.size, end_size = selection.range_end.size
    cdef Feed *feed
    cdef uint8_t *scratch
    if feeds.count >= feeds.bucket_count and feeds_grow(feeds) < 0:
        return NULL
    feed = <Feed *>calloc(1, sizeof(Feed) + key_size + end_size)
    if feed == NULL:
        return NULL
    scratch = <uint8_t *>feed + sizeof(Feed)
    memcpy(scratch, selection.key.data, key_size)
    memcpy(scratch + key_size, selection.range_end.data, end_size)
    feed.selection = selection[0]
    feed.selection.key.data, feed.selection.range_end.data = scratch, scratch + key_size
    feed.hash, feed.is_prefix = hash, is_prefix
    link_init(&feed.ranges, feed)
    link_init(&feed.open, feed)
    link_init(&feed.pending, feed)
    link_init(&feed.watchers, NULL)
    if is_prefix:
        feeds.prefixes[key_size] += 1
        feeds.prefix_max = max(feeds.prefix_max, key_size)
    elif end_size:
        link_append(&feeds.ranges, &feed.ranges)
    put_into_bucket(feeds, feed)
    feeds.count += 1
    return feed


cdef inline void put_into_bucket(Feeds *feeds, Feed *feed) noexcept nogil:
    cdef Feed **bucket = &feeds.buckets[feed.hash & (feeds.bucket_count - 1)]
    feed.next, bucket[0] = bucket[0], feed


cdef int feeds_grow(Feeds *feeds) noexcept nogil:
    """Double the number of buckets. Returns -1 if memory runs out."""
    cdef Feeds grown = feeds[0]
    cdef Feed *feed
    cdef Feed *next
    cdef size_t i
    grown.bucket_count = max(2 * feeds.bucket_count, <size_t>BUCKETS_MIN)
    grown.buckets = <Feed **>calloc(grown.bucket_count, sizeof(Feed *))
    if grown.buckets == NULL:
        return -1
    for i in range(feeds.bucket_count):
        feed = feeds.buckets[i]
        while feed != NULL:
            next = feed.next
            put_into_bucket(&grown, feed)
            feed = next
    free(feeds.buckets)
    feeds.buckets, feeds.bucket_count = grown.buckets, grown.bucket_count
    return 0


cdef void feeds_remove(Feeds *feeds, Feed *feed) noexcept nogil:
    cdef Feed **place = &feeds.buckets[feed.hash & (feeds.bucket_count - 1)]
    while place[0] != feed:
        place = &place[0].next
    place[0] = feed.next
    if feed.is_prefix:
        feeds.prefixes[feed.selection.key.size] -= 1
    link_remove(&feed.ranges)
    link_remove(&feed.open)
    link_remove(&feed.pending)
    buffer_free(&feed.messages)
    free(feed)
    feeds.count -= 1


cdef Feed *feeds_match(Feeds *feeds, Slice key) noexcept nogil:
    cdef Slice prefix = key
    cdef Link *link = feeds.ranges.after
    cdef size_t size
    if is_lease_key(key):
        return NULL
    cdef Feed *found = match_hashed(feeds, key, False, NULL)
    for size in range(1, min(key.size, feeds.prefix_max) + 1):
        if feeds.prefixes[size]:
            prefix.size = size
            found = match_hashed(feeds, prefix, True, found)
    while link != &feeds.ranges:
        if selects(&(<Feed *>link.owner).selection, key):
            (<Feed *>link.owner).matched, found = found, <Feed *>link.owner
        link = link.after
    return found


cdef inline Feed *match_hashed(const Feeds *feeds, Slice key, bint is_prefix,
                               Feed *found) noexcept nogil:
    """Prepend the feeds for a key or a prefix to the list *found*."""
    cdef Feed *feed = first_in_bucket(feeds, hash_of(key, is_prefix))
    while feed != NULL:
        if (feed.is_prefix == is_prefix and (is_prefix or feed.selection.range_end.size == 0)
                and equal(feed.selection.key, key)):
            feed.matched, found = found, feed
        feed = feed.next
    return found


# Messages.

cdef int feed_begin(Feeds *feeds, Feed *feed, size_t size, uint64_t revision,
                    uint64_t before) noexcept nogil:
    cdef bint continues = feed.revision == revision
    if link_alone(&feed.open):
        if feed.messages.size == 0:
            feed.before = before
    elif (feed.messages.size - feed.open_at + size > RESPONSE_BYTES_MAX
            and feed_end_message(feeds, feed, revision if continues else before, continues, 0) < 0):
        return -1
    feed.revision, feed.change_count = revision, feed.change_count + 1 if continues else 1
    if link_alone(&feed.open):
        if buffer_reserve(&feed.messages, PREFIX_BYTES) < 0:
            return -1
        feed.open_at = feed.messages.size
        feed.messages.size += PREFIX_BYTES
        link_append(&feeds.open, &feed.open)
    return 0


cdef int feed_end_message(const Feeds *feeds, Feed *feed, uint64_t revision, bint more,
                          uint64_t written_ms) noexcept nogil:
    link_remove(&feed.open)
    if buffer_reserve(&feed.messages, ENDING_BYTES_MAX) < 0:
        return -1
    feed.messages.size = ending_write(feed.messages.data + feed.messages.size, feeds.incarnation,
                                      revision, feed.change_count if more else 0, written_ms) - feed.messages.data
    stream_prefix(feed.messages.data + feed.open_at, False,
                  feed.messages.size - feed.open_at - PREFIX_BYTES)
    return 0


cdef void feed_clear(Feed *feed) noexcept nogil:
    feed.begin += feed.messages.size
    buffer_free(&feed.messages)
