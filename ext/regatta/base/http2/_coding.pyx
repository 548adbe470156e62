from cpython.buffer cimport PyBUF_READ
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.memoryview cimport PyMemoryView_FromMemory
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stdio cimport snprintf
from libc.string cimport memcmp, memset, strlen

import zlib

import cramjam

from regatta.base import limits
from regatta.base.errors import Code, Reason, error_of

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._snappy cimport (
    UNFRAMED, UNFRAMED_MALFORMED, UNFRAMED_NO_MEMORY, UNFRAMED_TOO_LARGE, snappy_unframe,
)

cdef enum:
    # Limits for a zstd message, since each frame and each block takes time however short it is.
    # Encoders write one frame, with a block for every 128 KiB or for each chunk of their input.
    ZSTD_FRAMES_MAX = 16
    ZSTD_BLOCKS_MAX = 16384
    ZSTD_WINDOW_BYTES_MAX = 8 << 20
    UNFRAMED_COSTLY = 100       # a result in addition to those of snappy_unframe
    SCRATCH_KEPT_BYTES = 256 << 10
    GZIP_WINDOW_BITS = 31       # in zlib: gzip with the largest window
    LEVEL = 1                   # the fastest level of gzip and zstd
    # A dozen bytes of gzip or zstd can be a block with its own tables, which takes microseconds.
    TABLES_SHARE = 32

cdef uint32_t ZSTD_MAGIC = <uint32_t>0xFD2FB528
cdef uint32_t ZSTD_SKIPPED_MAGIC = 0x184D2A50   # the first of sixteen magic numbers

cdef const char *CODINGS = "identity,gzip,snappy,zstd"
cdef (const char *)[4] NAMES
NAMES[:] = ["identity", "gzip", "snappy", "zstd"]

cdef size_t request_bytes_max = limits.request_bytes_max
cdef int INTERNAL = Code.INTERNAL
cdef int RESOURCE_EXHAUSTED = Code.RESOURCE_EXHAUSTED

# The output buffer for zstd, whose size is the only way to limit the output. Allocated on first
# use.
cdef object zstd_scratch = None


cdef Coding coding_of(const uint8_t *name, size_t size) noexcept nogil:
    cdef int coding
    if size == 0:
        return CODING_IDENTITY
    for coding in range(<int>CODING_UNKNOWN):
        if size == strlen(NAMES[coding]) and memcmp(name, NAMES[coding], size) == 0:
            return <Coding>coding
    return CODING_UNKNOWN


cdef const char *coding_name(int coding) noexcept nogil:
    return NAMES[coding]


cdef bint coding_is_listed(int coding, const uint8_t *names, size_t size) noexcept nogil:
    cdef size_t begin = 0, end
    while begin < size:
        end = begin
        while end < size and names[end] != c"," and names[end] != c" ":
            end += 1
        if end > begin and coding_of(names + begin, end - begin) == coding:
            return True
        begin = end + 1
    return False


cdef size_t decompression_cost(int coding, size_t size) noexcept nogil:
    return size if coding == CODING_SNAPPY else size * TABLES_SHARE


cdef int decompress_message(int coding, const Message *message, size_t bytes_max, Buffer *target,
                            char *text) noexcept nogil:
    cdef size_t full_size = 0
    cdef int found
    target.size = 0
    if coding == CODING_SNAPPY:
        found = snappy_unframe(message.data, message.size, bytes_max, target, &full_size)
    else:
        found = decompress_by_library(coding, message, bytes_max, target, &full_size)
    if found == UNFRAMED:
        return 0
    if found == UNFRAMED_TOO_LARGE:
        snprintf(text, UNPACK_TEXT_BYTES,
                 "grpc: received message after decompression larger than max (%zu vs. %zu)",
                 full_size, bytes_max)
        return RESOURCE_EXHAUSTED
    if found == UNFRAMED_COSTLY:
        snprintf(text, UNPACK_TEXT_BYTES, "grpc: the received message has more than %d frames or "
                 "%d blocks of zstd, or a window of more than 8 MiB", ZSTD_FRAMES_MAX,
                 ZSTD_BLOCKS_MAX)
        return RESOURCE_EXHAUSTED
    if found == UNFRAMED_MALFORMED:
        snprintf(text, UNPACK_TEXT_BYTES, "grpc: failed to decompress the received message: "
                 "it is not well-formed %s", NAMES[coding])
        return INTERNAL
    snprintf(text, UNPACK_TEXT_BYTES, "out of memory")
    return RESOURCE_EXHAUSTED


