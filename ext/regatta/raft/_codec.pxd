"""The binary encoding of Raft messages and records: see proto/regatta/pb/raft.proto.

Encoding takes two passes: the first computes the size, and the second writes into a buffer of
exactly that size, so each entry's data is copied only once.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t

from regatta.base.wire._reader cimport Slice
from regatta.raft._message cimport Entry, Message

cdef enum:                      # limits per message
    ENTRIES_MAX = 1048576
    RESPONSES_MAX = 65536
    MEMBERS_MAX = 1024          # in each list of a ConfState
    CHANGES_MAX = 1024

# Raises ValueError for a list over its limit, and TypeError for a field of the wrong type.
cdef size_t message_size(Message message) except? 0
# Both write at *at* and return the end. The buffer must hold message_size or entry_size bytes,
# computed after the last modification.
cdef uint8_t *message_write(uint8_t *at, Message message) except NULL
cdef uint8_t *entry_write(uint8_t *at, Entry entry) except NULL

# Both copy the data, and raise MalformedMessage for invalid input.
cdef Message message_decode(Slice encoded)
cdef Entry entry_decode(Slice encoded)
