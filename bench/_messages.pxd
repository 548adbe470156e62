"""What the load client asks and what it accepts for an answer.

Pair *n* of a family has the key "<family><n in 12 digits>", and as its value the key's last eight
digits over and over. So every answer tells whether it is the right one, and a Put stores what was
there before. etcd's messages are the same but for the table, which they lack, and for some numbers of
fields.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, memcpy

from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, Slice, field_next
from regatta.base.wire._varint cimport varint_write

cdef enum:
    FAMILY_BYTES = 4
    DIGIT_COUNT = 12
    KEY_BYTES = 16
    PATTERN_BYTES = 8           # of the key's end, repeated in the value
    PREFIX_BYTES = 5            # of gRPC, before each message
    TABLE_BYTES_MAX = 127
    # A request without its table and value: tags, lengths, up to three keys.
    REQUEST_BYTES_MAX = 128

cdef struct Spec:
    uint8_t[TABLE_BYTES_MAX] table
    size_t table_size
    uint8_t[FAMILY_BYTES] family
    size_t value_size
    uint64_t ttl_ms             # of pairs that are put; 0: they stay
    uint32_t pair_count         # of a range; 0 asks for one key by itself
    bint linearizable
    bint snappy
    bint etcd


cdef inline void key_write(uint8_t *at, const Spec *spec, uint64_t number) noexcept nogil:
    cdef int i
    memcpy(at, spec.family, FAMILY_BYTES)
    for i in range(KEY_BYTES - 1, FAMILY_BYTES - 1, -1):
        at[i] = <uint8_t>(c'0' + number % 10)
        number //= 10


cdef inline uint8_t *field_begin(uint8_t *at, uint8_t tag, size_t size) noexcept nogil:
    at[0] = tag
    return varint_write(at + 1, size)


cdef inline uint8_t *begin_request(uint8_t *at, const Spec *spec, uint32_t number) noexcept nogil:
    if not spec.etcd:
        at = field_begin(at, 0x0A, spec.table_size)
        memcpy(at, spec.table, spec.table_size)
        at += spec.table_size
    at = field_begin(at, 0x0A if spec.etcd else 0x12, KEY_BYTES)
    key_write(at, spec, number)
    return at + KEY_BYTES


cdef inline uint8_t *begin_second(uint8_t *at, const Spec *spec, size_t size) noexcept nogil:
    """Begin the field behind the key: the range's end, or the value."""
    return field_begin(at, 0x12 if spec.etcd else 0x1A, size)


cdef inline size_t write_range(uint8_t *to, const Spec *spec, uint32_t number) noexcept nogil:
    """Write a RangeRequest; return its size."""
    cdef uint8_t *at = begin_request(to, spec, number)
    if spec.pair_count:
        at = begin_second(at, spec, KEY_BYTES)
        key_write(at, spec, <uint64_t>number + spec.pair_count)
        at += KEY_BYTES
    if spec.linearizable != spec.etcd:      # etcd has to be told if it need not be
        at[0], at[1] = 0x38 if spec.etcd else 0x28, 1
        at += 2
    return <size_t>(at - to)


cdef inline uint8_t *write_ttl(uint8_t *at, const Spec *spec) noexcept nogil:
    if spec.ttl_ms == 0:
        return at
    at[0], at[1] = 0xA0, 0x06
    return varint_write(at + 2, spec.ttl_ms)


cdef inline size_t write_put(uint8_t *to, const Spec *spec, uint32_t number) noexcept nogil:
    """Write a PutRequest; return its size."""
    cdef uint8_t *at = begin_request(to, spec, number)
    cdef const uint8_t *pattern = at - PATTERN_BYTES
    cdef size_t done = 0, part
    at = begin_second(at, spec, spec.value_size)
    while done < spec.value_size:
        part = min(spec.value_size - done, <size_t>PATTERN_BYTES)
        memcpy(at + done, pattern, part)
        done += part
    return <size_t>(write_ttl(at + done, spec) - to)


cdef inline bint is_value(const Slice *value, const Spec *spec, const uint8_t *pattern) noexcept nogil:
    # A value that begins with the pattern and equals itself eight bytes on is the pattern all over.
    if value.size != spec.value_size or memcmp(value.data, pattern, min(value.size, <size_t>PATTERN_BYTES)):
        return False
    return value.size <= PATTERN_BYTES or not memcmp(
        value.data, value.data + PATTERN_BYTES, value.size - PATTERN_BYTES)


cdef inline const char *check_pair(Slice pair, const Spec *spec, uint64_t number) noexcept nogil:
    cdef uint8_t[KEY_BYTES] expected
    cdef bint key_seen = False, value_seen = spec.value_size == 0
    cdef Field field
    cdef int code = field_next(&pair, &field)
    key_write(expected, spec, number)
    while code > 0:
        if field.kind == KIND_BYTES and field.number == 1:
            if field.bytes.size != KEY_BYTES or memcmp(field.bytes.data, expected, KEY_BYTES):
                return b"another key"
            key_seen = True
        elif field.kind == KIND_BYTES and field.number == (5 if spec.etcd else 4):
            if not is_value(&field.bytes, spec, expected + KEY_BYTES - PATTERN_BYTES):
                return b"another value"
            value_seen = True
        code = field_next(&pair, &field)
    if code < 0 or not key_seen or not value_seen:
        return b"half a pair"
    return NULL


cdef inline const char *check_range(Slice answer, const Spec *spec, uint32_t number) noexcept nogil:
    """Return what is wrong with a RangeResponse, or NULL."""
    cdef uint64_t wanted = spec.pair_count if spec.pair_count else 1
    cdef uint64_t count = 0, counted = 0
    cdef uint32_t first = 2 if spec.etcd else 3     # of the fields behind the header
    cdef const char *fault
    cdef Field field
    cdef int code = field_next(&answer, &field)
    while code > 0:
        if field.kind == KIND_BYTES and field.number == first:
            fault = check_pair(field.bytes, spec, number + count)
            if fault != NULL:
                return fault
            count += 1
        elif field.kind == KIND_VARINT and field.number == first + 1 and field.value:
            return b"only a part of the pairs"
        elif field.kind == KIND_VARINT and field.number == first + 2:
            counted = field.value
        code = field_next(&answer, &field)
    if code < 0:
        return b"a malformed message"
    if count != wanted or counted != wanted:
        return b"another number of pairs"
    return NULL


cdef inline const char *check_put(Slice answer) noexcept nogil:
    """Return what is wrong with a PutResponse, or NULL: its header must hold a revision."""
    cdef Field field
    cdef Slice header
    if field_next(&answer, &field) != 1 or field.number != 1 or field.kind != KIND_BYTES:
        return b"no header"
    header = field.bytes
    while field_next(&header, &field) == 1:
        if field.number == 3 and field.kind == KIND_VARINT and field.value > 0:
            return NULL
    return b"no revision"
