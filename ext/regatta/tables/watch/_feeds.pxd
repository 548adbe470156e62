"""Feeds: watch messages that are encoded once for all watchers of the same keys in a table.

A feed holds the messages that some of its watchers have not received yet. Each watcher is a
position in its feed, so it needs no queue of its own.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base.http2._linked_list cimport Link
from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport INCARNATION_SIZE
from regatta.storage._record cimport USER_KEY_MAX
from regatta.tables.history._changes cimport Selection

cdef struct Feed:
    Selection selection         # its keys are stored right after this struct
    uint32_t hash
    uint32_t count              # number of watchers
    bint is_prefix              # selects all keys that begin with selection.key
    Feed *next                  # next feed in the hash bucket
    Feed *matched               # next feed that selects the same key; see feeds_match
    Link ranges                 # in Feeds.ranges, if it selects neither one key nor a prefix
    Link open                   # in Feeds.open, while a message is being written
    Link pending                # in Feeds.pending, while it has undelivered messages
    Link watchers               # watchers that have received all messages come last
    Buffer messages             # including their gRPC length prefixes
    uint64_t begin              # position of the first message, in bytes since the feed was created
    size_t open_at              # offset of the message being written
    uint64_t revision           # revision of the last change in that message
    uint64_t change_count       # changes of that revision so far, including earlier messages
    uint64_t before             # everything up to this revision was sent before the first message

cdef struct Feeds:              # the feeds of one table; initialize with feeds_init
    Feed **buckets
    size_t bucket_count         # a power of two, or 0
    size_t count
    uint32_t[USER_KEY_MAX + 1] prefixes     # number of prefix feeds, by prefix length
    size_t prefix_max           # length of the longest prefix seen
    Link ranges
    Link open
    Link pending
    uint8_t[INCARNATION_SIZE] incarnation   # the table's incarnation, for resume tokens

cdef void feeds_init(Feeds *feeds) noexcept nogil
# Return the feed of a selection, creating it if necessary. Returns NULL if memory runs out.
cdef Feed *feeds_get(Feeds *feeds, const Selection *selection) noexcept nogil
# Free a feed without watchers.
cdef void feeds_remove(Feeds *feeds, Feed *feed) noexcept nogil
# Free the buckets once all feeds are removed.
cdef void feeds_free(Feeds *feeds) noexcept nogil
# Return the first feed that selects a key; the others are linked through *matched*.
cdef Feed *feeds_match(Feeds *feeds, Slice key) noexcept nogil

# Return the position after the last complete message.
cdef inline uint64_t feed_end(const Feed *feed) noexcept nogil:
    return feed.begin + feed.messages.size

# Prepare for a change of *size* bytes: begin a message unless one is being written. *before* is the
# revision that precedes the change's *revision*. Returns -1 if memory runs out.
cdef int feed_begin(Feeds *feeds, Feed *feed, size_t size, uint64_t revision,
                    uint64_t before) noexcept nogil
# Finish the message. It has all changes up to *revision*, unless *more* changes of *revision*
# follow.
cdef int feed_end_message(const Feeds *feeds, Feed *feed, uint64_t revision, bint more,
                          uint64_t written_ms) noexcept nogil
# Discard the messages once all watchers have received them.
cdef void feed_clear(Feed *feed) noexcept nogil
