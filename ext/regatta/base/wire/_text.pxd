"""Reads and writes ASCII text: literals, and decimal and hexadecimal numbers.

Functions that append to a buffer return -1 if there is no memory, else 0.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcmp, strlen

from regatta.base.wire._buffer cimport Buffer, buffer_append
from regatta.base.wire._reader cimport Slice

cdef enum:
    DECIMAL_BYTES_MAX = 20      # of a 64-bit number
    READ_DIGITS_MAX = 18        # so that the number fits in an int64


cdef inline bint text_equals(Slice text, const char *literal) noexcept nogil:
    return text.size == strlen(literal) and memcmp(text.data, literal, text.size) == 0


cdef inline void text_skip(Slice *rest, size_t size) noexcept nogil:
    rest.data += size
    rest.size -= size


cdef inline bint text_take(Slice *rest, const char *literal) noexcept nogil:
    """Consume *literal* if the text begins with it."""
    cdef size_t size = strlen(literal)
    if rest.size < size or memcmp(rest.data, literal, size) != 0:
        return False
    text_skip(rest, size)
    return True


cdef inline Slice text_take_until(Slice *rest, uint8_t separator) noexcept nogil:
    """Consume and return the text before *separator*, or all of it; the separator remains."""
    cdef Slice found
    found.data, found.size = rest.data, 0
    while found.size < rest.size and rest.data[found.size] != separator:
        found.size += 1
    text_skip(rest, found.size)
    return found


cdef inline bint text_take_decimal(Slice *rest, uint64_t *number) noexcept nogil:
    """Consume a number of at most READ_DIGITS_MAX digits, without leading zeros."""
    cdef size_t count = 0
    number[0] = 0
    while count < rest.size and c"0" <= rest.data[count] <= c"9":
        number[0] = number[0] * 10 + (rest.data[count] - c"0")
        count += 1
    if count == 0 or count > READ_DIGITS_MAX or (count > 1 and rest.data[0] == c"0"):
        return False
    text_skip(rest, count)
    return True


cdef inline int hex_digit(uint8_t character) noexcept nogil:
    """Return the value of a hexadecimal digit, or -1."""
    if c"0" <= character <= c"9":
        return character - c"0"
    return (character | 0x20) - c"a" + 10 if c"a" <= (character | 0x20) <= c"f" else -1


cdef inline size_t decimal_write(uint8_t *at, uint64_t number) noexcept nogil:
    """Write a number, and return its length."""
    cdef uint64_t left = number // 10
    cdef size_t size = 1, i
    while left:
        left //= 10
        size += 1
    for i in range(size):
        at[size - 1 - i] = <uint8_t>(c"0" + number % 10)
        number //= 10
    return size


cdef inline void hex_write(uint8_t *at, const uint8_t *data, size_t size) noexcept nogil:
    """Write two lower-case digits for each byte."""
    cdef const char *digits = "0123456789abcdef"
    cdef size_t i
    for i in range(size):
        at[2 * i], at[2 * i + 1] = digits[data[i] >> 4], digits[data[i] & 15]


cdef inline int append_text(Buffer *buffer, const char *text) noexcept nogil:
    return buffer_append(buffer, text, strlen(text))


cdef inline int append_decimal(Buffer *buffer, uint64_t number) noexcept nogil:
    cdef uint8_t[DECIMAL_BYTES_MAX] digits
    return buffer_append(buffer, digits, decimal_write(digits, number))
