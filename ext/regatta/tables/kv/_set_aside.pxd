"""Sets a native call aside until the pages that it has missed are loaded.

The session keeps the request, and passes it to the handler again. So permissions, consistency and
limits are checked anew, for a new read snapshot.
"""
from libc.stdint cimport int64_t, uint64_t

from regatta.base.http2._handler cimport Reply, Responder
from regatta.base.http2._stream cimport Stream
from regatta.base.measure._native_counters cimport NativeCalls
from regatta.storage._load_queue cimport LoadQueue

cdef struct DiskTimeout:
    int64_t default_ns          # for a call without a timeout
    int64_t max_ns
    int status                  # packed
    const char *text

# Pass a call to the handler again, now that the leader of *group* has confirmed it. It has waited since *since_ns*.
cdef void serve_confirmed(Responder responder, Stream *stream, uint64_t group, int64_t since_ns) noexcept
# Returns SET_ASIDE, or FALLBACK if the call has waited too often or the queue is full. *calls* counts
# the call if it does not return to the handler.
cdef int set_aside(LoadQueue queue, Reply *reply, NativeCalls calls, const DiskTimeout *timeout) except -1
