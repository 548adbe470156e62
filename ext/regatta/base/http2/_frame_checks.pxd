"""Checks the headers of received frames for errors that libnghttp2 ignores.

libnghttp2 removes closed streams and ignores priorities. So it misses three errors for which RFC
9113 demands that the connection ends: HEADERS or DATA on a stream that the peer itself has ended, a
PRIORITY frame for stream 0, and a PRIORITY frame that makes a stream depend on itself. A frame that
the peer sent before it received a reset is not an error.
"""
from libc.stdint cimport int32_t, uint8_t

cdef enum:
    FRAME_HEADER_BYTES = 9
    ENDED_STREAMS_MAX = 32      # ended streams that are remembered; older ones are not checked

cdef struct FrameChecks:
    size_t skipped              # bytes until the next frame's header
    size_t head_size            # number of bytes in *head*
    uint8_t[FRAME_HEADER_BYTES + 4] head        # a partial header, and a stream dependency
    int32_t ended_max           # the highest stream that the peer has ended
    int32_t[ENDED_STREAMS_MAX] ended            # ring of the streams that it ended most recently
    unsigned int ended_next     # next index to write in *ended*

# Initialize the checks for a new connection.
cdef void frame_checks_init(FrameChecks *checks) noexcept nogil
# Check received bytes. Returns how many may be processed; if that is less than *size*, *error_code*
# is the error with which the connection must end.
cdef size_t frame_checks_pass(FrameChecks *checks, const uint8_t *data, size_t size,
                              int *error_code) noexcept nogil
