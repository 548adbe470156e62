from regatta.base._scheduling cimport offer_processor

from regatta.base.threads import do_nothing


cdef int offer_gil() except -1:
    offer_processor()
    # The interpreter waits until the other thread has the GIL. Releasing it here would not help: this
    # thread would reacquire it before the waiter wakes up, and each release restarts the waiter's timeout.
    do_nothing()
    return 0
