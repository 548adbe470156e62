"""CRC-32C (Castagnoli), the checksum of every stored record and log entry."""
from libc.stdint cimport uint8_t, uint32_t

# Extend *crc* (initially 0) by *size* bytes, so that crc32c(crc32c(0, a), b) covers a then b.
cdef uint32_t crc32c(uint32_t crc, const uint8_t *data, size_t size) noexcept nogil
