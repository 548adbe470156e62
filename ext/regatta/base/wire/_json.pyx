"""Measures JSON texts, decodes base64, and encodes key-value pairs as JSON, without the GIL."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy, memset, strlen

from regatta.base.wire._buffer cimport buffer_reserve
from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, Slice, field_next

cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL

cdef enum:
    BREAK = 64                  # in DIGITS: a line break, which is skipped
    FOREIGN = 65                # in DIGITS: not a base64 character
    # Values in ESCAPES other than letters.
    PLAIN = 0
    WIDE = 1                    # the first byte of a non-ASCII character
    CONTROL = 2                 # not allowed in text
    # Field numbers of a KeyValue.
    KEY = 1
    CREATE_REVISION = 2
    MOD_REVISION = 3
    VALUE = 4
    EXPIRY = 100
    # Field numbers of a Change.
    PUT = 1
    DELETED = 2
    RANGE_END = 3
    REVISION = 4
    EXPIRED = 5
    PREVIOUS = 6
    # Field numbers of etcd's KeyValue.
    ETCD_VALUE = 5
    ETCD_LEASE = 6

cdef const char *LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
cdef const char *ETCD_NAMES[7]
ETCD_NAMES[:] = ["", '"key', '"create_revision":"', '"mod_revision":"', '"version":"', '"value', '"lease":"']
cdef uint8_t[256] DIGITS
cdef uint8_t[256] ESCAPES       # for each byte, the letter of its JSON escape sequence


cdef struct Measures:
    size_t values
    size_t depth
    size_t converted            # number of escapes and non-ASCII bytes
    size_t number_bytes         # length of the longest number or literal


cdef int prepare() except -1:
    cdef size_t position
    memset(DIGITS, FOREIGN, sizeof(DIGITS))
    for position in range(64):
        DIGITS[<uint8_t>LETTERS[position]] = <uint8_t>position
    DIGITS[c"-"], DIGITS[c"_"] = DIGITS[c"+"], DIGITS[c"/"]
    DIGITS[c"\n"] = DIGITS[c"\r"] = BREAK
    for position in range(256):
        ESCAPES[position] = WIDE if position >= 0x80 else CONTROL if position < 0x20 else PLAIN
    ESCAPES[0x7F] = CONTROL
    ESCAPES[c'"'], ESCAPES[c"\\"] = c'"', c"\\"
    ESCAPES[c"\n"], ESCAPES[c"\r"], ESCAPES[c"\t"] = c"n", c"r", c"t"
    return 0


prepare()


def measure(bytes body not None):
    cdef Measures found
    cdef Slice rest
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(body), PyBytes_GET_SIZE(body)
    with nogil:
        body_measure(rest, &found)
    return found.values, found.depth, found.converted, found.number_bytes


cdef void body_measure(Slice rest, Measures *found) noexcept nogil:
    cdef const uint8_t *at = rest.data
    cdef const uint8_t *end = at + rest.size
    cdef size_t depth = 0, word = 0
    cdef uint8_t byte
    memset(found, 0, sizeof(Measures))
    found.values = 1
    while at < end:
        byte = at[0]
        at += 1
        if byte == c'"':
            at = string_skip(at, end, &found.converted)
        elif byte == c"," or byte == c"[" or byte == c"{":
            found.values += 1
            depth += byte != c","
            found.depth = max(found.depth, depth)
        elif byte == c"]" or byte == c"}":
            depth -= depth > 0
        elif byte > c" " and byte != c":":
            found.converted += byte >> 7
            word += 1
            found.number_bytes = max(found.number_bytes, word)
            continue
        word = 0


cdef const uint8_t *string_skip(const uint8_t *at, const uint8_t *end,
                                size_t *converted) noexcept nogil:
    """Return the address just past the string's closing quote."""
    cdef uint8_t byte
    while at < end:
        byte = at[0]
        at += 1
        if byte == c'"':
            return at
        if byte == c"\\":
            converted[0] += 1
            at += at < end
        converted[0] += byte >> 7
    return at


