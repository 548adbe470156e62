"""The epoll loop, sockets and latency percentiles shared by the load client and the watch client.

A client puts a Loop first in its own state, and a Socket first in each of its connections, so that
its callbacks can cast the pointers. All functions are inline, and the callbacks are constants.
"""
from cpython.exc cimport PyErr_CheckSignals
from libc.errno cimport EAGAIN, EINTR, errno
from libc.stdint cimport uint32_t, uint64_t
from posix.time cimport CLOCK_MONOTONIC, clock_gettime, timespec

from regatta.base.http2._latencies cimport BUCKET_COUNT

cdef extern from "sys/epoll.h" nogil:
    ctypedef union epoll_data_t:
        void *ptr
    struct epoll_event:
        uint32_t events
        epoll_data_t data
    int EPOLLIN, EPOLLOUT, EPOLL_CTL_ADD, EPOLL_CTL_MOD
    int epoll_ctl(int, int, int, epoll_event *)
    int epoll_wait(int, epoll_event *, int, int)

cdef extern from "sys/socket.h" nogil:
    int MSG_NOSIGNAL
    Py_ssize_t recv(int, void *, size_t, int)
    Py_ssize_t send(int, const void *, size_t, int)

cdef enum:
    EVENTS_MAX = 64
    SLICE_NS = 100_000_000      # interval between checks for Python signals

cdef struct Loop:
    int poller
    uint64_t now_ns
    uint64_t heard_ns           # when the last byte was received
    const char *fault           # the first error, or NULL

cdef struct Socket:
    int descriptor
    bint wants_write            # EPOLLOUT is enabled

ctypedef bint (*IsBusy)(const Loop *) noexcept nogil
ctypedef void (*Step)(Loop *) noexcept nogil
ctypedef int (*OnReady)(Socket *) noexcept nogil


cdef inline uint64_t clock_ns() noexcept nogil:
    cdef timespec now
    clock_gettime(CLOCK_MONOTONIC, &now)
    return <uint64_t>now.tv_sec * 1_000_000_000 + <uint64_t>now.tv_nsec


cdef inline int fail(Loop *loop, const char *fault) noexcept nogil:
    """Record the first error, which ends the run; return -1."""
    if loop.fault == NULL:
        loop.fault = fault
    return -1


# --- Sockets -----------------------------------------------------------------

cdef inline object open_poller(Loop *loop, list files):
    """Create the loop's epoll instance, and append it to *files*."""
    import select
    poller = select.epoll()
    files.append(poller)
    loop.poller = poller.fileno()


cdef inline object open_socket(Loop *loop, Socket *sock, tuple address, list files):
    """Connect and poll for input. Return the blocking Python socket, and append it to *files*."""
    import socket
    cdef epoll_event event
    connected = socket.create_connection(address)
    files.append(connected)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connected.settimeout(None)
    sock.descriptor = connected.fileno()
    event.events, event.data.ptr = EPOLLIN, sock
    epoll_ctl(loop.poller, EPOLL_CTL_ADD, sock.descriptor, &event)
    return connected


cdef inline object close_files(list files):
    while files:
        files.pop().close()


cdef inline int want_write(Loop *loop, Socket *sock, bint wanted) noexcept nogil:
    """Enable or disable polling for free space in the socket's send buffer."""
    cdef epoll_event event
    if sock.wants_write == wanted:
        return 0
    sock.wants_write = wanted
    event.events, event.data.ptr = EPOLLIN | (EPOLLOUT if wanted else 0), sock
    return epoll_ctl(loop.poller, EPOLL_CTL_MOD, sock.descriptor, &event)


cdef inline Py_ssize_t send_some(Socket *sock, const void *data, size_t size) noexcept nogil:
    """Return the number of bytes sent, 0 if the socket would block, or -1 if it is closed."""
    cdef Py_ssize_t count = send(sock.descriptor, data, size, MSG_NOSIGNAL)
    return 0 if count < 0 and errno == EAGAIN else count


cdef inline Py_ssize_t receive_some(Socket *sock, void *to, size_t size) noexcept nogil:
    """Return the number of bytes received, 0 if the socket would block, or -1 if it is closed."""
    cdef Py_ssize_t count = recv(sock.descriptor, to, size, 0)
    if count < 0 and errno == EAGAIN:
        return 0
    return count if count > 0 else -1


# --- Running -----------------------------------------------------------------

cdef inline void poll_sockets(Loop *loop, int wait_ms, OnReady on_ready) noexcept nogil:
    """Wait up to *wait_ms*, call *on_ready* for each ready socket, and update the loop's time."""
    cdef epoll_event[EVENTS_MAX] events
    cdef int i, count = epoll_wait(loop.poller, events, EVENTS_MAX, wait_ms)
    if count < 0 and errno != EINTR:
        fail(loop, b"epoll_wait failed")
    for i in range(count):
        if loop.fault == NULL:
            on_ready(<Socket *>events[i].data.ptr)
    loop.now_ns = clock_ns()


cdef inline void check_stall(Loop *loop, uint64_t limit_ns) noexcept nogil:
    """Fail if nothing was received for *limit_ns*."""
    if loop.now_ns > loop.heard_ns + limit_ns:
        fail(loop, b"timed out waiting for the server")


cdef inline uint64_t start_run(Loop *loop) noexcept nogil:
    """Reset the stall timer; return the current time."""
    loop.now_ns = loop.heard_ns = clock_ns()
    return loop.now_ns


cdef inline int run_until(Loop *loop, uint64_t end_ns, IsBusy is_busy, Step step) except -1:
    """Call *step* until *end_ns*, an error, or *is_busy* is false. Signal handlers may raise."""
    cdef uint64_t until_ns
    while loop.now_ns < end_ns and loop.fault == NULL and is_busy(loop):
        with nogil:
            loop.now_ns = clock_ns()
            until_ns = min(end_ns, loop.now_ns + SLICE_NS)
            while loop.now_ns < until_ns and loop.fault == NULL and is_busy(loop):
                step(loop)
        PyErr_CheckSignals()
    return 0


cdef inline int percentile_bucket(const uint64_t *buckets, uint64_t total, double share) noexcept:
    """Return the histogram bucket that holds the *share* quantile of *total* samples, or -1."""
    cdef uint64_t seen = 0, wanted = <uint64_t>(share * total)
    cdef int i
    for i in range(BUCKET_COUNT):
        seen += buckets[i]
        if seen > wanted:
            return i
    return -1
