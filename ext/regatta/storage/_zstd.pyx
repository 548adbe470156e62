from libc.errno cimport ENOMEM
from libc.string cimport memcpy, memset

from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_reserve
from regatta.storage._zstd_h cimport *

from regatta.base import limits

cdef extern from "<errno.h>" nogil:
    int errno

cdef extern from * nogil:
    int __sync_lock_test_and_set(int *cell, int value)
    void __sync_lock_release(int *cell)

cdef enum:
    SCRATCH_BYTES = 8 << 10
    LEVEL = 3
    USUAL_VALUE_BYTES = 1024
    HASH_BITS = 16              # with the next, about 330 KiB for each dictionary that compresses
    CHAIN_BITS = 14
    SEGMENT_BYTES = 500         # the parameters of the training
    TUPLE_BYTES = 8
    FREQUENCY_BITS = 18

cdef size_t dictionary_bytes_max = limits.dictionary_bytes_max


cdef void codec_free(Codec *codec) noexcept nogil:
    ZSTD_freeCCtx(<ZSTD_CCtx *>codec.compressing)
    ZSTD_freeDCtx(<ZSTD_DCtx *>codec.decompressing)
    codec.compressing = codec.decompressing = NULL


cdef int dictionary_open(Dictionary *dictionary, Slice content) noexcept nogil:
    global errno
    memset(dictionary, 0, sizeof(Dictionary))
    if buffer_reserve(&dictionary.content, content.size + SCRATCH_BYTES + SPARE_BYTES) < 0:
        return ENOMEM
    buffer_append(&dictionary.content, content.data, content.size)
    errno = 0
    dictionary.for_decompressing = ZSTD_createDDict_byReference(dictionary.content.data, content.size)
    if dictionary.for_decompressing == NULL:
        return ENOMEM if errno == ENOMEM else ZSTD_MALFORMED
    return 0


cdef void dictionary_close(Dictionary *dictionary) noexcept nogil:
    ZSTD_freeCDict(<ZSTD_CDict *>dictionary.for_compressing)
    ZSTD_freeDDict(<ZSTD_DDict *>dictionary.for_decompressing)
    buffer_free(&dictionary.content)
    dictionary.for_compressing = dictionary.for_decompressing = NULL


cdef size_t compress(Codec *codec, Dictionary *dictionary, Slice value, uint8_t *target,
                     size_t capacity) noexcept nogil:
    if codec.compressing == NULL:
        codec.compressing = _new_compressor()
    if dictionary.for_compressing == NULL:
        dictionary.for_compressing = _digest(&dictionary.content)
    if codec.compressing == NULL or dictionary.for_compressing == NULL:
        return 0
    cdef ZSTD_CCtx *context = <ZSTD_CCtx *>codec.compressing
    ZSTD_CCtx_reset(context, ZSTD_reset_session_only)   # the last frame may have failed
    ZSTD_CCtx_refCDict(context, <ZSTD_CDict *>dictionary.for_compressing)
    cdef size_t size = ZSTD_compress2(context, target, capacity, value.data, value.size)
    return 0 if ZSTD_isError(size) else size


cdef ZSTD_CCtx *_new_compressor() noexcept nogil:
    cdef ZSTD_CCtx *context = ZSTD_createCCtx()
    if context != NULL:
        ZSTD_CCtx_setParameter(context, ZSTD_c_format, ZSTD_f_zstd1_magicless)
        ZSTD_CCtx_setParameter(context, ZSTD_c_contentSizeFlag, 0)
        ZSTD_CCtx_setParameter(context, ZSTD_c_dictIDFlag, 0)
    return context


cdef ZSTD_CDict *_digest(const Buffer *content) noexcept nogil:
    cdef ZSTD_compressionParameters parameters = ZSTD_getCParams(LEVEL, USUAL_VALUE_BYTES, dictionary_bytes_max)
    parameters.hashLog, parameters.chainLog = HASH_BITS, CHAIN_BITS
    return ZSTD_createCDict_advanced(content.data, content.size, ZSTD_dlm_byRef, ZSTD_dct_auto, parameters,
                                     ZSTD_defaultCMem)


cdef int decompress(Codec *codec, Dictionary *dictionary, Slice frame, uint8_t *target,
                    size_t size) noexcept nogil:
    if codec.decompressing == NULL:
        codec.decompressing = ZSTD_createDCtx()
        if codec.decompressing == NULL:
            return ENOMEM
        ZSTD_DCtx_setParameter(<ZSTD_DCtx *>codec.decompressing, ZSTD_d_format, ZSTD_f_zstd1_magicless)
    # Directly after the dictionary, zstd copies from it without function calls, which saves an eighth of the time.
    cdef bint has_scratch = size <= SCRATCH_BYTES and not __sync_lock_test_and_set(&dictionary.is_scratch_taken, 1)
    cdef uint8_t *output = dictionary.content.data + dictionary.content.size if has_scratch else target
    cdef size_t found = ZSTD_decompress_usingDDict(<ZSTD_DCtx *>codec.decompressing, output, size + SPARE_BYTES,
                                                   frame.data, frame.size, <ZSTD_DDict *>dictionary.for_decompressing)
    if has_scratch:
        memcpy(target, output, size)
        __sync_lock_release(&dictionary.is_scratch_taken)
    return 0 if found == size else ZSTD_MALFORMED


cdef int train(Slice samples, const size_t *sizes, size_t count, Buffer *content) noexcept nogil:
    cdef ZDICT_fastCover_params_t parameters
    memset(&parameters, 0, sizeof(parameters))
    parameters.k, parameters.d, parameters.f = SEGMENT_BYTES, TUPLE_BYTES, FREQUENCY_BITS
    parameters.zParams.compressionLevel = LEVEL
    content.size = 0
    if buffer_reserve(content, dictionary_bytes_max) < 0:
        return ENOMEM
    cdef size_t size = ZDICT_trainFromBuffer_fastCover(content.data, dictionary_bytes_max, samples.data, sizes,
                                                       <unsigned int>count, parameters)
    if not ZSTD_isError(size):
        content.size = size
        return 0
    # There are too few samples, so use them as they are. The first byte rules out the magic number.
    buffer_append(content, b"\0", 1)
    buffer_append(content, samples.data, min(samples.size, dictionary_bytes_max - 1))
    return 0
