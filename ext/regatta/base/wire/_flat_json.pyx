cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from libc.stdint cimport int64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp, memcpy

from regatta.base.wire._buffer cimport buffer_append, buffer_reserve
from regatta.base.wire._json cimport append_pairs, character_size, letters_decode
from regatta.base.wire._reader cimport Field, field_next
from regatta.base.wire._text cimport (
    append_decimal, append_text, hex_digit, text_skip, text_take, text_take_decimal,
    text_take_until,
)
from regatta.base.wire._writer cimport message_begin, message_end, write_varint


@cython.final
cdef class FlatSchema:
    def __cinit__(self, object members):
        cdef bytes name
        cdef FlatSchema schema
        cdef Member *member
        cdef dict bits = {}
        self.listed = list(members)
        self.members = <Member *>calloc(len(self.listed) + 1, sizeof(Member))
        if self.members == NULL:
            raise MemoryError
        for name, number, kind, schema in self.listed:
            member = &self.members[self.count]
            member.name.data, member.name.size = <uint8_t *>PyBytes_AS_STRING(name), len(name)
            member.number, member.kind, member.schema = number, kind, <void *>schema
            member.bit = bits.setdefault(number, 1 << len(bits))
            self.count += 1

    def __dealloc__(self):
        free(self.members)

    cdef bint decode(self, Slice json, Buffer *message) noexcept nogil:
        cdef const Member *member
        cdef uint64_t seen = 0
        if not take_token(&json, "{"):
            return False
        while seen == 0 or take_token(&json, ","):
            if not take_token(&json, '"'):
                return False
            member = self.find(text_take_until(&json, c'"'))
            if (member == NULL or seen & member.bit or not text_take(&json, '"')
                    or not take_token(&json, ":")):
                return False
            seen |= member.bit
            skip_space(&json)
            if not decode_value(&json, member, message):
                return False
        if not take_token(&json, "}"):
            return False
        skip_space(&json)
        return json.size == 0

    cdef const Member *find(self, Slice name) noexcept nogil:
        cdef size_t i
        for i in range(self.count):
            if (self.members[i].name.size == name.size
                    and memcmp(self.members[i].name.data, name.data, name.size) == 0):
                return &self.members[i]
        return NULL

    cdef int encode(self, Slice message, Buffer *json, bint as_text, bint defaults) noexcept nogil:
        cdef const Member *member
        cdef Field field
        cdef int failed = append_text(json, "{")
        cdef size_t begin = json.size, i
        for i in range(self.count):
            member = &self.members[i]
            if not find_field(message, member.number, &field) and (
                    not defaults or member.kind == OBJECT):
                continue
            failed |= append_text(json, '"' if json.size == begin else ',"')
            failed |= buffer_append(json, member.name.data, member.name.size)
            failed |= append_text(json, '":')
            if member.kind == OBJECT:
                failed |= (<FlatSchema>member.schema).encode(field.bytes, json, as_text, defaults)
            elif member.kind == PAIRS:
                failed |= append_text(json, "[")
                failed |= append_pairs(json, message, member.number, as_text, defaults)
                failed |= append_text(json, "]")
            elif member.kind == BOOLEAN:
                failed |= append_text(json, "true" if field.value else "false")
            else:
                failed |= append_integer(json, field.value, member.kind == SIGNED)
        return failed | append_text(json, "}")


cdef bint find_field(Slice message, uint32_t number, Field *field) noexcept nogil:
    """Find the first field with a number. If there is none, set the value to 0."""
    while field_next(&message, field) == 1:
        if field.number == number:
            return True
    field.value = 0
    return False


cdef int append_integer(Buffer *json, uint64_t value, bint is_signed) noexcept nogil:
    cdef bint is_negative = is_signed and <int64_t>value < 0
    cdef int failed = append_text(json, '"-' if is_negative else '"')
    failed |= append_decimal(json, 0 - value if is_negative else value)
    return failed | append_text(json, '"')


