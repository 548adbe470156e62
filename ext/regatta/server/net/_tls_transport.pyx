"""TLS for accepted connections, between a plain transport and a protocol.

The event loop's own TLS transport takes a tenth of the CPU time of a read, and passes OpenSSL all
input at once. OpenSSL then decrypts until it finds data. Records without data, such as key updates,
take up to 30 us each, and a record can be as short as one byte. So this transport passes it a few
records at a time, and closes connections that send many without data.
"""
import ssl

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.memoryview cimport PyMemoryView_FromMemory
from libc.stdint cimport uint8_t

cdef extern from "Python.h":
    int PyBUF_READ, PyBUF_WRITE

cdef enum:
    # With a record that began in earlier input, the data must fit in the protocol's buffer.
    INPUT_BYTES = 96 * 1024
    HEAD_BYTES = 5              # the header of a record: type, version, length
    FED_RECORDS_MAX = 32        # records passed to OpenSSL at once
    ITERATION_RECORDS_MAX = 256  # records for one iteration of the event loop
    # Legitimate peers send key updates only after millions of records.
    IDLE_MAX = 100              # records without data, and one more for each IDLE_SHARE records
    IDLE_SHARE = 1000

cdef enum State:
    HANDSHAKE
    OPEN
    CLOSING                     # input is discarded until the peer closes
    CLOSED

cdef double ALERT_TIMEOUT_S = 2.0   # for a peer to read why its handshake has failed
cdef double CLOSE_TIMEOUT_S = 10.0  # for a peer to close its side
cdef double FLUSH_TIMEOUT_S = 60.0  # the same, if it has yet to read some bytes

cdef object WantRead = ssl.SSLWantReadError

# One buffer for the whole process, since its data is processed or copied before the next read.
cdef uint8_t[INPUT_BYTES] INPUT
cdef object INPUT_VIEW = PyMemoryView_FromMemory(<char *>INPUT, INPUT_BYTES, PyBUF_WRITE)
# The decrypted data, for protocols without a buffer.
cdef object DATA_VIEW = memoryview(bytearray(128 * 1024))


