"""Backup records. Each is a size (8 bytes, little-endian) followed by an encoded Command.

A command puts a key, or deletes or renews a key or a range. Applying all commands in order rebuilds
the table. A DUMMY may carry the table's revision (`regatta.tables.backups.restored_revisions`),
or be a marker, which precedes the records of one revision. A restore skips markers.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice

# Append a record of *type* COMMAND_PUT, COMMAND_DELETE, COMMAND_TOUCH or COMMAND_ADD_TTL. Returns
# ENOMEM if out of memory, else 0.
cdef int record_add(Buffer *records, int type, Slice table, const Pair *pair, Slice range_end) noexcept nogil
# Append the marker of a revision; *written_ms* is 0 if unknown. Returns ENOMEM or 0.
cdef int marker_add(Buffer *records, uint64_t revision, uint64_t written_ms) noexcept nogil
