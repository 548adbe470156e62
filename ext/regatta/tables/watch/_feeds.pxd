"""The messages for the watchers of a table: encoded once for all that selected the same keys.

A feed has the messages that some of its watchers are yet to get. A watcher is a position in them, so
that it needs no queue.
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
    Selection selection         # its bytes follow this struct
    uint32_t hash
    uint32_t count              # of watchers
    bint is_prefix              # selects all keys that begin with selection.key
    Feed *next                  # in its bucket
    Feed *matched               # the next one that selects the same key, see feeds_match
    Link ranges                 # in Feeds.ranges, if it selects neither one key nor a prefix
    Link open                   # in Feeds.open, while a message is being written
    Link pending                # in Feeds.pending, while watchers are yet to get messages
    Link watchers               # those that have all messages come last
    Buffer messages             # with their prefixes
    uint64_t begin              # the position of the first one, in bytes since the feed was made
    size_t open_at              # where the message that is being written begins
    uint64_t revision           # of the last change in it
    uint64_t change_count       # of that revision so far, in this message and earlier ones
    uint64_t before             # everything up to this revision was sent before the first message

cdef struct Feeds:              # of a table; all zeroes but for the heads, see feeds_init
    Feed **buckets
    size_t bucket_count         # a power of two, or 0
    size_t count
    uint32_t[USER_KEY_MAX + 1] prefixes     # feeds with a prefix of each length
    size_t prefix_max           # no prefix was longer
    Link ranges
    Link open
    Link pending
    uint8_t[INCARNATION_SIZE] incarnation   # of the table, for resume tokens

cdef void feeds_init(Feeds *feeds) noexcept nogil
# Return the feed of a selection, and make it if there is none. NULL if there is no memory.
cdef Feed *feeds_get(Feeds *feeds, const Selection *selection) noexcept nogil
# Free a feed without watchers.
cdef void feeds_remove(Feeds *feeds, Feed *feed) noexcept nogil
# Free the buckets once all feeds are removed.
cdef void feeds_free(Feeds *feeds) noexcept nogil
# Return the first feed that selects a key; the others follow by *matched*.
cdef Feed *feeds_match(Feeds *feeds, Slice key) noexcept nogil

# Return the position behind the last complete message.
cdef inline uint64_t feed_end(const Feed *feed) noexcept nogil:
    return feed.begin + feed.messages.size

# Begin a message unless one is being written. It may get a change of *size* bytes; *before* is the
# last revision before that of the change. Returns -1 if there is no memory.
cdef int feed_begin(Feeds *feeds, Feed *feed, size_t size, uint64_t revision,
                    uint64_t before) noexcept nogil
# Complete the message, which has all changes up to *revision*, unless *more* of that one follow.
cdef int feed_end_message(const Feeds *feeds, Feed *feed, uint64_t revision, bint more) noexcept nogil
# Forget the messages, which all watchers have.
cdef void feed_clear(Feed *feed) noexcept nogil
