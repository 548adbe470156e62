"""Converts JSON objects whose field names are known to puts, in bulk."""
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, memcpy

from regatta.base.wire._json cimport letters_decode
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._text cimport hex_digit
from regatta.cli.formats._words cimport WORD_BYTES, is_json_text, word_at
from regatta.cli.importers._scanner cimport Row, Scanner, ttl_read

cdef enum:
    # What a field is used for.
    KEY = 1
    VALUE = 2
    TTL = 4
    NAMES_MAX = 512
    DEPTH_MAX = 32

cdef struct Name:
    Slice text
    int uses
    bint is_base64
    uint64_t row_number         # of the last row that had it
    size_t follower             # the index of the name that came next in that row

cdef uint8_t[256] IS_PLAIN      # in a string, the byte stands for itself
cdef uint8_t[256] IS_BASE64
cdef uint8_t[256] UNESCAPED     # by the letter after a backslash; 0 if it is invalid
IS_PLAIN[:] = [byte >= 0x20 and byte not in b'"\\' for byte in range(256)]
IS_BASE64[:] = [bytes([byte]).isalnum() or byte in b"+/" for byte in range(256)]
UNESCAPED[:] = [dict(zip(b'"\\/bfnrt', b'"\\/\b\f\n\r\t')).get(byte, 0) for byte in range(256)]


cdef class JsonScanner(Scanner):
    cdef Name[NAMES_MAX] _names
    cdef dict _indexes          # by name; it owns the texts of _names
    cdef size_t _name_count
    cdef uint64_t _row_number
    cdef bint _is_whole_row
    cdef bint _is_plain         # the last row had the first two or three names, in order, as text
    cdef public bint is_in_array, looks_encoded, is_padded

    def __init__(self, bint is_whole_row):
        self._is_whole_row, self._indexes = is_whole_row, {}

    def learn(self, str name not None, *, bint is_key=False, bint is_value=False,
              bint is_ttl=False, bint is_base64=False):
        cdef bytes text = name.encode("utf-8", "surrogatepass")
        cdef int uses = is_key * KEY | is_value * VALUE | is_ttl * TTL
        if text not in self._indexes and self._name_count < NAMES_MAX:
            self._names[self._name_count] = Name(Slice(text, len(text)), uses, is_base64, 0, 0)
            self._indexes[text] = self._name_count
            self._name_count += 1

    cdef Py_ssize_t _index_of(self, Slice text, size_t guess) except -2:
        cdef Slice known = self._names[guess].text
        if known.data and known.size == text.size and not memcmp(known.data, text.data, text.size):
            return guess
        return self._indexes.get(text.data[:text.size], -1)

    cdef const uint8_t *read_row(self, const uint8_t *at, Row *row) except? NULL:
        cdef const uint8_t *begin = at
        cdef const uint8_t *end = self._utf8.data + self._utf8.size
        cdef uint8_t *out = self.scratch.data
        cdef Py_ssize_t index, count = 0
        cdef int found = 0
        cdef bint is_string
        cdef Name *name = NULL
        cdef Slice text
        if at[0] != c"{":
            return NULL
        self._row_number += 1
        self._is_plain = True
        while count == 0 or at[0] == c",":
            at = string_read(space_skip(at + 1, row), end, out, &text)
            if at == NULL:
                return NULL
            index = self._index_of(text, name.follower if name else 0)
            if index < 0:
                return NULL
            if name:
                name.follower = index
            name = &self._names[index]
            at = space_skip(at, row)
            if at[0] != c":" or name.row_number == self._row_number or found & name.uses:
                return NULL
            name.row_number = self._row_number
            found |= name.uses
            at = space_skip(at + 1, row)
            is_string = at[0] == c'"'
            if is_string and name.uses:
                at = string_read(at, end, out, &text)
                out += text.size
            else:
                text.data = at
                at = value_skip(at, row, DEPTH_MAX)
                text.size = at - text.data if at else 0
            if at == NULL or not self._use(name, text, is_string, row):
                return NULL
            self._is_plain &= index == count and count < 3 and (is_string or count == 2)
            count += 1
            at = space_skip(at, row)
        if at[0] != c"}" or not found & KEY or not (found & VALUE or self._is_whole_row):
            return NULL
        if self._is_whole_row:
            row.value, row.warning_count = Slice(begin, at + 1 - begin), 0
        at = space_skip(at + 1, row)
        if self.is_in_array:
            return space_skip(at + 1, row) if at[0] == c"," else NULL
        return at

    cdef bint _use(self, const Name *name, Slice text, bint is_string, Row *row) noexcept:
        """Put a decoded string or the source of another value in the row. False declines it."""
        cdef uint8_t first = c'"' if is_string else text.data[0]
        cdef Py_ssize_t fault
        if name.uses == TTL:
            return first == c"n" or ttl_read(text, &row.ttl_ms)
        if name.uses == 0:
            return True
        if name.is_base64:
            if not (is_string and is_base64(text)):
                return False
            # The string is in the scratch buffer, and shrinks in place.
            text.size = letters_decode(
                text.data, text.size, <uint8_t *>text.data, &fault) - text.data
        if name.uses & KEY:
            row.key = text
            row.warning_count += not is_string
        if name.uses & VALUE:
            row.value = text
            row.warning_count += not is_string
        return first != c"n" and not (name.uses & KEY and first in b"tf{[")

    cdef void accept(self, const Row *row) noexcept:
        if self.looks_encoded and self._is_plain:
            self.looks_encoded = is_base64(row.value)
            self.is_padded |= row.value.size > 0 and row.value.data[row.value.size - 1] == c"="


