"""Sorts the encoded keys of a range without the GIL. See the .pyi stub for documentation."""
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.stdlib cimport qsort

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._bytes cimport bytes_of
from regatta.base.wire._reader cimport KIND_BYTES, Field, Slice, field_next
from regatta.base.wire._sized cimport head_write, message_field_size
from regatta.storage._etcd_range cimport ETCD_KVS_FIELD
from regatta.storage._scan cimport compare_bytes

cdef enum:
    VALUE_FIELD = 5             # of a KeyValue

cdef uint32_t[5] SORTED_FIELDS = [1, 4, 2, 3, VALUE_FIELD]      # by sort target

cdef struct SortedPair:
    Slice encoded
    Slice value_field           # within *encoded*, with its tag; empty for none
    Slice text                  # the sorted field is either this or the number
    int64_t number
    int sign                    # -1 in descending order
    size_t position


def sort_pairs(list pages not None, size_t target, bint is_descending, size_t limit, bint keys_only):
    cdef Buffer pairs = [NULL, 0, 0], out = [NULL, 0, 0]
    cdef uint32_t number = SORTED_FIELDS[min(target, <size_t>4)]
    cdef int failed = 0
    cdef size_t count
    cdef Slice page
    cdef bytes encoded
    try:
        for encoded in pages:
            page = Slice(<const uint8_t *><char *>encoded, len(encoded))
            with nogil:
                failed = failed or add_pairs(&pairs, page, number, -1 if is_descending else 1)
        with nogil:
            count = pairs.size // sizeof(SortedPair)
            if count:
                qsort(pairs.data, count, sizeof(SortedPair), compare)
            count = min(count, limit or count)
            failed = failed or write_pairs(&out, <const SortedPair *>pairs.data, count, keys_only)
        if failed:
            raise MemoryError
        return bytes_of(&out)
    finally:
        buffer_free(&pairs)
        buffer_free(&out)


cdef int add_pairs(Buffer *pairs, Slice page, uint32_t number, int sign) noexcept nogil:
    cdef const uint8_t *start
    cdef SortedPair pair
    cdef Field field
    cdef Slice rest
    while field_next(&page, &field) == 1:
        if field.number != ETCD_KVS_FIELD or field.kind != KIND_BYTES:
            continue
        rest, start = field.bytes, field.bytes.data
        pair = SortedPair(rest, Slice(start, 0), Slice(NULL, 0), 0, sign, pairs.size)
        while field_next(&rest, &field) == 1:
            if field.number == number and field.kind == KIND_BYTES:
                pair.text = field.bytes
            elif field.number == number:
                pair.number = <int64_t>field.value
            if field.number == VALUE_FIELD:
                pair.value_field = Slice(start, rest.data - start)
            start = rest.data
        if buffer_append(pairs, &pair, sizeof(pair)) < 0:
            return -1
    return 0


cdef int compare(const void *left, const void *permission) noexcept nogil:
    cdef const SortedPair *one = <const SortedPair *>left
    cdef const SortedPair *other = <const SortedPair *>permission
    cdef int order = ((one.number > other.number) - (one.number < other.number)
                      or compare_bytes(one.text.data, one.text.size, other.text.data, other.text.size))
    return one.sign * ((order > 0) - (order < 0)) or (one.position > other.position) - (one.position < other.position)


cdef int write_pairs(Buffer *out, const SortedPair *pairs, size_t count, bint keys_only) noexcept nogil:
    cdef size_t i, before, omitted
    cdef Slice encoded
    for i in range(count):
        encoded, omitted = pairs[i].encoded, pairs[i].value_field.size if keys_only else 0
        before = pairs[i].value_field.data - encoded.data
        if buffer_reserve(out, message_field_size(encoded.size)) < 0:
            return -1
        out.size = head_write(out.data + out.size, ETCD_KVS_FIELD, encoded.size - omitted) - out.data
        buffer_append(out, encoded.data, before)
        buffer_append(out, encoded.data + before + omitted, encoded.size - before - omitted)
    return 0
