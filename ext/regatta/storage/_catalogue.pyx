from libc.stdint cimport uint16_t
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._table_meta cimport KeySpace
from regatta.storage._env cimport (
    Environment, cursor_close, cursor_get, cursor_open, delete, error_text, get, put, txn_abort,
    txn_begin, txn_commit,
)
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor
from regatta.storage._record cimport number_read, number_write, stored_checksum, checksum_matches
from regatta.storage._table_sizes cimport (
    COMPRESSION_NONE, LOGICAL_FIELD_SIZE, STORED_SIZES_MAX, StoredTable, sizes_write, table_head, table_read,
)

from regatta.base.errors import StartError

cdef enum:
    ID_KEY_SIZE = 9             # a letter and a number
    GROUP_RECORD_MAX = 1152     # enough for the longest name and membership

# Little-endian. Followed by a TableMeta without its KeySpace, a LocalState, the KeySpace and two
# LastWrites (omitted as far as they are all zeroes), the StoredSizes, the table name and the
# membership. Nothing is omitted if the table has a dictionary.
cdef struct GroupRecord:
    uint32_t checksum           # covers the key and everything after this field
    uint16_t name_size
    uint16_t membership_size    # 0 in format 1, where name_size had 32 bits
    uint64_t applied_index
    uint64_t applied_term
    StoredTable table
    uint64_t first_index        # this field and the following ones exist since format 6
    uint64_t closed_index
    uint8_t[INCARNATION_SIZE] incarnation

cdef struct CountersRecord:
    uint32_t checksum
    uint16_t level              # LEVEL_*, or less
    uint16_t installed
    uint64_t next_group
    uint64_t next_table
    uint64_t version
    uint64_t deleted_index      # since format 6

REVISION_FLOOR_MAX = <uint64_t>1 << 62
cdef TableMeta default_meta     # all zeroes
cdef LocalState default_local
cdef size_t meta_size = sizeof(TableMeta) - sizeof(KeySpace)
# The sizes before format 6.
cdef size_t group_record_min = sizeof(GroupRecord) - 16 - INCARNATION_SIZE
cdef size_t counters_record_min = sizeof(CountersRecord) - 8


cdef inline void id_key(uint8_t *scratch, uint8_t letter, uint64_t id, MDB_val *key) noexcept nogil:
    scratch[0] = letter
    number_write(scratch + 1, id)
    key.mv_data, key.mv_size = scratch, ID_KEY_SIZE


cdef inline int id_remove(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t id) noexcept nogil:
    cdef uint8_t[ID_KEY_SIZE] scratch
    cdef MDB_val key
    id_key(scratch, letter, id, &key)
    return delete(txn, meta, &key)


cdef int group_load(MDB_txn *txn, MDB_dbi meta, uint64_t id, Group *group) noexcept nogil:
    cdef uint8_t[ID_KEY_SIZE] scratch
    cdef MDB_val key, value
    id_key(scratch, c'g', id, &key)
    cdef int code = get(txn, meta, &key, &value)
    if code != 0:
        return code
    return group_parse(&key, &value, group)


cdef int group_parse(const MDB_val *key, const MDB_val *value, Group *group) noexcept nogil:
    cdef GroupRecord record
    cdef size_t size, names_size, names_at, local_at = sizeof(record) + meta_size
    cdef size_t key_space_at = local_at + sizeof(LocalState)
    cdef size_t last_write_at = key_space_at + sizeof(KeySpace)
    cdef size_t inherited_at = last_write_at + sizeof(LastWrite), size_max = inherited_at + sizeof(LastWrite)
    cdef const uint8_t *key_bytes = <const uint8_t *>key.mv_data
    if key.mv_size != ID_KEY_SIZE or key_bytes[0] != c'g':
        return MDB_NOTFOUND
    if value.mv_size < group_record_min or not checksum_matches(key, value):
        return CATALOGUE_DAMAGED
    memset(&record, 0, sizeof(record))
    memcpy(&record, value.mv_data, group_record_min)
    names_size = <size_t>record.name_size + record.membership_size
    size = names_at = value.mv_size - names_size
    if size == size_max + STORED_SIZES_MAX:
        size = size_max
    elif size - LOGICAL_FIELD_SIZE in (sizeof(record), local_at, key_space_at, last_write_at, inherited_at, size_max):
        size -= LOGICAL_FIELD_SIZE
    if (record.name_size > NAME_SIZE_MAX or record.membership_size > MEMBERSHIP_SIZE_MAX
            or value.mv_size < names_size
            or size not in (group_record_min, sizeof(record), local_at, key_space_at, last_write_at, inherited_at,
                            size_max)):
        return CATALOGUE_DAMAGED
    memcpy(&record, value.mv_data, min(size, sizeof(record)))
    memset(group, 0, sizeof(Group))
    if size > sizeof(record):
        memcpy(&group.meta, <const uint8_t *>value.mv_data + sizeof(record), meta_size)
    if size > local_at:
        memcpy(&group.local, <const uint8_t *>value.mv_data + local_at, sizeof(LocalState))
    if size > key_space_at:
        memcpy(&group.meta.key_space, <const uint8_t *>value.mv_data + key_space_at, sizeof(KeySpace))
    if size > last_write_at:
        memcpy(&group.last_write, <const uint8_t *>value.mv_data + last_write_at, sizeof(LastWrite))
    if size > inherited_at:
        memcpy(&group.inherited_write, <const uint8_t *>value.mv_data + inherited_at, sizeof(LastWrite))
    group.id = number_read(key_bytes + 1)
    group.applied_index, group.applied_term = record.applied_index, record.applied_term
    group.table = table_read(record.table, <const uint8_t *>value.mv_data + size, names_at - size)
    group.name_size = record.name_size
    group.membership_size = record.membership_size
    group.first_index, group.closed_index = max(record.first_index, <uint64_t>1), record.closed_index
    memcpy(group.incarnation, record.incarnation, INCARNATION_SIZE)
    memcpy(group.name, <const uint8_t *>value.mv_data + names_at, record.name_size)
    memcpy(group.membership, <const uint8_t *>value.mv_data + names_at + record.name_size,
           record.membership_size)
    return 0


