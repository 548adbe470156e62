# This module is compiled, since it runs for every record.
cimport cython


@cython.final
cdef class RecordDecoder:
    cdef object _settings, _read_key, _read_value, _key_fields, _placeholders, _has_placeholder
    cdef object _source, _source_table
    cdef bint _is_inspecting, _is_debezium, _is_key_in_value, _keeps_deleted, _uses_earlier_records
    cdef Py_ssize_t _key_bytes_max
    cdef set _faults

    @cython.locals(size=Py_ssize_t, value_bytes_max=Py_ssize_t, response_bytes=Py_ssize_t)
    cdef _decode(self, found, keys, values, given, obsolete)
    cdef tuple _pair(self, bytes key, bytes value)
    cdef _row_of(self, content)
