"""The asyncio protocol of an accepted connection: detects HTTP/2 or HTTP/1.1, and moves bytes.

The protocol is known from ALPN, or without ALPN from the first bytes. The bytes go to a session directly
from C, since a Python frame for each request costs measurable time.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.memoryview cimport PyMemoryView_FromMemory
from libc.stdint cimport uint8_t

from functools import partial

from regatta.base import limits

from regatta.base.clock cimport coarse_ns
from regatta.base.http1._session cimport Http1Call, Http1Session
from regatta.base.http2._budget cimport Budget, budget_is_spent, process_budget
from regatta.base.http2._handler cimport NativeHandler
from regatta.base.http2._session cimport Session
from regatta.server.net._sweep cimport Sweeper, SweptConnection
from regatta.server.net.events import CONNECTION_ENDS
from regatta.server.net.identify import parse_identity, peer_of
from regatta.server.net.origin import refuse_all
from regatta.server.net.send_queue import has_unsent_bytes

cdef extern from "Python.h":
    int PyBUF_WRITE

cdef enum:
    INPUT_BYTES = 128 * 1024
    FIRST_LINE_BYTES_MAX = 8192  # a longer line is left to the parser of HTTP/1.1
    TLS_HANDSHAKE = 22          # the first byte of a TLS record with a handshake
    OUTPUT_BYTES = 256 * 1024   # of one write
    ITERATION_OUTPUT_BYTES = 512 * 1024  # sent before other connections get a turn

cdef enum:
    WRITTEN_SHARE = 64          # a peer makes progress if it reads this share of the unsent bytes
    SEND_POLLS_MAX = 100        # a slow or paused peer has 10 s to take the last bytes

cdef double DRAIN_TIMEOUT_S = 1.0  # for a peer to acknowledge the GOAWAY, or to send a last request
cdef double CLOSE_TIMEOUT_S = 2.0  # for a peer to close its side after ours, or for a response after that
cdef double RESULT_TIMEOUT_S = 10.0  # the same, for a response that the peer cannot simply ask for again
cdef double SEND_POLL_S = 0.1      # between checks whether the last bytes are sent
cdef double FIRST_PROBE_S = 0.01   # until a PING checks whether a half-closed peer is still there
cdef double LINGER_S = 10.0        # for a peer to finish sending a rejected body, and read the reason
cdef double idle_s_max = limits.http1_idle_s_max

cdef Budget *budget = process_budget()

cdef bytes PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
cdef tuple SAFE_METHODS = (b"GET", b"HEAD")

# One buffer for the whole process, since its data is processed before the next read.
cdef uint8_t[INPUT_BYTES] INPUT
cdef object INPUT_VIEW = PyMemoryView_FromMemory(<char *>INPUT, INPUT_BYTES, PyBUF_WRITE)


@cython.final
cdef class Connection(SweptConnection):
    """An accepted connection, as an asyncio.BufferedProtocol. The stub describes its members."""

    cdef object loop, listener, transport, write
    cdef Sweeper sweeper
    cdef list due_flushes       # the listener's
    cdef double written_s       # while writing is paused: time of the last progress, or 0.0
    cdef size_t written_bytes   # unsent bytes in the transport, as counted in the budget
    cdef NativeHandler handler
    cdef object connect
    cdef readonly object peer   # identity of the client, None until it is known
    cdef readonly object slot   # of the connection limit
    cdef readonly double used_s  # when the peer last sent something
    cdef object on_disconnect   # called when the connection is lost, or None
    cdef object on_half_close   # called once if the client closes its side, or None
    cdef Session session        # for HTTP/2, once the protocol is known
    cdef Http1Session http1     # for HTTP/1.1, once the protocol is known
    cdef object silence_timer   # closes the connection if the peer sends nothing
    cdef object timer           # timeout for the peer to acknowledge the drain or close, or None
    cdef bint has_received      # the peer has sent something
    cdef bint is_closing        # all data was sent, and the peer has to close
    cdef bint has_eof           # the peer has closed its side, but may still read responses
    cdef bint has_written       # since that, or since the last close_if_stalled
    cdef bytes first_bytes      # buffered while the protocol is unknown
    cdef bint writing_paused, reading_paused
    cdef object paused_descriptor  # while it is in the listener's paused_sockets, or None
    cdef bint is_flush_due      # a flush is scheduled

    def __cinit__(self, object loop, object listener, NativeHandler handler, object connect,
                  object slot):
        self.loop, self.listener, self.handler = loop, listener, handler
        self.sweeper, self.due_flushes, self.slot = listener.sweeper, listener.due_flushes, slot
        self.connect = connect
        self.first_bytes = b""
        self.used_s = coarse_ns() / 1e9

    # -- called by the event loop ----------------------------------------------------------------

    def connection_made(self, object transport):
        cdef object tls = transport.get_extra_info("ssl_object")
        cdef object protocol = None if tls is None else tls.selected_alpn_protocol()
        self.transport = transport
        self.write = transport.write
        self.peer = None if self.listener.is_relayed else peer_of(transport)
        self.silence_timer = self.loop.call_later(
            self.listener.first_bytes_timeout_s, self.close_if_silent)
        self.listener.opened(self)
        if protocol == "h2":
            self.start_http2()
            self.flush()
        elif protocol is not None:
            self.start_http1()

    def get_buffer(self, Py_ssize_t sizehint):
        return INPUT_VIEW

    def buffer_updated(self, Py_ssize_t nbytes):
        self.used_s = coarse_ns() / 1e9
        if not self.has_received:
            self.has_received = True
            if self.session is not None:
                self.silence_timer.cancel()
        if self.session is not None:
            self.session.feed(INPUT, nbytes)
        elif self.http1 is not None:
            self.http1.feed(INPUT, nbytes)
        else:
            self.detect_protocol(PyBytes_FromStringAndSize(<char *>INPUT, nbytes))
        if (self.session is not None and self.session.streams.abuse_limits.ping_count
                and not self.session.streams.broken):
            self.session.limit_pings(self.used_s)
            if self.listener.is_relayed:        # see Relay.report_half_close
                self.report_half_close()
        self.flush()
        if nbytes == INPUT_BYTES and self.transport is not None:
            # There is more data. Without a pause, uvloop would read 32 such buffers before it
            # serves other connections.
            self.transport.pause_reading()
            self.loop.call_soon(self.read_on)

    def eof_received(self):
        # Some clients and tunnels close their side after the request. Only a write can tell that
        # from a disconnect, which must cancel the requests.
        if self.is_closing:
            return False
        if self.has_eof:        # reading was resumed
            return True
        if self.http1 is not None:
            self.http1.end_input()
            self.start_timer(CLOSE_TIMEOUT_S, partial(self.close_if_stalled, CLOSE_TIMEOUT_S))
        elif self.session is not None and self.session.streams.can_respond():
            self.start_timer(FIRST_PROBE_S, partial(self.probe, 2 * FIRST_PROBE_S))
        else:
            return False
        self.has_eof, self.has_written = True, False
        if self.http1 is None or not self.http1.is_finished():
            self.report_half_close()
        self.flush_soon()
        return True

    def report_half_close(self):
        callback, self.on_half_close = self.on_half_close, None
        if callback is not None:
            callback()

    def pause_writing(self):
        self.writing_paused = True
        self.count_written()
        self.sweeper.watch(self)
        if budget_is_spent(budget):
            self.sweeper.evict_soon()

    def resume_writing(self):
        self.writing_paused = False
        self.written_s = 0.0
        self.count_written()
        self.flush()

    def connection_lost(self, object exc):
        cdef Session session = self.session
        cdef Http1Session http1 = self.http1
        self.sweeper.unwatch(self)
        self.writing_paused = False
        self.count_written()
        self.stop_watching_for_fin()
        self.transport = self.write = self.session = self.http1 = None
        self.silence_timer.cancel()
        self.stop_timer()
        if session is not None:
            session.close()
        if http1 is not None:
            http1.close()
        if self.on_disconnect is not None:
            self.on_disconnect()
        self.listener.closed(self)

    # -- called by the listener ------------------------------------------------------------------

    @property
    def stream_count(self):
        return 0 if self.session is None else self.session.streams.call_count

    @property
    def has_protocol(self):
        return self.session is not None or self.http1 is not None

    def start_drain(self, double ack_timeout_s=DRAIN_TIMEOUT_S):
        if self.is_closing or self.has_eof:
            return
        if self.session is not None:
            self.start_timer(ack_timeout_s, self.session.end_drain)
            self.session.start_drain()
            self.flush()
        elif self.http1 is None:
            self.abort()
        elif not self.http1.is_draining:
            # If it were closed between two requests, the client could not know whether the second
            # one was processed. So the next response closes it, if a request comes soon.
            self.http1.start_drain()
            self.end_events()

    def drain_http1(self):
        self.http1.end_drain()
        self.end_events()

    cdef object end_events(self):
        """End server-sent events, which might otherwise never end, and schedule drain_http1."""
        self.start_timer(DRAIN_TIMEOUT_S, self.drain_http1)
        if (self.http1.end_events(CONNECTION_ENDS)
                and self.writing_paused):
            self.abort()        # the client is not reading

    @property
    def idle(self):
        if self.session is not None:
            return self.session.streams.outstanding_count == 0
        return self.http1 is None or not self.http1.is_busy and self.http1.unsent.size == 0

    def displace(self):
        if self.transport is not None:
            self.evict()

    def abort(self):
        if self.transport is not None:
            self.transport.abort()

    cdef object start_timer(self, double delay_s, object callback):
        self.stop_timer()
        self.timer = self.loop.call_later(delay_s, callback)

    cdef object stop_timer(self):
        if self.timer is not None:
            self.timer.cancel()

    def close_if_silent(self):
        # An unused connection costs as much as one in use.
        if not self.has_received or not self.has_protocol:
            self.abort()
        elif self.http1 is not None:
            self.close_if_idle()

    def close_if_idle(self):
        cdef double left_s = self.http1.idle_since_s + idle_s_max - coarse_ns() / 1e9
        if self.http1.is_busy or self.http1.is_receiving() or self.http1.unsent.size:
            left_s = idle_s_max
        if left_s > 0:
            self.silence_timer = self.loop.call_later(left_s + 0.01, self.close_if_idle)
        elif not self.is_closing:
            self.close_gracefully()

    def close_if_stalled(self, double silent_s):
        cdef Http1Call call = self.http1.call
        cdef double limit_s = CLOSE_TIMEOUT_S
        # While writing is paused, the sweeper's limit for slow readers applies.
        if self.has_written or self.writing_paused:
            self.has_written, silent_s = False, 0.0
        if call is None or call.has_begun or call.method not in SAFE_METHODS:
            limit_s = RESULT_TIMEOUT_S
        if silent_s >= limit_s:
            self.close_transport()
        else:
            self.start_timer(
                CLOSE_TIMEOUT_S, partial(self.close_if_stalled, silent_s + CLOSE_TIMEOUT_S))

    def probe(self, double next_s):
        if self.is_closing:     # an evicted session is closed already
            return
        self.start_timer(next_s, partial(self.probe, min(2 * next_s, CLOSE_TIMEOUT_S)))
        if not self.writing_paused:
            if self.session.streams.ping():
                raise MemoryError
            self.flush()

    # -- called by the sweeper -------------------------------------------------------------------

    @property
    def held_bytes(self):
        return self.held()

    cdef Py_ssize_t check(self, double now) except -1:
        cdef size_t before = self.written_bytes
        cdef Py_ssize_t count = self.writing_paused
        if self.writing_paused:
            self.count_written()
            if self.written_s == 0.0 or self.written_bytes + before // WRITTEN_SHARE < before:
                self.written_s = now
            elif now - self.written_s >= self.listener.response_idle_s_max:
                self.abort()
                return 0
        if self.http1 is not None and not self.is_closing:
            count += self.http1.sweep(now) or self.http1.held_bytes > 0
            self.flush()
        if self.session is not None and not self.is_closing:
            count += self.session.sweep(now)
            self.flush()
        return count

    cdef size_t held(self) noexcept:
        if self.http1 is not None:
            return self.written_bytes + self.http1.held_bytes
        return self.written_bytes + (0 if self.session is None else self.session.streams.held_bytes)

    cdef double progress_s(self) noexcept:
        if self.http1 is not None and self.written_bytes == 0:
            return self.used_s
        if self.session is not None and self.session.streams.held_bytes >= self.written_bytes:
            return self.session.streams.progress.marked_s
        return self.written_s

    cdef int evict(self) except -1:
        self.sweeper.unwatch(self)
        if self.session is not None:
            if not self.is_closing and not self.writing_paused:
                self.session.evict()
                self.write(self.session.output(1))
            self.is_closing = True
            self.session.close()
        if self.http1 is not None:
            self.is_closing = True
            self.http1.close()
        # In the next iteration, once the GOAWAY is sent.
        self.loop.call_soon(self.abort)
        return 0

    cdef object count_written(self):
        cdef size_t size = 0
        if self.writing_paused:
            size = self.transport.get_write_buffer_size()
        budget.unsent += size - self.written_bytes
        self.written_bytes = size

    # -- internal --------------------------------------------------------------------------------

    cdef object detect_protocol(self, bytes data):
        """Detect the protocol from the first bytes, which may be fragmented, and pass them on."""
        cdef bytes first_bytes = self.first_bytes + data
        cdef bytes line = first_bytes.lstrip(b"\r\n")
        self.first_bytes = b""
        if self.peer is None:
            self.read_identity(first_bytes)
        elif first_bytes[0] == TLS_HANDSHAKE:
            self.listener.wrong_protocol.log_tls(self.peer)
            self.write(self.listener.wrong_protocol.use_http_response)
            self.transport.close()
        elif first_bytes.startswith(PREFACE):
            self.start_http2()
            self.session.receive(first_bytes)
        elif PREFACE.startswith(first_bytes) or (
                b"\n" not in line and len(first_bytes) < FIRST_LINE_BYTES_MAX):
            self.first_bytes = first_bytes
        elif b" HTTP/" in line.partition(b"\n")[0] or len(first_bytes) >= FIRST_LINE_BYTES_MAX:
            self.start_http1()
            self.http1.receive(first_bytes)
        else:
            # Neither HTTP/1.1 nor HTTP/2, so no error can be sent.
            self.transport.close()

    cdef object read_identity(self, bytes first_bytes):
        """Read the identity of the client, which a reader process sends first."""
        cdef bytes line, end, rest
        line, end, rest = first_bytes.partition(b"\n")
        if end:
            self.peer = parse_identity(line)
            if rest:
                self.detect_protocol(rest)
        elif len(first_bytes) < FIRST_LINE_BYTES_MAX:
            self.first_bytes = first_bytes
        else:
            self.transport.close()

    cdef object start_http2(self):
        cdef object guard = self.listener.guard
        if self.has_received:
            self.silence_timer.cancel()
        handler, on_call, connection = self.admit_peer()
        self.session = Session(handler, on_call, self.flush_soon, self.listener.streams_max)
        self.session.connection = connection
        self.session.streams.checks_hosts = guard is not None and guard.checks_hosts
        self.session.streams.client_name = self.peer.common_name.encode()

    cdef object start_http1(self):
        cdef object guard = self.listener.guard
        handler, on_call, _ = self.admit_peer()
        self.http1 = Http1Session(handler, on_call, self.flush_soon)
        self.http1.client_name = self.peer.common_name.encode()
        if guard is not None and guard.checks_hosts:
            self.http1.accepts_host = guard.accepts_host

    cdef tuple admit_peer(self):
        """Return the native handler, and the Python handler with and without the guard's checks."""
        cdef object guard = self.listener.guard
        cdef str problem = ""
        if guard is not None:
            problem = guard.certificate_problem(self.transport.get_extra_info("peercert"))
        if problem:
            return None, refuse_all(problem), None
        connection = self.connect(self.peer)
        self.on_disconnect = getattr(connection, "on_disconnect", None)
        self.on_half_close = getattr(connection, "on_half_close", None)
        on_call = connection if guard is None else guard.guard_calls(connection)
        return self.handler, on_call, connection

    def read_on(self):
        if self.transport is not None and not self.reading_paused:
            self.transport.resume_reading()

    cdef object close_gracefully(self):
        """Close the sending side, and wait for the peer: a reset could lose the last bytes."""
        cdef bint lingers = self.http1 is not None and self.http1.was_cut_short
        self.is_closing = True
        if self.http1 is not None:
            if self.http1.fault is not None:
                self.listener.wrong_protocol.log_malformed(self.peer, self.http1.fault)
            self.http1.close()
            self.set_reading_paused(False)
        if self.has_eof:
            self.transport.close()
        elif self.transport.can_write_eof():
            self.transport.write_eof()
        elif not lingers:
            self.transport.close()  # this waits for the peer's close_notify
        self.close_when_sent(LINGER_S if lingers else CLOSE_TIMEOUT_S, 0)

    def close_when_sent(self, double timeout_s, int poll_count):
        # A closed socket discards its unsent data if it receives more input, such as a window
        # update.
        if poll_count < SEND_POLLS_MAX and has_unsent_bytes(self.transport):
            self.start_timer(SEND_POLL_S, partial(self.close_when_sent, timeout_s, poll_count + 1))
            return
        close = partial(self.close_transport, poll_count * SEND_POLL_S)
        if self.has_eof:
            close()
        else:
            self.start_timer(timeout_s, close)
        self.listener.note_drained(self)

    def close_transport(self, double waited_s=0.0):
        # A transport stays open while it has unsent bytes, even too few to pause writing.
        self.start_timer(self.listener.response_idle_s_max - waited_s, self.abort)
        self.transport.close()

    def flush_soon(self):
        # All responses of one iteration are sent in one write.
        if not self.is_flush_due:
            self.is_flush_due = True
            if not self.due_flushes:
                self.loop.call_soon(flush_all, self.due_flushes)
            self.due_flushes.append(self)

    cpdef object flush(self):
        """Send the session's output, and pause or resume reading."""
        cdef bint is_broken, is_finished, is_paused
        if self.is_closing or not self.send_output():
            return
        if self.session is not None:
            if self.session.streams.call_count:
                self.sweeper.watch(self)
            is_broken, is_finished = self.session.streams.broken, self.session.is_finished()
            is_paused = self.session.is_reading_paused()
            if self.has_eof and not self.writing_paused:
                is_finished |= not self.session.streams.can_respond()
        else:
            # Only watched connections can be evicted, and waiting requests hold memory, too.
            if self.http1.is_receiving() or self.http1.held_bytes:
                self.sweeper.watch(self)
            is_broken, is_paused = self.http1.is_broken, self.http1.is_reading_paused()
            # Closing has a short time limit, so a slow client first gets the last response.
            is_finished = self.http1.is_finished() and not self.writing_paused
        if budget_is_spent(budget):
            self.sweeper.evict_soon()
        if is_broken:           # abuse, or an invalid request
            self.abort()
        elif is_finished:
            self.close_gracefully()
        else:
            self.set_reading_paused(is_paused)

    cdef bint send_output(self) except -1:
        """Send output until the transport is full. Returns whether there still is a session."""
        cdef bytes data
        cdef Py_ssize_t left = ITERATION_OUTPUT_BYTES
        while self.session is not None or self.http1 is not None:
            if self.writing_paused:
                return True
            if left <= 0:
                self.flush_soon()
                return True
            data = (self.http1.output(OUTPUT_BYTES) if self.session is None
                    else self.session.output(OUTPUT_BYTES))
            if not data:
                return True
            left -= len(data)
            self.has_written = True
            self.write(data)
        return False

    cdef int set_reading_paused(self, bint paused) except -1:
        if paused != self.reading_paused:
            self.reading_paused = paused
            if paused:
                self.transport.pause_reading()
                self.watch_for_fin()
            else:
                self.transport.resume_reading()
                self.stop_watching_for_fin()
        return 0

    cdef object watch_for_fin(self):
        """Notice a FIN behind pipelined requests, or a waiter that has left would get its lock."""
        if self.http1 is None or self.on_half_close is None:
            return
        socket = self.transport.get_extra_info("socket")
        if socket is not None and socket.fileno() >= 0:
            self.paused_descriptor = socket.fileno()
            self.listener.paused_sockets.add(self.paused_descriptor, self.report_half_close)

    cdef object stop_watching_for_fin(self):
        if self.paused_descriptor is not None:
            self.listener.paused_sockets.discard(self.paused_descriptor, self.report_half_close)
            self.paused_descriptor = None


def flush_all(list due not None):
    """Do the flushes that `flush_soon` has scheduled, in one callback."""
    cdef Connection connection
    connections = due.copy()
    due.clear()
    for connection in connections:
        connection.is_flush_due = False
        try:
            connection.flush()
        except Exception as error:
            connection.loop.call_exception_handler({"message": "cannot send responses", "exception": error})