def base64_decode(str text not None):
    cdef Py_ssize_t size, fault
    cdef object encoded
    cdef const char *data
    cdef bytes decoded
    cdef uint8_t *start
    cdef uint8_t *stop
    if text.isascii():
        data = PyUnicode_AsUTF8AndSize(text, &size)
    else:
        encoded = text.encode("utf-8", "surrogatepass")
        data, size = PyBytes_AS_STRING(encoded), PyBytes_GET_SIZE(encoded)
    decoded = PyBytes_FromStringAndSize(NULL, size // 4 * 3 + 3)
    start = <uint8_t *>PyBytes_AS_STRING(decoded)
    with nogil:
        stop = letters_decode(<const uint8_t *>data, size, start, &fault)
    return (None, fault) if stop == NULL else (decoded[:stop - start], 0)


cdef uint8_t *letters_decode(const uint8_t *data, Py_ssize_t size, uint8_t *at,
                             Py_ssize_t *fault) noexcept nogil:
    """Decode base64. Returns the end of the output, or NULL with the error position in *fault*."""
    cdef uint32_t bits = 0
    cdef Py_ssize_t count = 0, padding = 0, index
    cdef uint8_t digit
    fault[0] = 0
    for index in range(size):
        digit = DIGITS[data[index]]
        if digit == BREAK:
            continue
        if digit == FOREIGN:
            if data[index] != c"=":
                padding = size      # an invalid padding length, which fails below
                break
            padding += 1
            continue
        if padding:
            padding = size
            break
        bits = bits << 6 | digit
        count += 1
        if count & 3 == 0:
            at[0], at[1], at[2] = <uint8_t>(bits >> 16), <uint8_t>(bits >> 8), <uint8_t>bits
            at += 3
    if count & 3 == 1 or (padding and padding != -count & 3):
        fault[0] = count
        return NULL
    if count & 3 == 2:
        at[0] = <uint8_t>(bits >> 4)
        at += 1
    elif count & 3 == 3:
        at[0], at[1] = <uint8_t>(bits >> 10), <uint8_t>(bits >> 2)
        at += 2
    return at


# -- text ----------------------------------------------------------------------------------------

def is_text(bytes data not None):
    cdef Slice whole
    cdef Py_ssize_t size
    whole.data, whole.size = <const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data)
    with nogil:
        size = text_size(whole)
    return size >= 0


cdef Py_ssize_t text_size(Slice data) noexcept nogil:
    """Return the size of *data* as a JSON string, or -1 if it is not text (see is_text)."""
    cdef const uint8_t *at = data.data
    cdef const uint8_t *end = at + data.size
    cdef Py_ssize_t escapes = 0
    cdef uint8_t escape
    cdef int size
    while at < end:
        escape = ESCAPES[at[0]]
        size = 1
        if escape == WIDE:
            size = character_size(at, end)
        elif escape != PLAIN:
            escapes += 1
        if size == 0 or escape == CONTROL:
            return -1
        at += size
    return data.size + escapes


cdef int character_size(const uint8_t *at, const uint8_t *end) noexcept nogil:
    """Return the size of a non-ASCII character, or 0 if it is not valid UTF-8."""
    cdef uint8_t first = at[0]
    cdef int size = 4 if first >= 0xF0 else 3 if first >= 0xE0 else 2
    cdef int position
    if first < 0xC2 or first > 0xF4 or end - at < size:
        return 0
    for position in range(1, size):
        if at[position] & 0xC0 != 0x80:
            return 0
    # Overlong encodings, surrogates, and code points above U+10FFFF.
    if ((first == 0xE0 and at[1] < 0xA0) or (first == 0xED and at[1] > 0x9F)
            or (first == 0xF0 and at[1] < 0x90) or (first == 0xF4 and at[1] > 0x8F)):
        return 0
    return size


# -- key-value pairs -----------------------------------------------------------------------------

cdef struct Change:
    bint is_put
    Pair put
    Slice deleted
    Slice range_end
    int64_t revision
    bint expired
    bint has_previous
    Pair previous


cdef enum ItemKind:
    OF_PAIRS
    OF_CHANGES
    OF_ETCD_PAIRS


cdef struct Output:
    uint8_t *at                 # the end of the output
    ItemKind kind               # of the list's items
    bint as_lines               # end each item with a line break, instead of separating by commas
    bint counts                 # dry run: only advance *at*
    bint as_text                # write valid text as a string, not as base64
    bint defaults               # also write default values
    bint any_before             # the current object already has members


def has_field(bytes message not None, uint32_t number):
    cdef Slice rest
    cdef Field field
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(message), PyBytes_GET_SIZE(message)
    while field_next(&rest, &field) == 1:
        if field.number == number:
            return True
    return False


def without_field(bytes message not None, uint32_t number):
    cdef Slice rest
    cdef Field field
    cdef bytes found = PyBytes_FromStringAndSize(NULL, PyBytes_GET_SIZE(message))
    cdef uint8_t *start = <uint8_t *>PyBytes_AS_STRING(found)
    cdef uint8_t *at = start
    cdef const uint8_t *begin
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(message), PyBytes_GET_SIZE(message)
    with nogil:
        begin = rest.data
        while field_next(&rest, &field) == 1:
            if field.number != number:
                memcpy(at, begin, rest.data - begin)
                at += rest.data - begin
            begin = rest.data
    return found[:at - start]


def fields_in(bytes message not None, uint32_t number):
    cdef Slice rest
    cdef Field field
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(message), PyBytes_GET_SIZE(message)
    found = []
    while field_next(&rest, &field) == 1:
        if field.number == number and field.kind == KIND_BYTES:
            found.append(field.bytes.data[:field.bytes.size])
    return found