cdef int decompress_by_library(int coding, const Message *message, size_t bytes_max, Buffer *target,
                               size_t *full_size) noexcept with gil:
    """Decompress gzip or zstd with a Python library. Returns a result like snappy_unframe."""
    try:
        data = PyMemoryView_FromMemory(<char *>message.data, message.size, PyBUF_READ)
        if coding == CODING_GZIP:
            return gunzip(data, bytes_max, target, full_size)
        if zstd_is_costly(message.data, message.size):
            return UNFRAMED_COSTLY
        return unzstd(data, bytes_max, target, full_size)
    except MemoryError:
        return UNFRAMED_NO_MEMORY


cdef int gunzip(object data, size_t bytes_max, Buffer *target, size_t *full_size) except -1:
    cdef bytes decompressed
    stream = zlib.decompressobj(GZIP_WINDOW_BITS)
    try:
        decompressed = stream.decompress(data, bytes_max + 1)
    except zlib.error:
        return UNFRAMED_MALFORMED
    full_size[0] = PyBytes_GET_SIZE(decompressed)
    if full_size[0] > bytes_max:
        return UNFRAMED_TOO_LARGE
    if not stream.eof or stream.unused_data:
        return UNFRAMED_MALFORMED
    if buffer_append(target, PyBytes_AS_STRING(decompressed), full_size[0]) < 0:
        raise MemoryError
    return UNFRAMED


cdef int unzstd(object data, size_t bytes_max, Buffer *target, size_t *full_size) except -1:
    cdef object found = scratch_for(bytes_max)
    cdef const uint8_t[::1] scratch
    try:
        full_size[0] = cramjam.zstd.decompress_into(data, found)
    except cramjam.DecompressionError as error:
        if "whole buffer" not in str(error):
            return UNFRAMED_MALFORMED
        full_size[0] = bytes_max + 1
    if full_size[0] > bytes_max:
        return UNFRAMED_TOO_LARGE
    scratch = found
    if buffer_append(target, &scratch[0], full_size[0]) < 0:
        raise MemoryError
    return UNFRAMED


cdef object scratch_for(size_t bytes_max):
    """Return a buffer of *bytes_max* + 1 bytes; small buffers are shared."""
    global zstd_scratch
    if bytes_max > SCRATCH_KEPT_BYTES:
        return bytearray(bytes_max + 1)
    if zstd_scratch is None:
        zstd_scratch = memoryview(bytearray(SCRATCH_KEPT_BYTES + 1))
    return zstd_scratch[:bytes_max + 1]


cdef bint zstd_is_costly(const uint8_t *data, size_t size) noexcept nogil:
    """Return whether a message exceeds the limits for zstd. The library rejects malformed ones."""
    cdef const uint8_t *end = data + size
    cdef int frames = 0, blocks = 0
    cdef uint32_t magic
    cdef bint checksum
    while end - data >= 8:
        frames += 1
        if frames > ZSTD_FRAMES_MAX:
            return True
        magic = little_endian(data)
        if magic >> 4 == ZSTD_SKIPPED_MAGIC >> 4:
            if <size_t>(end - data - 8) < little_endian(data + 4):
                return False
            data += 8 + <size_t>little_endian(data + 4)
            continue
        if magic != ZSTD_MAGIC:
            return False
        checksum = data[4] >> 2 & 1
        if zstd_window(data + 4, end) > ZSTD_WINDOW_BYTES_MAX:
            return True
        data = zstd_skip_blocks(data + 4, end, &blocks)
        if blocks > ZSTD_BLOCKS_MAX:
            return True
        if data == NULL or (checksum and end - data < 4):
            return False
        data += 4 * checksum
    return False


