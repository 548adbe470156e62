"""Zero-copy reader for the fields of protobuf messages."""
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t

from regatta.base.wire._varint cimport varint_read

cdef enum:
    KIND_VARINT = 0
    KIND_FIXED64 = 1
    KIND_BYTES = 2
    KIND_GROUP = 3              # proto2 only; skipped with its content
    KIND_GROUP_END = 4
    KIND_FIXED32 = 5

cdef enum:
    TAG_BYTES_MAX = 5           # protobuf rejects longer tags, even with small values
    GROUP_DEPTH_MAX = 100

cdef struct Slice:              # borrowed bytes
    const uint8_t *data         # not NUL-terminated
    size_t size                 # bytes

cdef struct Field:
    uint32_t number             # 1 and up
    int kind                    # one of KIND_*
    uint64_t value              # for KIND_VARINT
    Slice bytes                 # for KIND_BYTES


cdef inline int field_next(Slice *rest, Field *field) noexcept nogil:
    """Consume the next field of *rest*. Returns 1, 0 at the end, -1 if the bytes are malformed."""
    if rest.size == 0:
        return 0
    if read_field(rest, field) < 0 or field.kind == KIND_GROUP_END or field.number == 0:
        return -1
    if field.kind == KIND_GROUP and _skip_group(rest, field.number) < 0:
        return -1
    return 1


cdef inline int read_field(Slice *rest, Field *field) noexcept nogil:
    cdef const uint8_t *end = rest.data + rest.size
    cdef const uint8_t *at
    cdef uint64_t tag, length = 0
    at = varint_read(rest.data, end, &tag)
    if at == NULL or at - rest.data > TAG_BYTES_MAX or tag >> 32 != 0:
        return -1
    field.number = <uint32_t>(tag >> 3)
    field.kind = <int>(tag & 7)
    field.value = 0
    if field.kind == KIND_VARINT:
        at = varint_read(at, end, &field.value)
        if at == NULL:
            return -1
    elif field.kind == KIND_BYTES:
        at = varint_read(at, end, &length)
        if at == NULL:
            return -1
    elif field.kind == KIND_FIXED64:
        length = 8
    elif field.kind == KIND_FIXED32:
        length = 4
    elif field.kind > KIND_FIXED32:
        return -1
    if length > <uint64_t>(end - at):
        return -1
    field.bytes.data = at
    field.bytes.size = <size_t>length
    rest.data = at + length
    rest.size = <size_t>(end - rest.data)
    return 0


cdef inline int64_t fields_left(Slice message, int64_t left) noexcept nogil:
    """Subtract the number of a message's fields from *left*, including those in groups.

    Stops at -1, and at a malformed field.
    """
    cdef Field field
    while left >= 0 and message.size > 0 and read_field(&message, &field) == 0:
        left -= 1
    return left


cdef inline int _skip_group(Slice *rest, uint32_t number) noexcept nogil:
    # Groups may be nested; the end tag of each must have its number. Unlike protobuf 7.37, this
    # accepts the invalid field number 0 within groups, since logged transactions may have it.
    cdef uint32_t[GROUP_DEPTH_MAX] open_numbers
    cdef int depth = 1
    cdef Field field
    open_numbers[0] = number
    while depth > 0:
        if rest.size == 0 or read_field(rest, &field) < 0:
            return -1
        if field.kind == KIND_GROUP:
            if depth == GROUP_DEPTH_MAX:
                return -1
            open_numbers[depth] = field.number
            depth += 1
        elif field.kind == KIND_GROUP_END:
            depth -= 1
            if open_numbers[depth] != field.number:
                return -1
    return 0