def last_field(bytes message not None, uint32_t number):
    cdef Slice rest, last = Slice(NULL, 0)
    cdef Field field
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(message), PyBytes_GET_SIZE(message)
    with nogil:
        while field_next(&rest, &field) == 1:
            if field.number == number and field.kind == KIND_BYTES:
                last = field.bytes
    return PyBytes_FromStringAndSize(<const char *>last.data, last.size)


cdef int append_pairs(Buffer *buffer, Slice message, uint32_t number, bint as_text,
                      bint defaults) noexcept nogil:
    cdef Output out
    out.as_text, out.defaults, out.kind, out.as_lines = as_text, defaults, OF_PAIRS, False
    if buffer_reserve(buffer, list_size(&out, message, number) + 1) < 0:
        return -1
    out.at = buffer.data + buffer.size
    list_write(&out, message, number)
    buffer.size = out.at - buffer.data
    return 0


def pairs_encode(bytes head not None, bytes message not None, uint32_t number, bytes tail not None,
                 bint as_text=False, bint defaults=False):
    return list_encode(head, message, number, tail, as_text, defaults, OF_PAIRS, False)


def changes_encode(bytes head not None, bytes message not None, uint32_t number,
                   bytes tail not None, bint as_text=False, bint defaults=False):
    return list_encode(head, message, number, tail, as_text, defaults, OF_CHANGES, False)


def etcd_pairs_encode(bytes head not None, bytes message not None, uint32_t number, bytes tail not None):
    return list_encode(head, message, number, tail, False, False, OF_ETCD_PAIRS, False)


def pairs_encode_lines(bytes message not None, uint32_t number, bint as_text, bint defaults):
    return list_encode(b"", message, number, b"", as_text, defaults, OF_PAIRS, True)


cdef bytes list_encode(bytes head, bytes message, uint32_t number, bytes tail, bint as_text,
                       bint defaults, ItemKind kind, bint as_lines):
    cdef Slice whole
    cdef Py_ssize_t head_size = PyBytes_GET_SIZE(head), tail_size = PyBytes_GET_SIZE(tail)
    cdef Output out
    cdef size_t size
    cdef bytes found
    whole.data, whole.size = <const uint8_t *>PyBytes_AS_STRING(message), PyBytes_GET_SIZE(message)
    out.as_text, out.defaults, out.kind, out.as_lines = as_text, defaults, kind, as_lines
    with nogil:
        size = list_size(&out, whole, number)
    found = PyBytes_FromStringAndSize(NULL, head_size + size + tail_size)
    out.at = <uint8_t *>PyBytes_AS_STRING(found)
    memcpy(out.at, PyBytes_AS_STRING(head), head_size)
    out.at += head_size
    with nogil:
        list_write(&out, whole, number)
    memcpy(out.at, PyBytes_AS_STRING(tail), tail_size)
    return found


cdef size_t list_size(Output *out, Slice message, uint32_t number) noexcept nogil:
    """Return how many bytes list_write writes."""
    out.counts, out.at = True, <uint8_t *>message.data      # the dry run can start at any address
    list_write(out, message, number)
    out.counts = False
    return out.at - message.data


cdef void list_write(Output *out, Slice rest, uint32_t number) noexcept nogil:
    cdef bint first = True
    cdef Field field
    cdef Pair pair
    cdef Change change
    while field_next(&rest, &field) == 1:
        if field.number != number or field.kind != KIND_BYTES:
            continue
        if not first and not out.as_lines:
            put(out, ",")
        first = False
        if out.kind == OF_CHANGES:
            change_read(field.bytes, &change)
            change_write(out, &change)
        elif out.kind == OF_ETCD_PAIRS:
            etcd_pair_write(out, field.bytes)
        else:
            pair_read(field.bytes, &pair)
            pair_write(out, &pair)
        if out.as_lines:
            put(out, "\n")


cdef void pair_read(Slice message, Pair *pair) noexcept nogil:
    cdef Field field
    memset(pair, 0, sizeof(Pair))
    while field_next(&message, &field) == 1:
        if field.kind == KIND_BYTES:
            if field.number == KEY:
                pair.key = field.bytes
            elif field.number == VALUE:
                pair.value = field.bytes
        elif field.kind == KIND_VARINT:
            if field.number == CREATE_REVISION:
                pair.create_revision = <int64_t>field.value
            elif field.number == MOD_REVISION:
                pair.mod_revision = <int64_t>field.value
            elif field.number == EXPIRY:
                pair.deadline_ms = <int64_t>field.value


