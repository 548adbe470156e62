"""A packed status: the gRPC code, the reason and the outcome of an error, in one byte each.

regatta.base.error_encoding creates and converts these numbers. 0 is success. A plain gRPC code is
a packed status with the general reason of that code, and an unknown outcome.
"""

cdef enum:
    STATUS_NOT_APPLIED = 1 << 16        # the outcome, for a status that has none yet
    STATUS_WITHOUT_DETAILS = 1 << 24    # gRPC clients get only the code and the text


cdef inline int status_code(int status) noexcept nogil:
    return status & 0xff


cdef inline int status_in_doubt(int status) noexcept nogil:
    """Return a status with an unknown outcome."""
    return status & 0xffff
