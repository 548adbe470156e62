"""Reads the state of each table id's compression. See the stub."""
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._compression_state cimport conversion_load
from regatta.storage._damage cimport damage_covers
from regatta.storage._dictionaries cimport dictionary_exists
from regatta.storage._lmdb_h cimport MDB_NOTFOUND
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._table_owners cimport Owner, owner_find, owner_next, table_of
from regatta.storage._table_sizes cimport COMPRESSION_NONE, COMPRESSION_ON, Table

from typing import NamedTuple

from regatta.base import limits

cdef uint64_t table_bytes_min = limits.compressed_table_bytes_min


class CompressionState(NamedTuple):
    """The compression of a table id. See the stub."""

    name: bytes
    byte_count: int
    stored_bytes: int
    has_dictionary: bool
    is_on: bool
    is_converting: bool


def compression_of(ReadSnapshot snapshot not None, uint64_t table_id):
    cdef Owner owner
    cdef Slice position
    snapshot.check_open()
    cdef int code = owner_find(snapshot.txn, snapshot.environment.meta, table_id, &owner)
    if code == MDB_NOTFOUND or damage_covers(snapshot.environment.damage.words, table_id):
        return None
    check(code)
    code = conversion_load(snapshot.txn, table_id, &position)
    check(0 if code == MDB_NOTFOUND else code)
    cdef const Table *table = table_of(&owner)
    name = owner.record.group.name[:owner.record.group.name_size] if owner.letter == c'g' else b""
    return CompressionState(name, table.byte_count, table.stored_bytes, table.compression != COMPRESSION_NONE,
                            table.compression == COMPRESSION_ON, code == 0)


def has_dictionary(ReadSnapshot snapshot not None, uint64_t table_id):
    snapshot.check_open()
    cdef int code = dictionary_exists(snapshot.txn, table_id)
    check(0 if code == MDB_NOTFOUND else code)
    return code == 0


def compression_candidates(ReadSnapshot snapshot not None):
    cdef Owner owner
    cdef uint8_t letter
    cdef int code
    snapshot.check_open()
    found = []
    for letter in b"grc":
        owner.letter, owner.id, code = letter, 0, 0
        while code == 0:
            with nogil:
                code = _next_candidate(snapshot, &owner)
            if code == 0:
                found.append(table_of(&owner).id)
        check(0 if code == MDB_NOTFOUND else code)
    return found


cdef int _next_candidate(ReadSnapshot snapshot, Owner *owner) noexcept nogil:
    cdef const Table *table = table_of(owner)
    cdef int code = owner_next(snapshot.txn, snapshot.environment.meta, owner)
    while code == 0 and table.compression == COMPRESSION_NONE and table.byte_count < table_bytes_min:
        code = owner_next(snapshot.txn, snapshot.environment.meta, owner)
    return code