cdef void pair_write(Output *out, const Pair *pair) noexcept nogil:
    put(out, "{")
    out.any_before = False
    bytes_write(out, '"key', pair.key)
    number_write(out, '"create_revision":"', pair.create_revision)
    number_write(out, '"mod_revision":"', pair.mod_revision)
    bytes_write(out, '"value', pair.value)
    number_write(out, '"deadline_ms":"', pair.deadline_ms)
    put(out, "}")


cdef void etcd_pair_write(Output *out, Slice message) noexcept nogil:
    cdef Field field
    put(out, "{")
    out.any_before = False
    while field_next(&message, &field) == 1:
        if field.kind == KIND_BYTES and field.number in (KEY, ETCD_VALUE):
            bytes_write(out, ETCD_NAMES[field.number], field.bytes)
        elif field.kind == KIND_VARINT and KEY < field.number <= ETCD_LEASE and field.number != ETCD_VALUE:
            number_write(out, ETCD_NAMES[field.number], <int64_t>field.value)
    put(out, "}")


cdef void change_read(Slice message, Change *change) noexcept nogil:
    cdef Field field
    memset(change, 0, sizeof(Change))
    while field_next(&message, &field) == 1:
        if field.kind == KIND_BYTES:
            if field.number == PUT:
                change.is_put = True
                pair_read(field.bytes, &change.put)
            elif field.number == DELETED:
                change.deleted = field.bytes
            elif field.number == RANGE_END:
                change.range_end = field.bytes
            elif field.number == PREVIOUS:
                change.has_previous = True
                pair_read(field.bytes, &change.previous)
        elif field.kind == KIND_VARINT and field.number == REVISION:
            change.revision = <int64_t>field.value
        elif field.kind == KIND_VARINT and field.number == EXPIRED:
            change.expired = field.value != 0


cdef void change_write(Output *out, const Change *change) noexcept nogil:
    put(out, "{")
    if change.is_put:
        put(out, '"put":')
        pair_write(out, &change.put)
    out.any_before = change.is_put
    bytes_write(out, '"deleted', change.deleted)
    bytes_write(out, '"range_end', change.range_end)
    number_write(out, '"revision":"', change.revision)
    if change.expired or out.defaults:
        name_write(out, '"expired":')
        put(out, "true" if change.expired else "false")
    if change.has_previous:
        name_write(out, '"prev_kv":')
        pair_write(out, &change.previous)
    put(out, "}")


cdef void put(Output *out, const char *text) noexcept nogil:
    cdef size_t size = strlen(text)
    if not out.counts:
        memcpy(out.at, text, size)
    out.at += size


cdef void name_write(Output *out, const char *name) noexcept nogil:
    if out.any_before:
        put(out, ",")
    out.any_before = True
    put(out, name)


cdef void bytes_write(Output *out, const char *name, Slice data) noexcept nogil:
    """Write an object member. *name* includes the opening quote, but not the closing one."""
    cdef Py_ssize_t size = text_size(data) if out.as_text else -1
    if data.size == 0 and not out.defaults:
        return
    name_write(out, name)
    if size >= 0:
        put(out, '_text":"')
        if not out.counts:
            text_write(out.at, data)
    else:
        put(out, '":"')
        size = (data.size + 2) // 3 * 4
        if not out.counts:
            letters_encode(out.at, data)
    out.at += size
    put(out, '"')


cdef void text_write(uint8_t *at, Slice data) noexcept nogil:
    cdef size_t index
    cdef uint8_t escape
    for index in range(data.size):
        escape = ESCAPES[data.data[index]]
        if escape > CONTROL:
            at[0], at[1] = c"\\", escape
            at += 2
        else:
            at[0] = data.data[index]
            at += 1


cdef void letters_encode(uint8_t *at, Slice data) noexcept nogil:
    cdef uint32_t bits
    cdef size_t index = 0, left
    while index < data.size:
        left = data.size - index
        bits = <uint32_t>data.data[index] << 16
        if left > 1:
            bits |= <uint32_t>data.data[index + 1] << 8
        if left > 2:
            bits |= data.data[index + 2]
        at[0], at[1] = LETTERS[bits >> 18], LETTERS[bits >> 12 & 63]
        at[2] = LETTERS[bits >> 6 & 63] if left > 1 else c"="
        at[3] = LETTERS[bits & 63] if left > 2 else c"="
        at += 4
        index += 3


cdef void number_write(Output *out, const char *name, int64_t number) noexcept nogil:
    cdef uint64_t left = <uint64_t>number
    cdef char[24] digits
    cdef int position = 23
    if number == 0 and not out.defaults:
        return
    if number < 0:
        left = -left
    digits[position] = 0
    while left or position == 23:
        position -= 1
        digits[position] = <char>(c"0" + left % 10)
        left //= 10
    if number < 0:
        position -= 1
        digits[position] = c"-"
    name_write(out, name)
    put(out, &digits[position])
    put(out, '"')
