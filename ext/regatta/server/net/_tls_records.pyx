"""Passes OpenSSL a few TLS records at a time, and closes connections that send many without data.

OpenSSL decrypts all of its input until it finds data. Records without data, such as key updates,
take up to 30 us each, and a record can be as short as one byte.
"""
import ssl

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport uint8_t

cdef enum:
    HEAD_BYTES = 5              # the header of a record: type, version, length
    READ_BYTES = 16640          # a little more than the longest record
    FED_RECORDS_MAX = 32        # records passed to OpenSSL at once
    ITERATION_RECORDS_MAX = 256  # records for one iteration of the event loop
    DISCARDED_MAX = 2048        # records accepted from a peer after we have closed the connection
    # Legitimate peers send key updates only after millions of records.
    IDLE_MAX = 100              # records without data, and one more for each IDLE_SHARE records
    IDLE_SHARE = 1000

cdef object WantRead = ssl.SSLWantReadError


@cython.final
cdef class PacedTls:
    cdef object tls             # an ssl.SSLObject that reads from *input_*
    cdef object arrived, input_, outgoing  # ssl.MemoryBIO
    cdef object tls_read, tls_pending, arrived_read, write_input
    cdef bytes rest             # received data that is not passed to OpenSSL yet
    cdef bint has_input         # OpenSSL may have unread input
    cdef bint is_single         # the input is exactly one record
    cdef size_t missing         # bytes missing at the end of the last record in the input
    cdef Py_ssize_t left_count  # records that this iteration may still process
    cdef size_t count           # total number of records
    cdef size_t idle_count      # records without data
    cdef public object on_more
    cdef readonly object write  # the C method that ssl.SSLObject.write() wraps

    @staticmethod
    def _create(object arrived, object outgoing, **options):
        cdef PacedTls self = PacedTls.__new__(PacedTls)
        self.arrived, self.input_, self.outgoing = arrived, ssl.MemoryBIO(), outgoing
        self.tls = ssl.SSLObject._create(self.input_, outgoing, **options)
        plain = self.tls._sslobj
        self.tls_read, self.tls_pending, self.write = plain.read, plain.pending, plain.write
        self.arrived_read, self.write_input = arrived.read, self.input_.write
        self.rest, self.has_input, self.left_count = b"", True, ITERATION_RECORDS_MAX
        return self

    def __getattr__(self, str name):
        return getattr(self.tls, name)

    def do_handshake(self):
        while True:
            try:
                self.tls.do_handshake()
                self.idle_count = 0
                return
            except WantRead:
                if not self.feed():
                    raise
            except ssl.SSLError as error:
                error.alert = self.outgoing.read()
                raise

    def pending(self):
        if not self.has_input:  # the usual case: asyncio calls this before each read
            return len(self.rest)
        return self.tls_pending() + self.input_.pending + len(self.rest)

    def read(self, object size=1024, object buffer=None):
        cdef object found
        while True:
            if not self.has_input:
                if self.left_count <= 0:
                    self.pause(buffer is None)
                # OpenSSL would raise the same error, ten times as slowly.
                if not self.feed():
                    raise WantRead
            try:
                found = self.tls_read(size) if buffer is None else self.tls_read(size, buffer)
                break
            except WantRead:
                self.has_input = False
                if self.idle_count > IDLE_MAX + self.count // IDLE_SHARE:
                    raise ssl.SSLError("too many records without data")
        if self.idle_count:
            self.idle_count -= 1
        # If one record did not fill the buffer, as for most requests, there is no more data.
        if self.is_single and buffer is not None and <Py_ssize_t>found < <Py_ssize_t>size:
            self.has_input = False
        else:
            self.has_input = self.input_.pending or self.tls_pending()
        return found

    cdef int pause(self, bint closing) except -1:
        """Stop reading until the next iteration; *closing* means that further data is discarded."""
        if closing:
            if self.left_count < -DISCARDED_MAX:
                raise ssl.SSLError("too many records after the connection was closed")
        elif self.on_more is not None:
            self.left_count = ITERATION_RECORDS_MAX
            self.on_more()
            raise WantRead
        return 0

    cdef bint feed(self) except -1:
        """Pass more received records to OpenSSL; return False if there are none."""
        cdef bytes data = self.arrived_read(READ_BYTES - PyBytes_GET_SIZE(self.rest))
        if PyBytes_GET_SIZE(self.rest):
            data = self.rest + data
        if not PyBytes_GET_SIZE(data):
            return False
        cdef const uint8_t *text = <const uint8_t *>PyBytes_AS_STRING(data)
        cdef size_t size = PyBytes_GET_SIZE(data), offset = min(self.missing, size), length
        cdef int begun = 0
        cdef bint is_whole = not self.missing
        self.missing -= offset
        while begun < FED_RECORDS_MAX and offset + HEAD_BYTES <= size:
            length = HEAD_BYTES + (<size_t>text[offset + 3] << 8 | text[offset + 4])
            self.missing = length - min(length, size - offset)
            offset += length - self.missing
            begun += 1
        self.left_count -= begun
        self.count += begun
        self.idle_count += begun
        if offset == size:
            self.rest = b""
        else:
            self.rest, data = data[offset:], data[:offset]
        self.is_single = begun == 1 and is_whole and not self.missing
        self.write_input(data)
        self.has_input = offset > 0
        return self.has_input
