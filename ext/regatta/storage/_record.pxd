"""The format of stored key-value pairs.

Key: table id (8 bytes, big-endian) + user key. Value: CRC-32C of key and tail (4 bytes,
little-endian) + the tail of the encoded KeyValue message: both revisions, the expiry time,
version and lease if it has them, then the value. A record is thus added to a response by copying
the tail after the encoded key.

A compressed record has its uncompressed size before the tail, and a frame in place of the value's
bytes: their CRC-32C, and their compressed form. See `storage._values`.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, memcpy

from regatta.base.wire._checksum cimport crc32c
from regatta.base.wire._command cimport EXPIRY_FIELD, LEASE_FIELD, VERSION_FIELD
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._sized cimport far_number_size, far_number_write
from regatta.base.wire._varint cimport varint_read, varint_size, varint_write
from regatta.storage._lmdb_h cimport MDB_val

cdef extern from *:
    """
    #if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    #define big_endian(number) __builtin_bswap64(number)
    #else
    #define big_endian(number) (number)
    #endif
    """
    uint64_t big_endian(uint64_t number) nogil      # converts both ways; faster than a byte loop

cdef enum:
    TABLE_ID_SIZE = 8
    USER_KEY_MAX = 1024
    STORED_KEY_MAX = 1032
    EXPIRY_KEY_MAX = 1040       # longest key in `storage._expiry_index`
    CHECKSUM_SIZE = 4
    TAG_PLAIN_SIZE = 0x08       # since format 23
    TAG_CREATE_REVISION = 0x10
    TAG_MOD_REVISION = 0x18
    TAG_VALUE = 0x22
    LEASE_PREFIX_SIZE = 16      # of the key of a lease's record; its id follows
    LEASE_KEY_SIZE = 24
    COMPRESSED_BYTES_MAX = 8 << 20      # of a value
    COMPRESSED_OVERHEAD = 7     # the uncompressed size with its tag, usually, and the value's checksum

cdef struct Record:             # borrows the transaction's memory
    Slice tail                  # the encoded KeyValue without its key; with a frame, it lacks the value's bytes
    size_t revisions_size       # bytes at the front of tail before the value
    uint64_t create_revision
    uint64_t mod_revision
    uint64_t deadline_ms        # expiry time; 0 for none
    uint64_t version            # 0 unless it was written to a key space
    uint64_t lease              # 0 for none
    Slice value                 # a parsed record with a frame has only the size
    Slice frame                 # NULL data unless the value is compressed


cdef inline void number_write(uint8_t *at, uint64_t number) noexcept nogil:
    number = big_endian(number)
    memcpy(at, &number, sizeof(number))


cdef inline uint64_t number_read(const uint8_t *at) noexcept nogil:
    cdef uint64_t number
    memcpy(&number, at, sizeof(number))
    return big_endian(number)


cdef inline void stored_key(uint8_t *bytes, uint64_t table, Slice user_key, MDB_val *key) noexcept nogil:
    """Write the stored key to *bytes*, for a user key of USER_KEY_MAX bytes at most."""
    number_write(bytes, table)
    memcpy(bytes + TABLE_ID_SIZE, user_key.data, user_key.size)
    key.mv_data = bytes
    key.mv_size = TABLE_ID_SIZE + user_key.size


cdef inline const char *lease_prefix() noexcept nogil:
    return b"\377\377\377\377\377\377\377\377\0lease\0\0"       # as in regatta.storage.leases


cdef inline bint is_lease_key(Slice key) noexcept nogil:
    """Return whether a user key has the prefix that is reserved for the records of leases."""
    return (key.size >= LEASE_PREFIX_SIZE and key.data[0] == 0xFF
            and memcmp(key.data, lease_prefix(), LEASE_PREFIX_SIZE) == 0)


cdef inline bint is_lease_record(const MDB_val *key) noexcept nogil:
    """Like is_lease_key, for a stored key."""
    return is_lease_key(Slice(<const uint8_t *>key.mv_data + TABLE_ID_SIZE, key.mv_size - TABLE_ID_SIZE))


cdef inline uint64_t version_of(const Record *record) noexcept nogil:
    """Return a record's version, or the lowest possible one if it was written without one."""
    return record.version or 1 + (record.mod_revision != record.create_revision)


cdef inline bint key_size_is_right(const uint8_t *key, size_t size) noexcept nogil:
    """Return whether *size* is valid for a stored key or a key of an index."""
    return TABLE_ID_SIZE < size <= STORED_KEY_MAX or (
        STORED_KEY_MAX < size <= EXPIRY_KEY_MAX and key[0] & 0x80)


cdef inline uint32_t stored_checksum(const MDB_val *key, const MDB_val *value) noexcept nogil:
    """Return the checksum of a stored record, with which its value must begin."""
    cdef uint32_t crc = crc32c(0, <const uint8_t *>key.mv_data, key.mv_size)
    return crc32c(crc, <const uint8_t *>value.mv_data + CHECKSUM_SIZE, value.mv_size - CHECKSUM_SIZE)


cdef inline bint checksum_matches(const MDB_val *key, const MDB_val *value) noexcept nogil:
    cdef uint32_t stored
    if value.mv_size < CHECKSUM_SIZE:
        return False
    memcpy(&stored, value.mv_data, CHECKSUM_SIZE)
    return stored == stored_checksum(key, value)


cdef inline int record_verify(const MDB_val *key, const MDB_val *value, Record *record) noexcept nogil:
    """Verify and parse a stored record, without decompressing it. Returns -1 if it is damaged."""
    if not checksum_matches(key, value):
        return -1
    return record_parse(value, record)


