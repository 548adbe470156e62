"""The only module that calls zstd, which is linked into it: compresses values with a dictionary.

A compressed value is a zstd frame without the magic number, the content size and the dictionary id.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef enum:
    ZSTD_MALFORMED = -30        # distinct from LMDB's codes
    SPARE_BYTES = 64            # after a decompressed value; with them, zstd copies faster

cdef struct Codec:              # the state of one thread; initialize with zeroes
    void *compressing
    void *decompressing

cdef struct Dictionary:
    Buffer content              # followed by scratch space for a short value
    int is_scratch_taken
    void *for_decompressing
    void *for_compressing       # NULL until it is first needed

cdef void codec_free(Codec *codec) noexcept nogil
# Prepare a copy of *content*. Returns 0, ENOMEM or ZSTD_MALFORMED; call dictionary_close in any case.
cdef int dictionary_open(Dictionary *dictionary, Slice content) noexcept nogil
cdef void dictionary_close(Dictionary *dictionary) noexcept nogil
# Return the size of the frame, or 0 if it exceeds *capacity* or memory is short. Only one thread may
# compress with a dictionary.
cdef size_t compress(Codec *codec, Dictionary *dictionary, Slice value, uint8_t *target,
                     size_t capacity) noexcept nogil
# Restore a value of exactly *size* bytes to *target*, which has SPARE_BYTES more. Returns 0, ENOMEM or
# ZSTD_MALFORMED.
cdef int decompress(Codec *codec, Dictionary *dictionary, Slice frame, uint8_t *target,
                    size_t size) noexcept nogil
# Build a dictionary for *count* values, which follow each other in *samples*. Returns 0 or ENOMEM.
cdef int train(Slice samples, const size_t *sizes, size_t count, Buffer *content) noexcept nogil
