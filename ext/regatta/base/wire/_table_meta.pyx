from libc.string cimport memcpy

from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, field_next


cdef int meta_merge(Slice message, TableMeta *meta) noexcept nogil:
    cdef Field field
    cdef int code = field_next(&message, &field)
    while code > 0:
        if field.kind == KIND_VARINT and field.number == 1:
            meta.role = <uint16_t>field.value
        elif field.kind == KIND_BYTES and field.number == 2:
            code = _upstream_merge(field.bytes, &meta.upstream)
        elif field.kind == KIND_BYTES and field.number == 3:
            code = numbers_merge(field.bytes, &meta.promotion.revision, 3)
        elif field.kind == KIND_VARINT and field.number == 4:
            meta.revision_offset = field.value
        elif field.kind == KIND_BYTES and field.number == 5:
            code = _options_merge(field.bytes, meta)
        elif field.kind == KIND_BYTES and field.number == 6:
            code = numbers_merge(field.bytes, &meta.key_space.changed, 2)
        elif field.kind == KIND_VARINT and field.number == 7:
            meta.is_hidden = field.value != 0
        elif field.kind == KIND_VARINT and field.number == 8:
            meta.has_logical_quota = field.value != 0
        if code >= 0:
            code = field_next(&message, &field)
    return code


cdef int _upstream_merge(Slice message, Upstream *upstream) noexcept nogil:
    cdef Field field
    cdef int code = field_next(&message, &field)
    while code > 0:
        if field.kind == KIND_BYTES and field.number == 1:
            memcpy(upstream.cluster, field.bytes.data, min(field.bytes.size, <size_t>CLUSTER_ID_SIZE))
        elif field.kind == KIND_VARINT:
            if field.number == 2:
                upstream.revision = field.value
            elif field.number == 3:
                upstream.checksum = <uint32_t>field.value
            elif field.number == 4:
                upstream.has_diverged = field.value != 0
            elif field.number == 5:
                upstream.was_own = field.value != 0
            elif field.number == 6:
                upstream.is_held = field.value != 0
            elif field.number == 7:
                upstream.needs_copy = field.value != 0
        code = field_next(&message, &field)
    return code


cdef int _options_merge(Slice message, TableMeta *meta) noexcept nogil:
    cdef uint64_t[3] numbers = [meta.options.history_retention_ms, meta.options.quota_bytes, meta.quota_keys]
    cdef int code = numbers_merge(message, numbers, 3)
    meta.options, meta.quota_keys = TableOptions(numbers[0], numbers[1]), <uint32_t>numbers[2]
    return code


cdef int numbers_merge(Slice message, uint64_t *numbers, uint32_t count) noexcept nogil:
    cdef Field field
    cdef int code = field_next(&message, &field)
    while code > 0:
        if field.kind == KIND_VARINT and field.number <= count:
            numbers[field.number - 1] = field.value
        code = field_next(&message, &field)
    return code
