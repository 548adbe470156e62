"""The binary encoding of Raft messages and records: see proto/regatta/pb/raft.proto.

Encoding takes two passes: one computes the size, the other writes into a buffer of just that size.
So an entry's data is copied once.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t

from regatta.base.wire._reader cimport Slice
from regatta.raft._message cimport Entry, Message

cdef enum:                      # limits of one message
    ENTRIES_MAX = 1048576
    RESPONSES_MAX = 65536
    MEMBERS_MAX = 1024          # in each list of a ConfState
    CHANGES_MAX = 1024

# Raises ValueError for a list over its bound, TypeError for a field of the wrong type.
cdef size_t message_size(Message message) except? 0
# Both write at *at* and return the end. The buffer must have message_size or entry_size bytes,
# computed since the last change.
cdef uint8_t *message_write(uint8_t *at, Message message) except NULL
cdef uint8_t *entry_write(uint8_t *at, Entry entry) except NULL

# Both copy the data, and raise MalformedMessage.
cdef Message message_decode(Slice encoded)
cdef Entry entry_decode(Slice encoded)
