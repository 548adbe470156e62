"""Translates the table state of format 6, which logs, directories and older nodes may still use.

Format 6 has no metadata record. It stores the state of a followed table as positions of three
topics whose names are invalid in Kafka, marks a table that lacks its initial copy with an
incarnation of all one bits, and logs state changes as DUMMY commands.
``regatta.cluster.replica.format6`` writes these forms.
"""
from libc.stdint cimport uint8_t

from regatta.base.wire._command cimport Command, Source
from regatta.base.wire._table_meta cimport TableMeta

# Return whether a source holds table state rather than the position of a Kafka topic.
cdef bint is_state_source(const Source *source) noexcept nogil
# Merge the table state in a source into *meta*; do nothing for a Kafka topic.
cdef void meta_upgrade(const Source *source, TableMeta *meta) noexcept nogil
# Like meta_upgrade, for a source whose stored record is damaged: the table must stop following.
cdef void meta_upgrade_damaged(const Source *source, TableMeta *meta) noexcept nogil
# If the incarnation marks a table that lacks its initial copy, zero it and record that in *meta*.
cdef void incarnation_upgrade(uint8_t *incarnation, TableMeta *meta) noexcept nogil
# Translate a command in a table's log to its current type and arguments.
cdef void command_upgrade(Command *command) noexcept nogil
# Translate the PUT in the catalogue's log that creates a table.
cdef void creation_upgrade(Command *command) noexcept nogil