cdef inline uint32_t little_endian(const uint8_t *data) noexcept nogil:
    return data[0] | data[1] << 8 | data[2] << 16 | <uint32_t>data[3] << 24


cdef uint64_t zstd_window(const uint8_t *head, const uint8_t *end) noexcept nogil:
    """Return the window size; 0 if it equals the content size, which the output buffer limits."""
    cdef uint64_t base
    if head[0] >> 5 & 1:
        return 0
    base = <uint64_t>1 << (10 + (head[1] >> 3))
    return base + (base >> 3) * (head[1] & 7)


cdef const uint8_t *zstd_skip_blocks(const uint8_t *head, const uint8_t *end,
                                     int *blocks) noexcept nogil:
    """Count a frame's blocks. Returns the address after them, or NULL if they are incomplete."""
    cdef int single = head[0] >> 5 & 1, one = 1
    cdef int size_flag = head[0] >> 6, dictionary_flag = head[0] & 3
    cdef size_t head_bytes = 2 - single + (one << dictionary_flag >> 1)
    cdef uint32_t block
    cdef size_t size
    head_bytes += (one << size_flag) if size_flag else single
    while True:
        if <size_t>(end - head) < head_bytes + 3:
            return NULL
        head += head_bytes
        blocks[0] += 1
        if blocks[0] > ZSTD_BLOCKS_MAX:
            return NULL
        block = head[0] | head[1] << 8 | head[2] << 16
        size = 1 if block >> 1 & 3 == 1 else block >> 3     # a block of one repeated byte
        head_bytes = 3 + size
        if block & 1:
            return head + head_bytes if <size_t>(end - head) >= head_bytes else NULL


cdef int compress_message(int coding, const void *message, size_t size, Buffer *target) noexcept with gil:
    cdef const uint8_t[::1] compressed_message
    try:
        found = compressed_or_none(
            coding, PyMemoryView_FromMemory(<char *>message, size, PyBUF_READ), size)
        if found is None:
            return 0
        compressed_message = found
    except MemoryError:
        return -1
    if buffer_append(target, &compressed_message[0], compressed_message.shape[0]) < 0:
        return -1
    return 1


cdef object compressed_or_none(int coding, object message, Py_ssize_t size):
    """Compress *message*; return None if that saves less than an eighth."""
    if coding == CODING_SNAPPY:
        compressed_message = cramjam.snappy.compress(message)
    elif coding == CODING_ZSTD:
        compressed_message = cramjam.zstd.compress(message, LEVEL)
    else:
        compressed_message = cramjam.gzip.compress(message, LEVEL)
    return compressed_message if len(compressed_message) <= size - size // 8 else None


def decompress(str encoding not None, bytes message not None, size_t bytes_max=0):
    cdef bytes name = encoding.encode()
    cdef int coding = coding_of(<const uint8_t *>PyBytes_AS_STRING(name), len(name))
    cdef Message compressed_message
    cdef Buffer target
    cdef char[UNPACK_TEXT_BYTES] text
    cdef int code
    memset(&target, 0, sizeof(Buffer))
    compressed_message.data = <const uint8_t *>PyBytes_AS_STRING(message)
    compressed_message.size = len(message)
    try:
        with nogil:
            code = decompress_message(coding, &compressed_message, max(bytes_max, request_bytes_max), &target, text)
        if code:
            raise decompression_error(code, text)
        return PyBytes_FromStringAndSize(<const char *>target.data, target.size)
    finally:
        buffer_free(&target)


def compress(str encoding not None, bytes message not None):
    cdef bytes name = encoding.encode()
    cdef int coding = coding_of(<const uint8_t *>PyBytes_AS_STRING(name), len(name))
    if coding == CODING_IDENTITY or len(message) < PACKED_BYTES_MIN:
        return None
    found = compressed_or_none(coding, message, len(message))
    return None if found is None else bytes(found)


cdef object decompression_error(int code, const char *text):
    return error_of(code, text.decode(), Reason.REQUEST_TOO_LARGE if code == RESOURCE_EXHAUSTED else None)
