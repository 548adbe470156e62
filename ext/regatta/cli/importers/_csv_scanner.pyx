"""Converts the CSV rows that need no error, note or decision to puts, in bulk.

Each reason to decline a row corresponds to a check in `regatta.cli.importers.table_pairs.Body`.
"""
from libc.stdint cimport uint8_t
from libc.string cimport memchr, strcspn

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._text cimport hex_write
from regatta.cli.importers._scanner cimport Row, Scanner, ttl_read

from regatta.cli.importers.table_layout import plain

cdef uint8_t[256] STOPS_QUOTED  # the bytes that a quoted cell cannot simply copy
cdef uint8_t[256] ESCAPES       # the letter of each byte's JSON escape; 0 if it needs none
STOPS_QUOTED[:] = [byte in b'"\r\n\0' for byte in range(256)]
ESCAPES[:] = [dict(zip(b'"\\\b\f\n\r\t', b'"\\bfnrt')).get(byte, (byte < 0x20) * ord("u"))
              for byte in range(256)]


cdef class CsvScanner(Scanner):
    cdef bytes _stops           # the bytes at which an unquoted cell ends, or is declined
    cdef uint8_t _separator
    cdef bint _has_quotes, _checks_json
    cdef bytes _end
    cdef Py_ssize_t _key, _value, _left, _width
    cdef bytes _key_name, _value_name
    cdef list _labels           # for whole rows: the JSON text before each cell
    cdef Buffer _object         # the row as a JSON object

    def __init__(self, layout, names, str end not None, *, str quotes not None,
                 bint allows_bare_quotes, labels):
        self._separator, self._end = ord(layout.separator), end.encode()
        self._key, self._value, self._width = layout.key, layout.value, layout.width
        self._left = -1 if layout.left is None else layout.left
        self._checks_json = not layout.header and layout.width > 2
        self._key_name = names[0].encode("utf-8", "surrogatepass")
        self._value_name = names[len(names) - 1].encode("utf-8", "surrogatepass")
        self._has_quotes = quotes == "csv"
        self._labels = [label.encode() for label in labels] if labels else None
        self._stops = b"\r\n" + (b"" if allows_bare_quotes else b'"') + layout.separator.encode()

    def __dealloc__(self):
        buffer_free(&self._object)

    cdef const uint8_t *read_row(self, const uint8_t *at, Row *row) except? NULL:
        cdef uint8_t *out = self.scratch.data
        cdef const char *stops = self._stops
        cdef bint has_key_name = False, has_value_name = False
        cdef Py_ssize_t column
        cdef Slice cell
        if at[0] == 0xEF and at[1] == 0xBB and at[2] == 0xBF:
            return NULL
        self._object.size = 0
        for column in range(self._width):
            if column:
                if at[0] != self._separator:
                    return NULL
                at += 1
            if at[0] == c'"' and self._has_quotes:
                at = quoted_read(at, out, &cell, row)
                if at == NULL:
                    return NULL
                out += cell.size
            else:
                cell = Slice(at, strcspn(<const char *>at, stops))
                at += cell.size
            has_key_name = has_key_name or is_name(cell, self._key_name)
            has_value_name = has_value_name or is_name(cell, self._value_name)
            if not self._use(cell, column, row):
                return NULL
        if (has_key_name and has_value_name) or (self._separator == c"|" and may_be_rule(row.key)):
            return NULL
        if self._labels is not None:
            if buffer_append(&self._object, b"}", 1):
                raise MemoryError
            row.value = Slice(self._object.data, self._object.size)
        row.line_count += 1
        column = 2 if at[0] == c"\r" and at[1] == c"\n" else 1
        is_usual_end = column == len(self._end) and at[0] == (<const uint8_t *>self._end)[0]
        return at + column if is_usual_end else NULL

    cdef bint _use(self, Slice cell, Py_ssize_t column, Row *row) except -1:
        """Put a cell in the row. False declines the row."""
        if column == self._left and not ttl_read(cell, &row.ttl_ms):
            return False
        if column == self._key:
            row.key = cell
        if column == self._value:
            row.value = cell
        if self._labels is not None:
            if not self._labels[column]:
                return True
            member_append(&self._object, self._labels[column], cell)
        elif column != self._key and column != self._value:
            return True
        if self._separator == c"\t" and has_escape(cell):
            row.warning_count = 1
        return not (may_be_shortened(cell) or (self._checks_json and may_be_divided(cell)))