@cython.final
cdef class TlsTransport:
    """The stub describes its members."""

    cdef object loop, make_protocol, timer
    cdef readonly object opened
    cdef object plain, write_plain      # the transport below
    cdef object protocol, view          # the protocol above, and its buffer
    cdef object on_data                 # its buffer_updated, or None if it has no buffer
    cdef object context, tls            # an ssl.SSLObject, and the methods of it and its buffers
    cdef object decrypt, encrypt, incoming, write_incoming, read_outgoing
    cdef object error                   # why the connection has failed, or None
    cdef State state
    cdef bytes rest                     # received data that is not passed to OpenSSL yet
    cdef bint has_more                  # reading is paused until a later iteration
    cdef bint is_paused                 # the protocol has paused reading
    cdef bint has_eof                   # the peer has sent close_notify, or closed its side of TCP
    cdef bint is_half_closed            # the protocol was notified, and continues to write
    cdef size_t missing                 # bytes missing at the end of the last record that was passed
    cdef size_t record_count, idle_count    # all records, and those without data

    def __cinit__(self, object loop, object context, object make_protocol):
        outgoing, self.incoming = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.loop, self.context, self.make_protocol = loop, context, make_protocol
        self.tls = context.wrap_bio(self.incoming, outgoing, server_side=True)
        # The C methods that SSLObject wraps in Python frames.
        self.decrypt, self.encrypt = self.tls._sslobj.read, self.tls._sslobj.write
        self.write_incoming, self.read_outgoing = self.incoming.write, outgoing.read
        self.opened, self.rest = loop.create_future(), b""

    # -- called by the plain transport -----------------------------------------------------------

    def connection_made(self, object transport):
        self.plain, self.write_plain = transport, transport.write

    def get_buffer(self, Py_ssize_t sizehint):
        return INPUT_VIEW

    def buffer_updated(self, Py_ssize_t nbytes):
        cdef bytes joined
        if PyBytes_GET_SIZE(self.rest):     # a part of a record's header
            joined = self.rest + PyBytes_FromStringAndSize(<char *>INPUT, nbytes)
            self.process(<const uint8_t *>PyBytes_AS_STRING(joined), len(joined))
        else:
            self.process(INPUT, nbytes)
        if nbytes == INPUT_BYTES:
            # Without a pause, uvloop would read 32 such buffers before it serves other connections.
            self.continue_later()

    def eof_received(self):
        # A missing close_notify hides no truncation, since HTTP delimits each request itself.
        if self.state == OPEN:
            self.has_eof = True
            self.end_input(True)
            return True
        self.state = CLOSED
        self.abort_after(CLOSE_TIMEOUT_S)
        return False

    def pause_writing(self):
        if self.protocol is not None:
            self.protocol.pause_writing()

    def resume_writing(self):
        if self.protocol is not None:
            self.protocol.resume_writing()

    def connection_lost(self, object exc):
        cdef object protocol = self.protocol, error = self.error or exc
        self.state = CLOSED
        self.protocol = self.on_data = self.make_protocol = self.error = None
        # Free OpenSSL's buffers now: the traceback of an error may keep this object in a cycle.
        self.tls = self.decrypt = self.encrypt = None
        self.incoming = self.write_incoming = self.read_outgoing = None
        self.rest = b""
        if self.timer is not None:
            self.timer.cancel()
        if protocol is not None:
            protocol.connection_lost(error)
        elif not self.opened.done():
            self.opened.set_result(error or ConnectionResetError())

    # -- called by the protocol ------------------------------------------------------------------

    def write(self, object data):
        cdef Py_ssize_t size = len(data), done
        if self.state != OPEN or size == 0:
            return
        try:
            done = self.encrypt(data)
            while done < size:              # OpenSSL takes one record at a time
                done += <Py_ssize_t>self.encrypt(memoryview(data)[done:])
        except ssl.SSLError as error:
            self.fail(error)
        else:
            self.write_plain(self.read_outgoing())

    def writelines(self, object parts):
        self.write(b"".join(parts))

    def get_write_buffer_size(self):
        return self.plain.get_write_buffer_size()

    def can_write_eof(self):
        return False

    def pause_reading(self):
        self.is_paused = True
        if self.state == OPEN:
            self.plain.pause_reading()

    def resume_reading(self):
        if self.is_paused:
            self.is_paused = False
            if self.has_more:
                self.loop.call_soon(self.read_on)
            elif self.state == OPEN and not self.has_eof:
                self.plain.resume_reading()

    def is_closing(self):
        return self.state != OPEN

    def close(self):
        if self.state == OPEN:
            try:
                self.tls.unwrap()           # this writes close_notify
            except ssl.SSLError:
                pass                        # the peer's close_notify is missing
            self.finish(FLUSH_TIMEOUT_S if self.plain.get_write_buffer_size() else CLOSE_TIMEOUT_S)

    def abort(self):
        self.state = CLOSED
        if self.plain is not None:
            self.plain.abort()

    def get_extra_info(self, str name, object default=None):
        if name == "peercert":
            return None if self.tls is None else self.tls.getpeercert()
        if name == "ssl_object":
            return self.tls
        return self.context if name == "sslcontext" else self.plain.get_extra_info(name, default)

    # -- input -----------------------------------------------------------------------------------

    cdef int process(self, const uint8_t *data, size_t size) except -1:
        """Decrypt up to ITERATION_RECORDS_MAX records, and pass their data to the protocol."""
        cdef size_t end = self.record_count + ITERATION_RECORDS_MAX, fed = 1
        cdef Py_ssize_t total = 0
        cdef bint is_single
        cdef object failure = None
        try:
            while size and fed and self.state <= OPEN and self.record_count < end and not self.has_eof:
                fed = self.feed(data, size, &is_single)
                data, size = data + fed, size - fed
                if self.state == HANDSHAKE:
                    self.shake_hands()
                    is_single = False
                if self.state == OPEN and fed:
                    self.read_all(&total, is_single)
                if self.idle_count > IDLE_MAX + self.record_count // IDLE_SHARE:
                    raise ssl.SSLError(ssl.SSL_ERROR_SSL, "too many records without data")
        except ssl.SSLError as error:
            failure = error
        if size or PyBytes_GET_SIZE(self.rest):
            self.rest = b"" if self.state > OPEN else data[:size]
        if total and self.state == OPEN:
            if self.on_data is None:
                self.protocol.data_received(bytes(self.view[:total]))
            else:
                self.on_data(total)
        if failure is not None:
            self.fail(failure)
        elif self.has_eof and not self.is_paused:
            # close_notify ends only one direction in TLS 1.3 (RFC 8446, 6.1), but both in TLS 1.2
            # (RFC 5246, 7.2.1).
            self.end_input(self.state == OPEN and self.tls.version() != "TLSv1.2")
        elif self.has_eof or (size and fed):
            self.continue_later()
        return 0

    cdef int end_input(self, bint may_write) except -1:
        """Tell the protocol that no more data comes, and close unless it has more to write."""
        if self.state != OPEN or self.is_half_closed:
            return 0
        if self.protocol.eof_received() and may_write:
            self.is_half_closed = True
            self.plain.pause_reading()
        else:
            self.close()
        return 0

    cdef size_t feed(self, const uint8_t *data, size_t size, bint *is_single) except? 0:
        """Pass a few records to OpenSSL, and return their size; *is_single* is for exactly one."""
        cdef size_t offset = min(self.missing, size), length, begun = 0
        cdef bint is_whole = not self.missing
        self.missing -= offset
        while begun < FED_RECORDS_MAX and offset + HEAD_BYTES <= size:
            length = HEAD_BYTES + (<size_t>data[offset + 3] << 8 | data[offset + 4])
            self.missing = length - min(length, size - offset)
            offset += length - self.missing
            begun += 1
        self.record_count += begun
        self.idle_count += begun
        is_single[0] = begun == 1 and is_whole and not self.missing
        self.write_incoming(PyMemoryView_FromMemory(<char *>data, offset, PyBUF_READ))
        return offset

    cdef int read_all(self, Py_ssize_t *total, bint is_single) except -1:
        """Append the data of all complete records to the *total* bytes in the protocol's buffer."""
        cdef Py_ssize_t size
        cdef object view
        while is_single or self.incoming.pending:
            view = self.view[total[0]:] if total[0] else self.view
            try:
                size = self.decrypt(len(view), view)
            except WantRead:
                return self.send_outgoing()
            except ssl.SSLZeroReturnError:
                size = 0
            total[0] += size
            self.idle_count -= self.idle_count > 0
            self.has_eof = size == 0
            if is_single or self.has_eof:   # another read would only raise WantRead, slowly
                break
        return 0

    cdef int shake_hands(self) except -1:
        try:
            self.tls.do_handshake()
        except WantRead:
            return self.send_outgoing()
        self.send_outgoing()
        self.state, self.idle_count, self.protocol = OPEN, 0, self.make_protocol()
        self.on_data = getattr(self.protocol, "buffer_updated", None)
        self.view = DATA_VIEW if self.on_data is None else self.protocol.get_buffer(-1)
        if not self.opened.done():
            self.opened.set_result(None)
        self.protocol.connection_made(self)
        return 0

    cdef int continue_later(self) except -1:
        """Let other connections have their turn."""
        if self.state <= OPEN and not self.has_more:
            self.has_more = True
            self.plain.pause_reading()
            self.loop.call_soon(self.read_on)
        return 0

    def read_on(self):
        cdef bytes rest = self.rest
        if not self.has_more or self.is_paused or self.state > OPEN:
            return
        self.has_more = False
        try:
            self.process(<const uint8_t *>PyBytes_AS_STRING(rest), len(rest))
        except Exception:
            self.abort()        # as the plain transport does after an exception in buffer_updated
            raise
        if not (self.has_more or self.is_paused or self.has_eof) and self.state <= OPEN:
            self.plain.resume_reading()

    # -- output, and the end ---------------------------------------------------------------------

    cdef int send_outgoing(self) except -1:
        cdef bytes data = self.read_outgoing()
        if data:
            self.write_plain(data)
        return 0

    cdef int fail(self, object error) except -1:
        """Close the connection after an error; in a handshake, the peer first gets the alert."""
        self.error = error.with_traceback(None)
        if self.state == HANDSHAKE:
            self.finish(ALERT_TIMEOUT_S)
        elif self.state == OPEN:
            self.abort()
        return 0

    cdef int finish(self, double timeout_s) except -1:
        """Send the last bytes, and wait for the peer to close: a reset could lose them."""
        self.send_outgoing()
        self.state, self.rest = CLOSING, b""
        self.abort_after(timeout_s)
        if self.has_eof or self.plain.is_closing():
            self.plain.close()
            return 0
        try:
            self.plain.write_eof()
        except OSError:         # the peer has reset the connection
            self.abort()
        else:
            self.plain.resume_reading()
        return 0

    cdef int abort_after(self, double timeout_s) except -1:
        if self.timer is None:
            self.timer = self.loop.call_later(timeout_s, self.abort)
        return 0