cdef int group_store(MDB_txn *txn, MDB_dbi meta, const Group *group) noexcept nogil:
    cdef uint8_t[ID_KEY_SIZE] scratch
    cdef uint8_t[GROUP_RECORD_MAX] content
    cdef GroupRecord record
    cdef MDB_val key, value
    cdef size_t size = sizeof(record)
    cdef bint has_inherited_write = group.inherited_write.written_ms != 0 or group.table.compression != COMPRESSION_NONE
    cdef bint has_last_write = has_inherited_write or group.last_write.written_ms != 0
    cdef bint has_key_space = has_last_write or group.meta.key_space.changed != 0
    cdef bint has_local = has_key_space or memcmp(&group.local, &default_local, sizeof(LocalState)) != 0
    id_key(scratch, c'g', group.id, &key)
    record.checksum, record.name_size = 0, <uint16_t>group.name_size
    record.membership_size = <uint16_t>group.membership_size
    record.applied_index, record.applied_term = group.applied_index, group.applied_term
    record.table = table_head(&group.table)
    record.first_index, record.closed_index = group.first_index, group.closed_index
    memcpy(record.incarnation, group.incarnation, INCARNATION_SIZE)
    memcpy(content, &record, sizeof(record))
    if has_local or memcmp(&group.meta, &default_meta, meta_size) != 0:
        memcpy(content + size, &group.meta, meta_size)
        size += meta_size
    if has_local:
        memcpy(content + size, &group.local, sizeof(LocalState))
        size += sizeof(LocalState)
    if has_key_space:
        memcpy(content + size, &group.meta.key_space, sizeof(KeySpace))
        size += sizeof(KeySpace)
    if has_last_write:
        memcpy(content + size, &group.last_write, sizeof(LastWrite))
        size += sizeof(LastWrite)
    if has_inherited_write:
        memcpy(content + size, &group.inherited_write, sizeof(LastWrite))
        size += sizeof(LastWrite)
    size += sizes_write(&group.table, content + size)
    memcpy(content + size, group.name, group.name_size)
    memcpy(content + size + group.name_size, group.membership, group.membership_size)
    value.mv_data = content
    value.mv_size = size + group.name_size + group.membership_size
    record.checksum = stored_checksum(&key, &value)
    memcpy(content, &record.checksum, sizeof(record.checksum))
    return put(txn, meta, &key, &value, 0)


cdef int group_remove(MDB_txn *txn, MDB_dbi meta, uint64_t id) noexcept nogil:
    return id_remove(txn, meta, c'g', id)


