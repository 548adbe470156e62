from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy

from regatta.base.wire._table_meta cimport is_awaited

import os


cdef void names_key(Names *names):
    """Set the random key of an empty *names*."""
    cdef bytes drawn = os.urandom(sizeof(names.key))
    memcpy(names.key, <const char *>drawn, sizeof(names.key))


cdef const Named *names_set(Names *names, const Group *group) noexcept nogil:
    cdef Named *table
    cdef size_t slot
    if 2 * (names.count + 1) > names.capacity and _grow(names) < 0:
        return NULL
    slot = names_slot(names, group.name, group.name_size)
    table = names.slots[slot]
    if table == NULL:
        table = <Named *>malloc(sizeof(Named) + group.name_size)
        if table == NULL:
            return NULL
        table.name_size = group.name_size
        memcpy(table + 1, group.name, group.name_size)
        names.slots[slot] = table
        names.count += 1
    table.id, table.table_id = group.id, 0 if is_awaited(&group.meta) else group.table.id
    table.transaction = 0
    return table


cdef int _grow(Names *names) noexcept nogil:
    cdef Names grown = names[0]
    cdef Named *table
    cdef size_t i
    grown.capacity = max(2 * names.capacity, <size_t>16)
    grown.slots = <Named **>calloc(grown.capacity, sizeof(Named *))
    if grown.slots == NULL:
        return -1
    for i in range(names.capacity):
        table = names.slots[i]
        if table != NULL:
            grown.slots[names_slot(&grown, name_of(table), table.name_size)] = table
    free(names.slots)
    names[0] = grown
    return 0


cdef void names_free(Names *names) noexcept nogil:
    cdef size_t i
    for i in range(names.capacity):
        free(names.slots[i])
    free(names.slots)
    names.slots = NULL
    names.count = names.capacity = 0
