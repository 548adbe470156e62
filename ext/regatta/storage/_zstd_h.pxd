"""The declarations of zstd.h and zdict.h that Regatta uses."""
from libc.stddef cimport size_t

cdef extern from * nogil:
    """
    #define ZSTD_STATIC_LINKING_ONLY
    #define ZDICT_STATIC_LINKING_ONLY
    #include "zstd.h"
    #include "zstd_errors.h"
    #include "zdict.h"
    """
    ctypedef struct ZSTD_CCtx:
        pass
    ctypedef struct ZSTD_DCtx:
        pass
    ctypedef struct ZSTD_CDict:
        pass
    ctypedef struct ZSTD_DDict:
        pass
    ctypedef struct ZSTD_customMem:
        pass
    ctypedef struct ZSTD_compressionParameters:
        unsigned int chainLog
        unsigned int hashLog
    ctypedef struct ZDICT_params_t:
        int compressionLevel
    ctypedef struct ZDICT_fastCover_params_t:
        unsigned int k
        unsigned int d
        unsigned int f
        ZDICT_params_t zParams

    const ZSTD_customMem ZSTD_defaultCMem
    enum:
        ZSTD_c_contentSizeFlag
        ZSTD_c_dictIDFlag
        ZSTD_c_format
        ZSTD_d_format
        ZSTD_f_zstd1_magicless
        ZSTD_dlm_byRef
        ZSTD_dct_auto
        ZSTD_reset_session_only

    unsigned int ZSTD_isError(size_t result)
    ZSTD_CCtx *ZSTD_createCCtx()
    ZSTD_DCtx *ZSTD_createDCtx()
    size_t ZSTD_freeCCtx(ZSTD_CCtx *context)
    size_t ZSTD_freeDCtx(ZSTD_DCtx *context)
    size_t ZSTD_CCtx_reset(ZSTD_CCtx *context, int directive)
    size_t ZSTD_CCtx_setParameter(ZSTD_CCtx *context, int parameter, int value)
    size_t ZSTD_DCtx_setParameter(ZSTD_DCtx *context, int parameter, int value)
    size_t ZSTD_CCtx_refCDict(ZSTD_CCtx *context, const ZSTD_CDict *dictionary)
    ZSTD_compressionParameters ZSTD_getCParams(int level, unsigned long long source_size, size_t dictionary_size)
    ZSTD_CDict *ZSTD_createCDict_advanced(const void *content, size_t size, int load_method, int content_type,
                                          ZSTD_compressionParameters parameters, ZSTD_customMem memory)
    ZSTD_DDict *ZSTD_createDDict_byReference(const void *content, size_t size)
    size_t ZSTD_freeCDict(ZSTD_CDict *dictionary)
    size_t ZSTD_freeDDict(ZSTD_DDict *dictionary)
    size_t ZSTD_compress2(ZSTD_CCtx *context, void *target, size_t capacity, const void *source, size_t size)
    size_t ZSTD_decompress_usingDDict(ZSTD_DCtx *context, void *target, size_t capacity, const void *source,
                                      size_t size, const ZSTD_DDict *dictionary)
    size_t ZDICT_trainFromBuffer_fastCover(void *target, size_t capacity, const void *samples, const size_t *sizes,
                                           unsigned int count, ZDICT_fastCover_params_t parameters)
