"""The records of a backup: each has its size in 8 bytes, little-endian, and an encoded Command.

A command puts a pair, deletes a key or a range, or renews them. All commands in their order create
the table. A DUMMY may state the table's revision (`regatta.tables.backups.restored_revisions`).
"""
from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice

# Append a record of *type* COMMAND_PUT, COMMAND_DELETE, COMMAND_TOUCH or COMMAND_ADD_TTL. Returns ENOMEM
# if there is no memory, else 0.
cdef int record_add(Buffer *records, int type, Slice table, const Pair *pair, Slice range_end) noexcept nogil