cdef inline int record_parse(const MDB_val *value, Record *record) noexcept nogil:
    """Parse a stored record without verifying its checksum. Returns -1 if it is malformed."""
    cdef const uint8_t *at = <const uint8_t *>value.mv_data + CHECKSUM_SIZE
    cdef const uint8_t *end = <const uint8_t *>value.mv_data + value.mv_size
    cdef uint64_t size, plain = 0
    if value.mv_size < CHECKSUM_SIZE + 4:
        return -1
    if at[0] == TAG_PLAIN_SIZE:
        at = varint_read(at + 1, end, &plain)
        if at == NULL or at == end or plain == 0:
            return -1
    record.tail.data = at
    record.tail.size = <size_t>(end - at)
    record.frame = Slice(NULL, 0)
    if at[0] != TAG_CREATE_REVISION:
        return -1
    at = varint_read(at + 1, end, &record.create_revision)
    if at == NULL or at == end or at[0] != TAG_MOD_REVISION:
        return -1
    at = varint_read(at + 1, end, &record.mod_revision)
    if at == NULL:
        return -1
    record.deadline_ms = record.version = record.lease = 0
    if at != end and at[0] != TAG_VALUE:
        at = _far_parse(at, end, EXPIRY_FIELD, &record.deadline_ms)
        at = _far_parse(at, end, VERSION_FIELD, &record.version)
        at = _far_parse(at, end, LEASE_FIELD, &record.lease)
        if at == NULL:
            return -1
    record.revisions_size = <size_t>(at - record.tail.data)
    record.value.data = at
    record.value.size = 0
    if at == end:
        return -1 if plain else 0
    if at[0] != TAG_VALUE:
        return -1
    at = varint_read(at + 1, end, &size)
    if at == NULL:
        return -1
    record.value = Slice(at, <size_t>size)
    if plain == 0:
        return 0 if size == <uint64_t>(end - at) else -1
    record.tail.size, record.value.data = <size_t>(at - record.tail.data), NULL
    record.frame = Slice(at, <size_t>(end - at))
    if not 1 <= size <= COMPRESSED_BYTES_MAX or record.frame.size <= CHECKSUM_SIZE:
        return -1
    return 0 if plain == CHECKSUM_SIZE + record.tail.size + size else -1


cdef inline bint is_compressed(const MDB_val *value) noexcept nogil:
    return value.mv_size > CHECKSUM_SIZE and (<const uint8_t *>value.mv_data)[CHECKSUM_SIZE] == TAG_PLAIN_SIZE


cdef inline size_t plain_size(const MDB_val *value) noexcept nogil:
    """Return the size of a stored record without compression. That of a malformed one is its stored size."""
    cdef Record record
    if not is_compressed(value) or record_parse(value, &record) < 0:
        return value.mv_size
    return CHECKSUM_SIZE + record.tail.size + record.value.size


cdef inline const uint8_t *_far_parse(const uint8_t *at, const uint8_t *end, int number,
                                      uint64_t *value) noexcept nogil:
    """Read a number with a two-byte tag if it comes next. Returns NULL if it or *at* is malformed."""
    if at == NULL or end - at < 3 or at[0] != (number << 3 & 0x7F | 0x80) or at[1] != number >> 4:
        return at
    return varint_read(at + 2, end, value)


cdef inline Record new_record(uint64_t create_revision, uint64_t mod_revision, Slice value) noexcept nogil:
    """Return the fields of a record without a TTL, a version or a lease, for record_write."""
    return Record(Slice(NULL, 0), 0, create_revision, mod_revision, 0, 0, 0, value, Slice(NULL, 0))


cdef inline size_t record_size(const Record *record) noexcept nogil:
    cdef size_t size = _plain_record_size(record)
    if record.frame.data == NULL:
        return size
    return 1 + varint_size(size) + size - record.value.size + record.frame.size


cdef inline size_t _plain_record_size(const Record *record) noexcept nogil:
    cdef size_t size = (CHECKSUM_SIZE + 2 + varint_size(record.create_revision) + varint_size(record.mod_revision)
                        + far_number_size(record.deadline_ms) + far_number_size(record.version)
                        + far_number_size(record.lease))
    if record.value.size:
        size += 1 + varint_size(record.value.size) + record.value.size
    return size


cdef inline void record_write(const MDB_val *key, MDB_val *slot,
                              const Record *record) noexcept nogil:
    """Fill *slot*, which is record_size(record) bytes long. The record's tail is not used."""
    cdef uint8_t *at = <uint8_t *>slot.mv_data + CHECKSUM_SIZE
    cdef Slice content = record.value
    cdef uint32_t crc
    if record.frame.data != NULL:
        at[0], content = TAG_PLAIN_SIZE, record.frame
        at = varint_write(at + 1, _plain_record_size(record))
    at[0] = TAG_CREATE_REVISION
    at = varint_write(at + 1, record.create_revision)
    at[0] = TAG_MOD_REVISION
    at = varint_write(at + 1, record.mod_revision)
    at = far_number_write(at, EXPIRY_FIELD, record.deadline_ms)
    at = far_number_write(far_number_write(at, VERSION_FIELD, record.version), LEASE_FIELD, record.lease)
    if record.value.size:
        at[0] = TAG_VALUE
        at = varint_write(at + 1, record.value.size)
        memcpy(at, content.data, content.size)
    crc = stored_checksum(key, slot)
    memcpy(slot.mv_data, &crc, CHECKSUM_SIZE)