cdef inline void skip_space(Slice *rest) noexcept nogil:
    while rest.size and rest.data[0] in b" \t\r\n":
        text_skip(rest, 1)


cdef inline bint take_token(Slice *rest, const char *token) noexcept nogil:
    skip_space(rest)
    return text_take(rest, token)


cdef bint decode_value(Slice *rest, const Member *member, Buffer *message) noexcept nogil:
    cdef size_t mark
    if member.kind == BOOLEAN:
        if text_take(rest, "true"):
            return write_varint(message, member.number, 1) == 0
        return text_take(rest, "false")
    if member.kind == SIGNED or member.kind == UNSIGNED:
        return decode_integer(rest, member, message)
    # The decoded string is not longer than the rest of the JSON.
    if (not text_take(rest, '"') or message_begin(message, member.number, &mark) < 0
            or buffer_reserve(message, rest.size + 3) < 0):
        return False
    if not (decode_text(rest, message) if member.kind == TEXT else decode_base64(rest, message)):
        return False
    return text_take(rest, '"') and message_end(message, mark) == 0


cdef bint decode_integer(Slice *rest, const Member *member, Buffer *message) noexcept nogil:
    cdef bint is_quoted = text_take(rest, '"')
    cdef bint is_negative = member.kind == SIGNED and text_take(rest, "-")
    cdef uint64_t number
    if not text_take_decimal(rest, &number) or (is_quoted and not text_take(rest, '"')):
        return False
    return write_varint(message, member.number, 0 - number if is_negative else number) == 0


cdef bint decode_base64(Slice *rest, Buffer *message) noexcept nogil:
    cdef Slice letters = text_take_until(rest, c'"')
    cdef Py_ssize_t fault
    cdef size_t i
    cdef uint8_t *end
    for i in range(letters.size):
        if letters.data[i] < c" ":      # letters_decode skips line breaks, which JSON forbids
            return False
    end = letters_decode(letters.data, letters.size, message.data + message.size, &fault)
    if end == NULL:
        return False
    message.size = end - message.data
    return True


cdef bint decode_text(Slice *rest, Buffer *message) noexcept nogil:
    """Decode a string up to its closing quote."""
    cdef int size
    while rest.size and rest.data[0] != c'"':
        if text_take(rest, "\\"):
            if not decode_escape(rest, message):
                return False
            continue
        size = 1 if rest.data[0] < 0x80 else character_size(rest.data, rest.data + rest.size)
        if size == 0 or rest.data[0] < c" ":
            return False
        memcpy(message.data + message.size, rest.data, size)
        message.size += size
        text_skip(rest, size)
    return True


cdef bint decode_escape(Slice *rest, Buffer *message) noexcept nogil:
    """Decode the escape sequence after a backslash."""
    cdef const char *letters = '"\\/bfnrt'
    cdef const char *characters = '"\\/\b\f\n\r\t'
    cdef int i, digit, point = 0
    if text_take(rest, "u"):
        for _ in range(4):
            digit = hex_digit(rest.data[0]) if rest.size else -1
            if digit < 0:
                return False
            point = point << 4 | digit
            text_skip(rest, 1)
        return put_character(message, point)
    for i in range(8):
        if rest.size and rest.data[0] == letters[i]:
            text_skip(rest, 1)
            return put_character(message, characters[i])
    return False


cdef bint put_character(Buffer *message, int point) noexcept nogil:
    """Write a code point below U+10000 as UTF-8. Returns False for a surrogate."""
    cdef uint8_t *at = message.data + message.size
    if point < 0x80:
        at[0] = point
        message.size += 1
    elif point < 0x800:
        at[0], at[1] = 0xC0 | point >> 6, 0x80 | point & 0x3F
        message.size += 2
    else:
        at[0], at[1], at[2] = 0xE0 | point >> 12, 0x80 | point >> 6 & 0x3F, 0x80 | point & 0x3F
        message.size += 3
    return not 0xD800 <= point <= 0xDFFF
