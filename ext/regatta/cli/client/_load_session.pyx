"""Keeps a connection saturated with requests, to benchmark a server.

This is a session of the Python client that sends the next request after each response without
running Python code, because a server needs only a few microseconds per request.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint32_t, uint64_t

from regatta.base.http2._latencies cimport BUCKET_COUNT, bucket_begin_ns, bucket_of
from regatta_client._calls cimport Call, Session

from urllib.parse import unquote

from regatta_client.settings import response_bytes_max

cdef enum:
    DIGITS = 12                     # digits of the number in a key
    REASON_BYTES_MAX = 200
    REASONS_MAX = 20                # distinct error messages that are counted separately


@cython.final
cdef class Tally:
    """The results of all requests. See the .pyi stub for its members."""

    cdef uint64_t[BUCKET_COUNT] buckets
    cdef readonly uint64_t responded
    cdef readonly dict failures

    def __cinit__(self):
        self.failures = {}

    cdef void add(self, int64_t latency_ns) noexcept nogil:
        self.buckets[bucket_of(<uint64_t>max(latency_ns, 0))] += 1
        self.responded += 1

    cdef int fail(self, str reason) except -1:
        if reason not in self.failures and len(self.failures) >= REASONS_MAX:
            reason = "other reasons"
        self.failures[reason] = self.failures.get(reason, 0) + 1
        return 0

    def latency_s(self, double share):
        cdef uint64_t seen = 0
        cdef uint64_t wanted = max(<uint64_t>(self.responded * share), 1)
        cdef uint32_t bucket = 0
        while bucket < BUCKET_COUNT and seen + self.buckets[bucket] < wanted:
            seen += self.buckets[bucket]
            bucket += 1
        return bucket_begin_ns(bucket + 1) / 1e9


@cython.final
cdef class Template:
    """A request template. See the .pyi stub."""

    cdef double share_below
    cdef str path
    cdef bytes message
    cdef size_t digits_at

    def __cinit__(self, double share_below, str path not None, bytes message not None,
                  size_t digits_at):
        if digits_at > <size_t>len(message) or len(message) - digits_at < DIGITS:
            raise ValueError("the message is too short to hold the key number")
        self.share_below, self.path = share_below, path
        self.message, self.digits_at = message, digits_at

    cdef bytes message_for(self, uint64_t number):
        cdef bytes made = PyBytes_FromStringAndSize(self.message, len(self.message))
        cdef char *digits = PyBytes_AS_STRING(made) + self.digits_at
        cdef int i
        for i in range(DIGITS - 1, -1, -1):
            digits[i] = <char>(c'0' + number % 10)
            number //= 10
        return made


@cython.final
cdef class BusyClient(Session):
    """A connection with requests in flight. See the .pyi stub for its members."""

    cdef list templates
    cdef Tally tally
    cdef object clock_ns
    cdef int64_t now_ns
    cdef uint64_t key_count, random_state

    def __init__(self, headers, Tally tally not None, templates, *, uint64_t key_count,
                 uint64_t seed, object clock_ns):
        super().__init__(headers, response_bytes_max)
        self.tally, self.clock_ns, self.templates = tally, clock_ns, list(templates)
        self.key_count, self.random_state = key_count, seed
        if key_count == 0 or not self.templates:
            raise ValueError("at least one key and one template are required")

    def start(self, uint32_t streams):
        self.now_ns = self.clock_ns()
        for _ in range(streams):
            self.begin_next()

    cpdef bint receive(self, bytes data) except -1:
        self.now_ns = self.clock_ns()
        return Session.receive(self, data)

    cdef int deliver(self, Call call) except -1:
        if self.is_closed:
            return 0
        if call.code == 0:
            self.tally.add(self.now_ns - <int64_t>call.waiter)
        else:
            self.tally.fail(unquote(call.reason[:REASON_BYTES_MAX]) or f"status {call.code}")
        # If the server resets a stream, it accepts fewer concurrent requests: do not replace it.
        return self.begin_next() if call.grpc_status >= 0 else 0

    cdef int begin_next(self) except -1:
        cdef double share = (self.random() >> 11) / <double>(<uint64_t>1 << 53)
        cdef Template template = None
        for template in self.templates:
            if share < template.share_below:
                break
        message = template.message_for(self.random() % self.key_count)
        self.begin(template.path, message, 0, ()).waiter = self.now_ns
        return 0

    cdef uint64_t random(self) noexcept nogil:
        """SplitMix64."""
        cdef uint64_t mixed
        self.random_state += <uint64_t>0x9E3779B97F4A7C15
        mixed = self.random_state
        mixed = (mixed ^ (mixed >> 30)) * <uint64_t>0xBF58476D1CE4E5B9
        mixed = (mixed ^ (mixed >> 27)) * <uint64_t>0x94D049BB133111EB
        return mixed ^ (mixed >> 31)
