from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base import limits

from regatta.base.wire._buffer cimport buffer_append, buffer_reserve
from regatta.base.wire._text cimport (
    hex_digit, text_equals, text_skip, text_take, text_take_decimal, text_take_until,
)
from regatta.base.wire._writer cimport message_begin, message_end, write_varint

cdef enum:                      # fields of the requests
    TABLE = 1
    KEY = 2
    RANGE_END = 3
    VALUE = 3
    LIMIT = 4
    LINEARIZABLE = 5
    KEYS_ONLY = 6
    TTL_MS = 100
    REVISION = 100

cdef enum:
    TTL_COUNT_MAX = 1_000_000_000       # of any unit, so that the milliseconds do not overflow

cdef enum:                      # the parameters of a list, as bits
    HAS_PREFIX = 1
    HAS_LIMIT = 2
    HAS_KEYS_ONLY = 4
    HAS_LINEARIZABLE = 8
    HAS_TEXT = 16

cdef uint64_t limit_default = limits.list_limit_default


cdef bint split_url(Slice url, ResourceUrl *found) noexcept nogil:
    cdef Slice path = text_take_until(&url, c"?")
    text_take(&url, "?")
    found.query = url
    if not text_take(&path, "/v1/tables/"):
        return False
    found.table = text_take_until(&path, c"/")
    if not text_take(&path, "/keys"):
        return False
    found.has_key = text_take(&path, "/")
    found.key = path
    return found.has_key == (path.size > 0)


cdef bint get_request(const ResourceUrl *url, Buffer *message) noexcept nogil:
    cdef Slice query = url.query
    cdef bint linearizable = False
    cdef uint64_t revision = 0
    if text_take(&query, "at="):
        if not text_take_decimal(&query, &revision) or query.size or revision == 0:
            return False
    elif query.size and not (text_take(&query, "linearizable=")
                             and read_flag(query, &linearizable)):
        return False
    return (append_names(url, message) and write_varint(message, LINEARIZABLE, linearizable) == 0
            and write_varint(message, REVISION, revision) == 0)


cdef bint put_request(const ResourceUrl *url, Slice value, Buffer *message) noexcept nogil:
    cdef Slice query = url.query
    cdef uint64_t ttl_ms = 0
    if query.size and not (text_take(&query, "ttl=") and read_ttl(query, &ttl_ms)):
        return False
    return (append_names(url, message) and write_varint(message, TTL_MS, ttl_ms) == 0
            and append_bytes(message, VALUE, value))


cdef bint delete_request(const ResourceUrl *url, Buffer *message) noexcept nogil:
    return url.query.size == 0 and append_names(url, message)


cdef bint list_request(const ResourceUrl *url, Buffer *message, bint *as_text) noexcept nogil:
    cdef Slice query = url.query, value, prefix = Slice(NULL, 0)
    cdef uint64_t limit = limit_default
    cdef bint keys_only = False, linearizable = False
    cdef int seen = 0, found
    as_text[0] = True
    while query.size:
        value = text_take_until(&query, c"&")
        text_take(&query, "&")
        if text_take(&value, "prefix="):
            found, prefix = HAS_PREFIX, value
        elif text_take(&value, "limit="):
            found = HAS_LIMIT * (text_take_decimal(&value, &limit) and value.size == 0)
        elif text_take(&value, "keys_only="):
            found = HAS_KEYS_ONLY * read_flag(value, &keys_only)
        elif text_take(&value, "linearizable="):
            found = HAS_LINEARIZABLE * read_flag(value, &linearizable)
        else:
            found = HAS_TEXT * (text_take(&value, "text=") and read_flag(value, as_text))
        if found == 0 or seen & found:
            return False
        seen |= found
    return (append_decoded(message, TABLE, url.table, False) and append_prefix(message, prefix)
            and write_varint(message, LIMIT, limit) == 0
            and write_varint(message, LINEARIZABLE, linearizable) == 0
            and write_varint(message, KEYS_ONLY, keys_only) == 0)


cdef bint read_flag(Slice text, bint *flag) noexcept nogil:
    flag[0] = text_equals(text, "true") or text_equals(text, "1")
    return flag[0] or text_equals(text, "false") or text_equals(text, "0")


cdef bint read_ttl(Slice text, uint64_t *ttl_ms) noexcept nogil:
    """Read a whole number with one usual unit; regatta.base.durations parses all other forms."""
    if not text_take_decimal(&text, ttl_ms) or not 0 < ttl_ms[0] <= TTL_COUNT_MAX:
        return False
    if text_equals(text, "s"):
        ttl_ms[0] *= 1000
    elif text_equals(text, "m"):
        ttl_ms[0] *= 60_000
    elif text_equals(text, "h"):
        ttl_ms[0] *= 3_600_000
    elif text_equals(text, "d"):
        ttl_ms[0] *= 86_400_000
    else:
        return text_equals(text, "ms")
    return True


cdef bint append_names(const ResourceUrl *url, Buffer *message) noexcept nogil:
    return (append_decoded(message, TABLE, url.table, False)
            and append_decoded(message, KEY, url.key, False))


cdef bint append_bytes(Buffer *message, uint32_t number, Slice data) noexcept nogil:
    cdef size_t mark
    return (message_begin(message, number, &mark) == 0
            and buffer_append(message, data.data, data.size) == 0
            and message_end(message, mark) == 0)


cdef bint append_decoded(Buffer *message, uint32_t number, Slice text, bint in_query) noexcept nogil:
    cdef size_t mark
    return (message_begin(message, number, &mark) == 0 and percent_decode(message, text, in_query)
            and message_end(message, mark) == 0)


cdef bint append_prefix(Buffer *message, Slice prefix) noexcept nogil:
    """Append the key and the range_end that select all keys with a prefix."""
    cdef uint8_t zero = 0
    cdef size_t mark
    if not (append_decoded(message, KEY, prefix, True) if prefix.size
            else append_bytes(message, KEY, Slice(&zero, 1))):
        return False
    if message_begin(message, RANGE_END, &mark) < 0 or not percent_decode(message, prefix, True):
        return False
    while message.size > mark and message.data[message.size - 1] == 0xFF:
        message.size -= 1
    if message.size > mark:
        message.data[message.size - 1] += 1
    elif buffer_append(message, &zero, 1) < 0:
        return False
    return message_end(message, mark) == 0


cdef bint percent_decode(Buffer *decoded, Slice text, bint in_query) noexcept nogil:
    cdef int byte
    if buffer_reserve(decoded, text.size) < 0:
        return False
    while text.size:
        byte = c" " if in_query and text.data[0] == c"+" else text.data[0]
        if byte == c"%":
            if text.size < 3 or hex_digit(text.data[1]) < 0 or hex_digit(text.data[2]) < 0:
                return False
            byte = hex_digit(text.data[1]) << 4 | hex_digit(text.data[2])
            text_skip(&text, 2)
        text_skip(&text, 1)
        decoded.data[decoded.size] = byte
        decoded.size += 1
    return True
