"""Translates the table state of format 6, which logs, directories and older nodes may still have.

Format 6 has no metadata record. It keeps the state of a followed table as positions of three topics
with names that Kafka doesn't allow, marks a table without its first copy by an incarnation of all one
bits, and logs changes of state as DUMMY commands. ``regatta.cluster.replica.format6`` writes these forms.
"""
from libc.stdint cimport uint8_t

from regatta.base.wire._command cimport Command, Source
from regatta.base.wire._table_meta cimport TableMeta

# Return whether a source has table state, and not the position of a Kafka topic.
cdef bint is_state_source(const Source *source) noexcept nogil
# Add the state in a source to *meta*; do nothing for a Kafka topic.
cdef void meta_upgrade(const Source *source, TableMeta *meta) noexcept nogil
# Likewise for a source whose stored record is damaged: the table must not continue to follow.
cdef void meta_upgrade_damaged(const Source *source, TableMeta *meta) noexcept nogil
# Replace the incarnation that marks a table without its first copy by zeroes, and set *meta* instead.
cdef void incarnation_upgrade(uint8_t *incarnation, TableMeta *meta) noexcept nogil
# Give a command of a table's log its current type and arguments.
cdef void command_upgrade(Command *command) noexcept nogil
# Likewise for the PUT that creates a table in the catalogue's log.
cdef void creation_upgrade(Command *command) noexcept nogil
