"""Builds the load clients' requests and checks the responses.

Key *n* of a family is "<family><n in 12 digits>", and its value repeats the key's last eight
digits, unless the family lists its values. A response can therefore be checked by itself, and a
Put never changes a value. etcd's messages are the same, except that they have no table and some
field numbers differ.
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
    PATTERN_BYTES = 8           # key suffix that is repeated in the value
    PREFIX_BYTES = 5            # gRPC message prefix
    TABLE_BYTES_MAX = 127
    # A request without its table and value: tags, lengths, up to three keys.
    REQUEST_BYTES_MAX = 128

cdef struct Spec:
    uint8_t[TABLE_BYTES_MAX] table
    size_t table_size
    uint8_t[FAMILY_BYTES] family
    size_t value_size           # with *values*: the largest
    const Slice *values         # key n has value n % value_count; NULL for repeated digits
    size_t value_count
    uint64_t ttl_ms             # of written keys; 0: no TTL
    uint64_t revision           # to read at; 0: the newest
    uint64_t written_after      # with a revision: keys that are read must be newer than this one
    uint32_t pair_count         # keys per range; 0: a single-key read
    bint linearizable
    bint snappy
    bint etcd


cdef inline object spec_list_values(Spec *spec, tuple values):
    """Give a family listed values, if there are any. Returns an object that must outlive *spec*."""
    cdef bytearray scratch = bytearray(len(values) * sizeof(Slice))
    cdef Slice *slices = <Slice *><char *>scratch
    cdef Py_ssize_t i
    for i in range(len(values)):
        slices[i] = Slice(<const uint8_t *><char *>values[i], len(values[i]))
    if values:
        spec.values, spec.value_count, spec.value_size = slices, len(values), max(map(len, values))
    return scratch, values


cdef inline size_t value_size_of(const Spec *spec, uint64_t number) noexcept nogil:
    return spec.value_size if spec.values == NULL else spec.values[number % spec.value_count].size


cdef inline uint32_t read_u32(const uint8_t *at) noexcept nogil:
    return <uint32_t>at[0] << 24 | <uint32_t>at[1] << 16 | <uint32_t>at[2] << 8 | at[3]


cdef inline void write_u32(uint8_t *at, size_t value) noexcept nogil:
    at[0], at[1] = value >> 24 & 0xFF, value >> 16 & 0xFF
    at[2], at[3] = value >> 8 & 0xFF, value & 0xFF


cdef inline void write_prefix(uint8_t *at, bint is_compressed, size_t size) noexcept nogil:
    """Write the gRPC prefix of a message of *size* bytes."""
    at[0] = is_compressed
    write_u32(at + 1, size)


cdef inline size_t message_size(const uint8_t *prefix) noexcept nogil:
    return read_u32(prefix + 1)


cdef inline int parse_status(const uint8_t *value, size_t size) noexcept nogil:
    """Return the code in a grpc-status header."""
    cdef int status = 0
    cdef size_t i
    for i in range(min(size, <size_t>3)):
        status = 10 * status + value[i] - c'0'
    return status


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
    """Begin the field after the key: the range end or the value."""
    return field_begin(at, 0x12 if spec.etcd else 0x1A, size)


cdef inline size_t write_range(uint8_t *to, const Spec *spec, uint32_t number) noexcept nogil:
    """Write a RangeRequest; return its size."""
    cdef uint8_t *at = begin_request(to, spec, number)
    if spec.pair_count:
        at = begin_second(at, spec, KEY_BYTES)
        key_write(at, spec, <uint64_t>number + spec.pair_count)
        at += KEY_BYTES
    if spec.linearizable != spec.etcd:      # etcd reads are linearizable by default
        at[0], at[1] = 0x38 if spec.etcd else 0x28, 1
        at += 2
    if spec.revision and spec.etcd:
        at[0] = 0x20
        at = varint_write(at + 1, spec.revision)
    elif spec.revision:
        at[0], at[1] = 0xA0, 0x06
        at = varint_write(at + 2, spec.revision)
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
    at = begin_second(at, spec, value_size_of(spec, number))
    if spec.values != NULL:
        done = value_size_of(spec, number)
        memcpy(at, spec.values[number % spec.value_count].data, done)
    while spec.values == NULL and done < spec.value_size:
        part = min(spec.value_size - done, <size_t>PATTERN_BYTES)
        memcpy(at + done, pattern, part)
        done += part
    return <size_t>(write_ttl(at + done, spec) - to)


cdef inline bint is_value(const Slice *value, const Spec *spec, const uint8_t *pattern) noexcept nogil:
    # If a value starts with the pattern and equals itself shifted by eight bytes, it repeats it.
    if value.size != spec.value_size or memcmp(value.data, pattern, min(value.size, <size_t>PATTERN_BYTES)):
        return False
    return value.size <= PATTERN_BYTES or not memcmp(
        value.data, value.data + PATTERN_BYTES, value.size - PATTERN_BYTES)


cdef inline bint is_listed_value(const Slice *value, const Spec *spec, uint64_t number) noexcept nogil:
    cdef const Slice *listed = &spec.values[number % spec.value_count]
    return value.size == listed.size and not memcmp(value.data, listed.data, listed.size)


cdef inline const char *check_pair(Slice pair, const Spec *spec, uint64_t number) noexcept nogil:
    cdef uint8_t[KEY_BYTES] expected
    cdef bint key_seen = False, value_seen = spec.value_size == 0
    cdef uint64_t written = 0
    cdef Field field
    cdef int code = field_next(&pair, &field)
    key_write(expected, spec, number)
    while code > 0:
        if field.kind == KIND_BYTES and field.number == 1:
            if field.bytes.size != KEY_BYTES or memcmp(field.bytes.data, expected, KEY_BYTES):
                return b"wrong key"
            key_seen = True
        elif field.kind == KIND_BYTES and field.number == (5 if spec.etcd else 4):
            if not (is_value(&field.bytes, spec, expected + KEY_BYTES - PATTERN_BYTES) if spec.values == NULL
                    else is_listed_value(&field.bytes, spec, number)):
                return b"wrong value"
            value_seen = True
        elif field.kind == KIND_VARINT and field.number == 3:
            written = field.value
        code = field_next(&pair, &field)
    if code < 0 or not key_seen or not value_seen:
        return b"missing key or value"
    if spec.revision and not spec.written_after < written <= spec.revision:
        return b"wrong version"
    return NULL


cdef inline const char *check_range(Slice response, const Spec *spec,
                                    uint32_t number) noexcept nogil:
    """Return a description of the error in a RangeResponse, or NULL."""
    cdef uint64_t wanted = spec.pair_count if spec.pair_count else 1
    cdef uint64_t count = 0, counted = 0
    cdef uint32_t first = 2 if spec.etcd else 3     # the first field number after the header
    cdef const char *fault
    cdef Field field
    cdef int code = field_next(&response, &field)
    while code > 0:
        if field.kind == KIND_BYTES and field.number == first:
            fault = check_pair(field.bytes, spec, number + count)
            if fault != NULL:
                return fault
            count += 1
        elif field.kind == KIND_VARINT and field.number == first + 1 and field.value:
            return b"truncated range"
        elif field.kind == KIND_VARINT and field.number == first + 2:
            counted = field.value
        code = field_next(&response, &field)
    if code < 0:
        return b"malformed message"
    if count != wanted or counted != wanted:
        return b"wrong number of keys"
    return NULL


cdef inline const char *check_put(Slice response) noexcept nogil:
    """Return a description of the error in a PutResponse, or NULL. It must have a revision."""
    cdef Field field
    cdef Slice header
    if field_next(&response, &field) != 1 or field.number != 1 or field.kind != KIND_BYTES:
        return b"missing header"
    header = field.bytes
    while field_next(&header, &field) == 1:
        if field.number == 3 and field.kind == KIND_VARINT and field.value > 0:
            return NULL
    return b"missing revision"