cdef bint is_base64(Slice text) noexcept:
    cdef const uint8_t *at = text.data
    cdef size_t index, size = text.size
    cdef uint8_t is_valid = True
    if size % 4:
        return False
    if size and text.data[size - 1] == c"=":
        size -= 2 if text.data[size - 2] == c"=" else 1
    for index in range(0, size - size % 4, 4):
        is_valid &= (IS_BASE64[at[index]] & IS_BASE64[at[index + 1]]
                     & IS_BASE64[at[index + 2]] & IS_BASE64[at[index + 3]])
    for index in range(size - size % 4, size):
        is_valid &= IS_BASE64[at[index]]
    return is_valid


cdef inline const uint8_t *space_skip(const uint8_t *at, Row *row) noexcept:
    while at[0] in b" \t\r\n":
        row.line_count += at[0] == c"\n" or (at[0] == c"\r" and at[1] != c"\n")
        at += 1
    return at


cdef const uint8_t *string_read(const uint8_t *at, const uint8_t *end, uint8_t *out,
                                Slice *text) noexcept:
    """Decode a string to *out*. Returns its end, or NULL if it is invalid."""
    cdef uint8_t byte
    cdef int point, low
    text.data, text.size = out, 0
    if at[0] != c'"':
        return NULL
    while end - at > WORD_BYTES and is_json_text(word_at(at + 1)):
        memcpy(out, at + 1, WORD_BYTES)
        at += WORD_BYTES
        out += WORD_BYTES
    while True:
        at += 1
        byte = at[0]
        if not IS_PLAIN[byte]:
            if byte != c"\\":
                text.size = out - text.data
                return at + 1 if byte == c'"' else NULL
            byte = UNESCAPED[at[1]]
            if byte == 0:
                point = unit_read(at)
                if 0xD800 <= point < 0xDC00:
                    at += 6
                    low = unit_read(at) - 0xDC00
                    point = 0x10000 + ((point - 0xD800) << 10) + low if 0 <= low < 0x400 else -1
                if point < 0 or 0xDC00 <= point < 0xE000:
                    return NULL
                out = character_write(out, point)
                at += 5
                continue
            at += 1
        out[0] = byte
        out += 1


cdef int unit_read(const uint8_t *at) noexcept:
    """Return the UTF-16 code unit of a \\u escape, or -1."""
    cdef int unit = 0, index, digit
    if at[0] != c"\\" or at[1] != c"u":
        return -1
    for index in range(2, 6):
        digit = hex_digit(at[index])
        if digit < 0:
            return -1
        unit = unit << 4 | digit
    return unit


cdef uint8_t *character_write(uint8_t *out, uint32_t point) noexcept:
    """Write a code point in UTF-8."""
    cdef int more = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000)
    out[0] = <uint8_t>((0xFF80 >> more if more else 0) | point >> 6 * more)
    while more:
        more -= 1
        out += 1
        out[0] = 0x80 | (point >> 6 * more & 0x3F)
    return out + 1


cdef const uint8_t *string_skip(const uint8_t *at) noexcept:
    if at[0] != c'"':
        return NULL
    at += 1
    while True:
        while IS_PLAIN[at[0]]:
            at += 1
        if at[0] != c"\\":
            return at + 1 if at[0] == c'"' else NULL
        if not UNESCAPED[at[1]] and unit_read(at) < 0:
            return NULL
        at += 2


cdef const uint8_t *value_skip(const uint8_t *at, Row *row, int depth_left) noexcept:
    """Return the end of a value, or NULL if it is invalid or nested too deeply."""
    cdef uint8_t first = at[0]
    cdef uint8_t closing = c"}" if first == c"{" else c"]"
    if first == c'"':
        return string_skip(at)
    if first == c"t":
        return word_skip(at, "true")
    if first == c"f":
        return word_skip(at, "false")
    if first == c"n":
        return word_skip(at, "null")
    if first not in b"{[":
        return number_skip(at)
    at = space_skip(at + 1, row)
    if at[0] == closing:
        return at + 1
    while depth_left:
        if first == c"{":
            at = string_skip(at)
            if at:
                at = word_skip(space_skip(at, row), ":")
        if at:
            at = value_skip(space_skip(at, row), row, depth_left - 1)
        if at == NULL:
            break
        at = space_skip(at, row)
        if at[0] != c",":
            return at + 1 if at[0] == closing else NULL
        at = space_skip(at + 1, row)
    return NULL


cdef const uint8_t *word_skip(const uint8_t *at, const char *word) noexcept:
    while word[0]:
        if at[0] != word[0]:
            return NULL
        at += 1
        word += 1
    return at


cdef const uint8_t *number_skip(const uint8_t *at) noexcept:
    at += at[0] == c"-"
    at = at + 1 if at[0] == c"0" else digits_skip(at)
    if at and at[0] == c".":
        at = digits_skip(at + 1)
    if at and at[0] in b"eE":
        at = digits_skip(at + 2 if at[1] in b"+-" else at + 1)
    return at


cdef const uint8_t *digits_skip(const uint8_t *at) noexcept:
    cdef const uint8_t *begin = at
    while c"0" <= at[0] <= c"9":
        at += 1
    return at if at > begin else NULL
