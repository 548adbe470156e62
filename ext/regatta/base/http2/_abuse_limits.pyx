from regatta.base import limits as bounds

cdef size_t header_list_abuse_bytes = bounds.header_list_abuse_bytes
cdef int header_lists_refused_max = bounds.header_lists_refused_max
cdef double ping_interval_s_min = bounds.ping_interval_s_min
cdef int early_pings_max = bounds.early_pings_max


cdef bint is_header_abuse(AbuseLimits *limits, const Stream *stream, bint is_new) noexcept nogil:
    limits.long_header_list_count += is_new
    # With HPACK, a few bytes can expand to a long list, which takes correspondingly long.
    return (stream.header_list_bytes > header_list_abuse_bytes
            or limits.long_header_list_count > header_lists_refused_max)


cdef bint is_ping_abuse(AbuseLimits *limits, size_t moved_bytes, double now, double interval_s) noexcept nogil:
    cdef bint in_time = (moved_bytes != limits.pinged_bytes
                         or now - limits.pinged_s >= (interval_s or ping_interval_s_min))
    # gRPC clients measure the bandwidth with a PING for each response, so one after data is always
    # allowed.
    limits.early_ping_count = limits.ping_count + (-1 if in_time else limits.early_ping_count)
    limits.ping_count, limits.pinged_bytes, limits.pinged_s = 0, moved_bytes, now
    return limits.early_ping_count > early_pings_max