cdef int incarnation_derive(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil:
    cdef MDB_val key, node
    cdef size_t i
    key.mv_data, key.mv_size = <char *>b"node", 4
    cdef int code = get(txn, meta, &key, &node)
    number_write(group.incarnation, group.id)
    if code == 0 and node.mv_size == INCARNATION_SIZE:
        for i in range(INCARNATION_SIZE):
            group.incarnation[i] ^= (<const uint8_t *>node.mv_data)[i]
    return 0 if code == MDB_NOTFOUND else code


cdef int counters_load(MDB_txn *txn, MDB_dbi meta, Counters *counters) noexcept nogil:
    cdef MDB_val key, value
    cdef CountersRecord record
    key.mv_data, key.mv_size = <char *>b"i", 1
    cdef int code = get(txn, meta, &key, &value)
    memset(counters, 0, sizeof(Counters))
    if code == MDB_NOTFOUND:    # a new environment
        counters.next_group, counters.next_table = FIRST_TABLE_GROUP, 1
        counters.level = LEVEL_ERAS
        return 0
    if code != 0:
        return code
    if (value.mv_size not in (counters_record_min, sizeof(record))
            or not checksum_matches(&key, &value)):
        return CATALOGUE_DAMAGED
    memset(&record, 0, sizeof(record))
    memcpy(&record, value.mv_data, value.mv_size)
    counters.next_group, counters.next_table = record.next_group, record.next_table
    counters.version, counters.level = record.version, record.level
    counters.deleted_index, counters.installed = record.deleted_index, record.installed
    return 0


cdef int counters_store(MDB_txn *txn, MDB_dbi meta, const Counters *counters) noexcept nogil:
    cdef MDB_val key, value
    cdef CountersRecord record
    key.mv_data, key.mv_size = <char *>b"i", 1
    record.checksum, record.level = 0, counters.level
    record.installed = counters.installed
    record.next_group, record.next_table = counters.next_group, counters.next_table
    record.version, record.deleted_index = counters.version, counters.deleted_index
    value.mv_data, value.mv_size = &record, sizeof(record)
    record.checksum = stored_checksum(&key, &value)
    return put(txn, meta, &key, &value, 0)


cdef inline void name_key(uint8_t *scratch, Slice name, MDB_val *key) noexcept nogil:
    scratch[0] = c't'
    memcpy(scratch + 1, name.data, name.size)
    key.mv_data, key.mv_size = scratch, 1 + name.size


cdef int name_lookup(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t *group) noexcept nogil:
    cdef uint8_t[1 + NAME_SIZE_MAX] scratch
    cdef MDB_val key, value
    name_key(scratch, name, &key)
    cdef int code = get(txn, meta, &key, &value)
    if code != 0:
        return code
    if value.mv_size != 8:
        return CATALOGUE_DAMAGED
    group[0] = number_read(<const uint8_t *>value.mv_data)
    return 0


cdef int table_load(MDB_txn *txn, MDB_dbi meta, Slice name, Group *group) noexcept nogil:
    cdef uint64_t id
    cdef int code = name_lookup(txn, meta, name, &id)
    if code != 0:
        return code
    code = group_load(txn, meta, id, group)
    # The name's record has no checksum: check that it leads to the right table.
    if code == MDB_NOTFOUND or code == 0 and (
            group.name_size != name.size or memcmp(group.name, name.data, name.size) != 0):
        return CATALOGUE_DAMAGED
    return code


cdef int name_store(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t group) noexcept nogil:
    cdef uint8_t[1 + NAME_SIZE_MAX] scratch
    cdef uint8_t[8] number
    cdef MDB_val key, value
    name_key(scratch, name, &key)
    number_write(number, group)
    value.mv_data, value.mv_size = number, 8
    return put(txn, meta, &key, &value, 0)


cdef int name_remove(MDB_txn *txn, MDB_dbi meta, Slice name) noexcept nogil:
    cdef uint8_t[1 + NAME_SIZE_MAX] scratch
    cdef MDB_val key
    name_key(scratch, name, &key)
    return delete(txn, meta, &key)


cdef inline int name_parse(const MDB_val *key, const MDB_val *value, Slice *name,
                           uint64_t *group) noexcept nogil:
    cdef const uint8_t *bytes = <const uint8_t *>key.mv_data
    if bytes[0] != c't':
        return MDB_NOTFOUND
    if value.mv_size != 8:
        return CATALOGUE_DAMAGED
    name.data, name.size = bytes + 1, key.mv_size - 1
    group[0] = number_read(<const uint8_t *>value.mv_data)
    return 0


cdef int name_first(MDB_cursor *cursor, Slice *name, uint64_t *group) noexcept nogil:
    cdef MDB_val key, value
    key.mv_data, key.mv_size = <char *>b"t", 1
    cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    return name_parse(&key, &value, name, group) if code == 0 else code


cdef int name_next(MDB_cursor *cursor, Slice *name, uint64_t *group) noexcept nogil:
    cdef MDB_val key, value
    cdef int code = cursor_get(cursor, &key, &value, MDB_NEXT)
    return name_parse(&key, &value, name, group) if code == 0 else code


cdef int table_add(MDB_txn *txn, MDB_dbi meta, uint64_t table, uint64_t group) noexcept nogil:
    cdef uint8_t[ID_KEY_SIZE] scratch
    cdef uint8_t[8] number
    cdef MDB_val key, value
    id_key(scratch, c'v', table, &key)
    number_write(number, group)
    value.mv_data, value.mv_size = number, 8
    return put(txn, meta, &key, &value, 0)


cdef int table_remove(MDB_txn *txn, MDB_dbi meta, uint64_t table) noexcept nogil:
    cdef int code = id_remove(txn, meta, c'v', table)
    return 0 if code == MDB_NOTFOUND else code


cdef inline int table_parse(const MDB_val *key, const MDB_val *value, uint64_t *table,
                            uint64_t *group) noexcept nogil:
    cdef const uint8_t *bytes = <const uint8_t *>key.mv_data
    if key.mv_size != ID_KEY_SIZE or bytes[0] != c'v':
        return MDB_NOTFOUND
    if value.mv_size != 8:
        return CATALOGUE_DAMAGED
    table[0] = number_read(bytes + 1)
    group[0] = number_read(<const uint8_t *>value.mv_data)
    return 0


cdef int table_seek(MDB_cursor *cursor, uint64_t least, uint64_t *table, uint64_t *group) noexcept nogil:
    cdef uint8_t[ID_KEY_SIZE] scratch
    cdef MDB_val key, value
    id_key(scratch, c'v', least, &key)
    cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    return table_parse(&key, &value, table, group) if code == 0 else code


cdef int table_next(MDB_cursor *cursor, uint64_t *table, uint64_t *group) noexcept nogil:
    cdef MDB_val key, value
    cdef int code = cursor_get(cursor, &key, &value, MDB_NEXT)
    return table_parse(&key, &value, table, group) if code == 0 else code


def replace_members(Environment environment not None, bytes membership not None,
                    bytes members not None, bytes salt not None):
    """Set the members of all groups and change the tables' incarnations, in one transaction.

    A followed table keeps its incarnation, since its history is that of the leader cluster.
    """
    cdef MDB_txn *txn = NULL
    cdef MDB_val key, value
    cdef int code
    if not 1 <= len(membership) <= MEMBERSHIP_SIZE_MAX or len(salt) != INCARNATION_SIZE:
        raise ValueError(f"invalid sizes: membership {len(membership)}, salt {len(salt)} bytes")
    members_key(&key)
    value.mv_data, value.mv_size = <char *>members, len(members)
    code = txn_begin(environment.env, NULL, 0, &txn)
    if code == 0:
        code = put(txn, environment.meta, &key, &value, 0)
        if code == 0:
            code = _replace_members(txn, environment.meta, membership, salt)
        if code == 0:
            code = txn_commit(txn)
        else:
            txn_abort(txn)
    if code != 0:
        what = "a stored record is damaged" if code == CATALOGUE_DAMAGED else error_text(code).decode()
        raise StartError(f"cannot change the members in {environment.path}: {what}")


cdef int _replace_members(MDB_txn *txn, MDB_dbi meta, bytes membership, bytes salt):
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef Group group
    cdef size_t i
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    key.mv_data, key.mv_size = <char *>b"g", 1
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while code == 0:
        code = group_parse(&key, &value, &group)
        if code == 0:
            group.membership_size = <uint32_t>len(membership)
            memcpy(group.membership, <const char *>membership, group.membership_size)
            for i in range(INCARNATION_SIZE if group.name_size and not has_upstream_revisions(&group) else 0):
                group.incarnation[i] ^= (<const uint8_t *><const char *>salt)[i]
            code = group_store(txn, meta, &group)
        if code == 0:
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef int garbage_add(MDB_txn *txn, MDB_dbi meta, uint64_t table) noexcept nogil:
    cdef uint8_t[ID_KEY_SIZE] scratch
    cdef MDB_val key, value
    id_key(scratch, c'x', table, &key)
    value.mv_data, value.mv_size = scratch, 0  # an empty value with a non-null pointer
    return put(txn, meta, &key, &value, 0)


cdef int garbage_first(MDB_txn *txn, MDB_dbi meta, uint64_t *table) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    key.mv_data, key.mv_size = <char *>b"x", 1
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    if code == 0:
        if key.mv_size == ID_KEY_SIZE and (<const uint8_t *>key.mv_data)[0] == c'x':
            table[0] = number_read(<const uint8_t *>key.mv_data + 1)
        else:
            code = MDB_NOTFOUND
    cursor_close(cursor)
    return code


cdef int garbage_remove(MDB_txn *txn, MDB_dbi meta, uint64_t table) noexcept nogil:
    return id_remove(txn, meta, c'x', table)