cdef const uint8_t *quoted_read(const uint8_t *at, uint8_t *out, Slice *cell, Row *row) noexcept:
    """Decode a quoted cell to *out*. Returns its end, or NULL if it is incomplete."""
    cdef uint8_t byte
    cell.data = out
    while True:
        at += 1
        byte = at[0]
        if STOPS_QUOTED[byte]:
            if byte == c'"':
                at += 1
                if at[0] != c'"':
                    cell.size = out - cell.data
                    return at
            elif byte == 0:
                return NULL
            else:
                row.line_count += byte == c"\n" or at[1] != c"\n"
        out[0] = byte
        out += 1


cdef inline bint is_name(Slice cell, bytes name) except -1:
    """Return whether plain(cell) is *name*. ASCII letters usually decide that at once."""
    cdef const uint8_t *wanted = name
    cdef size_t index, size = len(name)
    cdef uint8_t byte
    for index in range(cell.size):
        byte = cell.data[index]
        if not 0x20 < byte < 0x80:
            return plain(cell.data[:cell.size].decode("utf-8")).encode() == name
        if index == size or wanted[index] != (byte | 0x20 if c"A" <= byte <= c"Z" else byte):
            return False
    return cell.size == size


cdef bint may_be_shortened(Slice cell) noexcept:
    """Return true for all cells that match NOT_WHOLE, whose digits may be of any script."""
    cdef size_t index
    cdef uint8_t byte
    if cell.size > 2 and cell.data[0] == c"#":
        byte = cell.data[cell.size - 1]
        return byte in b"#!?" or cell.data[2] == c"/"
    for index in range(cell.size):
        byte = cell.data[index]
        if not (c"0" <= byte <= c"9" or byte >= 0x80 or byte in b"E.,+-"):
            return False
    return memchr(cell.data, c"E", cell.size) != NULL


cdef bint may_be_divided(Slice cell) noexcept:
    """Return whether a cell begins a JSON object or array that it does not end."""
    cdef size_t index = 0
    cdef Py_ssize_t depth = 0
    while index < cell.size and cell.data[index] == c" ":
        index += 1
    if index == cell.size or cell.data[index] not in b"{[":
        return False
    cdef uint8_t opening = cell.data[index]
    cdef uint8_t closing = c"}" if opening == c"{" else c"]"
    for index in range(cell.size):
        depth += (cell.data[index] == opening) - (cell.data[index] == closing)
    return depth > 0


cdef bint may_be_rule(Slice cell) noexcept:
    cdef size_t index
    for index in range(cell.size):
        if cell.data[index] not in b" :-":
            return False
    return True


cdef bint has_escape(Slice cell) noexcept:
    cdef size_t index
    if memchr(cell.data, c"\\", cell.size):
        for index in range(1, cell.size):
            if cell.data[index - 1] == c"\\" and cell.data[index] in b"\\tnrN":
                return True
    return False


cdef int member_append(Buffer *buffer, bytes label, Slice cell) except -1:
    """Append a label, and a cell as a JSON string."""
    cdef size_t index
    cdef uint8_t escape
    if buffer_append(buffer, <const char *>label, len(label)) or buffer_reserve(
            buffer, 6 * cell.size + 2):
        raise MemoryError
    cdef uint8_t *out = buffer.data + buffer.size
    out[0] = c'"'
    out += 1
    for index in range(cell.size):
        escape = ESCAPES[cell.data[index]]
        if not escape:
            out[0] = cell.data[index]
            out += 1
            continue
        out[0], out[1] = c"\\", escape
        out += 2
        if escape == c"u":
            out[0] = out[1] = c"0"
            hex_write(out + 2, cell.data + index, 1)
            out += 4
    out[0] = c'"'
    buffer.size = out + 1 - buffer.data
    return 0
