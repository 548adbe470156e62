# cython: language_level=3
"""Decodes records from buffers of exactly their size, so that a sanitizer sees every overrun."""
from libc.stdint cimport uint8_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_val
from regatta.storage._record cimport CHECKSUM_SIZE, Record, record_parse
from regatta.storage._zstd cimport SPARE_BYTES, Codec, Dictionary, decompress, dictionary_close, dictionary_open

cdef Codec codec


def value_of(bytes stored not None, bytes content not None):
    """Return the value of a compressed record without verifying a checksum, or None."""
    cdef MDB_val copy = MDB_val(len(stored), malloc(len(stored)))
    cdef uint8_t *value = NULL
    cdef Dictionary dictionary
    cdef Record record
    memcpy(copy.mv_data, <char *>stored, copy.mv_size)
    try:
        if (dictionary_open(&dictionary, Slice(content, len(content))) != 0 or record_parse(&copy, &record) != 0
                or record.frame.data == NULL):
            return None
        value = <uint8_t *>malloc(record.value.size + SPARE_BYTES)
        code = decompress(&codec, &dictionary, Slice(record.frame.data + CHECKSUM_SIZE, record.frame.size - CHECKSUM_SIZE),
                          value, record.value.size)
        return None if code else value[:record.value.size]
    finally:
        dictionary_close(&dictionary)
        free(value)
        free(copy.mv_data)
