"""An allocator for libnghttp2 that pools small blocks.

Each call of a batch allocates a dozen small blocks, and all are released together. That is more
than the C library caches; merging and splitting them took a tenth of the time of a read.
"""
from regatta.base.http2._nghttp2_h cimport nghttp2_mem

# Return the allocator for all sessions, which may only be used with the GIL.
cdef nghttp2_mem *block_memory() noexcept
