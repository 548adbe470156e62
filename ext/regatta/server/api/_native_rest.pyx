"""Serves frequent REST requests without Python objects.

A request is converted to a gRPC message for another native handler, and that handler's result to
an HTTP response. Unusual requests go to Python, which defines the routes and reports all invalid
input. tests/integration/rest/test_same_bytes.py checks that the responses are the same.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memchr, memcmp, memset

from regatta.base import limits
from regatta.base.error_encoding import rejection
from regatta.base.errors import HTTP_STATUS, Code, Reason
from regatta.server.api import json_codec, rest_routes

from regatta.base.http2._handler cimport FALLBACK, NativeHandler, Reply
from regatta.base.http2._header_pairs cimport Span, pairs_next
from regatta.base.http2._headers cimport find_header
from regatta.base.http2._stream cimport Stream, stream_text
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_recycle
from regatta.base.wire._flat_json cimport FlatSchema
from regatta.base.wire._json cimport Pair, character_size, pair_read
from regatta.base.wire._reader cimport Field, Slice, field_next
from regatta.base.wire._status cimport status_code
from regatta.base.wire._text cimport text_equals, text_skip, text_take, text_take_until
from regatta.base.wire._writer cimport write_varint
from regatta.server.api._rest_responses cimport (
    INCARNATION_BYTES, EntityTag, add_header, add_key_headers, add_number, add_resource_headers,
    add_tag, append_error, append_list, make_tag,
)
from regatta.server.api._rest_urls cimport (
    ResourceUrl, delete_request, get_request, list_request, put_request, split_url,
)

cdef enum:                      # routes, in the order of NAMES
    POST_RANGE, POST_PUT, POST_DELETE, POST_TOUCH, POST_INCREMENT
    GET_KEY, PUT_KEY, DELETE_KEY, GET_LIST
    ROUTE_COUNT

cdef enum:                      # bits of Stream.route_options
    AS_TEXT = 1
    DEFAULTS = 2
    ONE_KEY = 4                 # the response is 404 if no key is found

cdef enum:
    NOT_MODIFIED = 17           # an outcome that is counted, in addition to the gRPC codes
    OUTCOME_COUNT = 18
    TABLE = 1                   # fields of requests
    RANGE_END = 3
    DELETE_COUNT = 5
    HEADER = 1                  # fields of responses
    KVS = 3
    COUNT = 5
    READ_REVISION = 100
    GROUP = 1                   # fields of ResponseHeader
    REVISION = 3

POSTS = "/v1/kv/range", "/v1/kv/put", "/v1/kv/deleterange", "/v1/kv/touch", "/v1/kv/increment"
NAMES = (*POSTS, rest_routes.GET_KEY, rest_routes.PUT_KEY, rest_routes.DELETE_KEY, rest_routes.LIST)
COUNT_NUMBERS = ROUTE_COUNT * OUTCOME_COUNT

cdef struct Route:              # borrows from *owned*
    Slice path, grpc_path
    void *request               # FlatSchema
    void *response

cdef Route[<int>ROUTE_COUNT] ROUTES
cdef int[<int>OUTCOME_COUNT] STATUSES
cdef list owned = []
cdef bytes no_key = rest_routes.KEY_NOT_FOUND.encode()
cdef const char *NO_KEY = no_key
cdef int INTERNAL = Code.INTERNAL
cdef int KEY_IS_MISSING = rejection(Code.NOT_FOUND, Reason.KEY_NOT_FOUND)
cdef size_t json_bytes_max = limits.slice_bytes_max
cdef size_t value_bytes_max = limits.value_bytes_max

# Shared by all requests, since each is only used during a call.
cdef Buffer request_message, response_body


cdef Slice own(str text):
    cdef bytes data = text.encode()
    owned.append(data)
    return Slice(<const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


cdef int prepare() except -1:
    for at, path in enumerate((*POSTS, *POSTS[:3], POSTS[0])):
        route = rest_routes.ROUTES[path]
        request, response = json_codec.flat_schemas(route.descriptor)
        owned.append((request, response))
        ROUTES[at] = Route(own(path), own(route.grpc_path), <void *>request, <void *>response)
    for code, status in (HTTP_STATUS | {NOT_MODIFIED: 304}).items():
        STATUSES[code] = status
    return 0


prepare()


def counts_in(numbers):
    cdef int at
    return [((NAMES[at // OUTCOME_COUNT], STATUSES[at % OUTCOME_COUNT]), numbers[at])
            for at in range(COUNT_NUMBERS) if numbers[at]]


@cython.final
cdef class NativeRest(NativeHandler):
    """Adds REST to a handler of gRPC calls. The stub describes its members."""

    cdef NativeHandler handler
    cdef uint64_t[::1] counts

    def __cinit__(self, NativeHandler handler not None, uint64_t[::1] counts not None):
        if counts.shape[0] < COUNT_NUMBERS:
            raise ValueError(f"the counts need {COUNT_NUMBERS} numbers")
        self.handler, self.counts = handler, counts

    # -- gRPC calls ------------------------------------------------------------------------------

    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil:
        return self.handler.wants(path, path_size)

    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        return self.handler.on_call(path, path_size, message, message_size, reply)

    cdef int on_batched(self, size_t batch_index, Reply *reply) except -1 nogil:
        return self.handler.on_batched(batch_index, reply)

    cdef int on_batch_end(self) except -1 nogil:
        return self.handler.on_batch_end()

    # -- REST requests ---------------------------------------------------------------------------

    cdef bint wants_plain(self, Stream *stream) noexcept nogil:
        cdef Slice path
        stream.route = route_of(stream)
        if stream.route < 0 or not has_usual_headers(stream):
            return False
        path = ROUTES[stream.route].grpc_path
        return self.handler.wants(<const char *>path.data, path.size)

    cdef int on_plain(self, Reply *reply) except -1 nogil:
        cdef Slice path = ROUTES[reply.stream.route].grpc_path
        cdef int outcome = FALLBACK
        request_message.size = 0
        if convert_request(reply.stream, &request_message):
            outcome = self.handler.on_call(<const char *>path.data, path.size, request_message.data,
                                           request_message.size, reply)
        buffer_recycle(&request_message)
        return outcome

    cdef int write_plain(self, Stream *stream, const uint8_t *message, size_t size, int code,
                         const char *text) noexcept nogil:
        global response_body
        cdef Slice encoded = Slice(message, size)
        cdef bint reports_revision = code == 0 and stream.route in (GET_KEY, GET_LIST)
        cdef int outcome
        response_body.size = 0
        if code == 0 and stream.route_options & ONE_KEY and not has_field(encoded, COUNT):
            code, text, reports_revision = KEY_IS_MISSING, NO_KEY, True
        if code != 0:
            outcome = write_error(stream, code, text)
        elif stream.route == GET_KEY:
            outcome = self.write_value(stream, encoded)
        else:
            outcome = self.write_json(stream, encoded)
        if (outcome < 0 or (reports_revision and add_read_revision(stream, encoded) < 0)
                or (stream.route >= GET_KEY
                    and add_resource_headers(stream, stream.route == GET_LIST) < 0)
                or (outcome != NOT_MODIFIED
                    and add_number(stream, "content-length", response_body.size) < 0)):
            return -1
        # *message* may be in the stream's buffer, so the buffers are exchanged last.
        stream.response, response_body = response_body, stream.response
        buffer_recycle(&response_body)
        if text_equals(part(stream, stream.method), "HEAD"):
            buffer_recycle(&stream.response)
        self.counts[stream.route * OUTCOME_COUNT + outcome] += 1
        return 0

    cdef int write_value(self, Stream *stream, Slice message) noexcept nogil:
        """Respond to GET with the value in a RangeResponse. Returns the outcome, or -1."""
        cdef Slice known = part(stream, find_header(&stream.headers, "if-none-match"))
        cdef EntityTag tag
        cdef Pair pair
        cdef int outcome = 0, failed
        pair_read(field_of(message, KVS).bytes, &pair)
        if not self.find_tag(message, pair.mod_revision, &tag):
            return write_error(stream, INTERNAL, "cannot read the table's incarnation")
        text_take(&known, "W/")
        if known.size == tag.size and memcmp(known.data, tag.text, tag.size) == 0:
            outcome, failed = NOT_MODIFIED, add_header(stream, ":status", "304")
        else:
            failed = add_header(stream, ":status", "200")
            failed |= add_header(stream, "content-type", "application/octet-stream")
            failed |= buffer_append(&response_body, pair.value.data, pair.value.size)
        failed |= add_tag(stream, &tag)
        failed |= add_key_headers(stream, &pair)
        return -1 if failed else outcome

    cdef int write_json(self, Stream *stream, Slice message) noexcept nogil:
        """Respond with a message as JSON. Returns 0, or -1."""
        cdef bint as_text = stream.route_options & AS_TEXT != 0
        cdef int failed = add_header(stream, ":status", "200")
        cdef uint64_t revision
        cdef EntityTag tag
        failed |= add_header(stream, "content-type", "application/json")
        if stream.route == GET_LIST:
            return failed | append_list(&response_body, message, as_text)
        if stream.route == PUT_KEY:
            revision = field_of(field_of(message, HEADER).bytes, REVISION).value
            if self.find_tag(message, revision, &tag):
                failed |= add_tag(stream, &tag)
            failed |= add_number(stream, "regatta-revision", revision)
        return failed | (<FlatSchema>ROUTES[stream.route].response).encode(
            message, &response_body, as_text, stream.route_options & DEFAULTS != 0)

    cdef bint find_tag(self, Slice message, uint64_t revision, EntityTag *tag) noexcept nogil:
        """Make the ETag for a revision of the response's table, unless that was deleted."""
        cdef uint8_t[INCARNATION_BYTES] incarnation
        cdef uint64_t group = field_of(field_of(message, HEADER).bytes, GROUP).value
        if not self.handler.find_incarnation(group, incarnation):
            return False
        make_tag(tag, incarnation, revision)
        return True


cdef inline Slice part(const Stream *stream, Span span) noexcept nogil:
    return Slice(stream_text(stream, span), span.size)


cdef Field field_of(Slice message, uint32_t number) noexcept nogil:
    """Return the first field with a number, or a field that is all zeros."""
    cdef Field field
    while field_next(&message, &field) == 1:
        if field.number == number:
            return field
    memset(&field, 0, sizeof(Field))
    return field


cdef inline bint has_field(Slice message, uint32_t number) noexcept nogil:
    return field_of(message, number).number != 0


cdef int add_read_revision(Stream *stream, Slice response) noexcept nogil:
    return add_number(stream, "regatta-read-revision", field_of(response, READ_REVISION).value)


cdef int route_of(const Stream *stream) noexcept nogil:
    """Return the route for the method and the path of a request, or -1."""
    cdef Slice method = part(stream, stream.method), url = part(stream, stream.path), path
    cdef ResourceUrl resource
    cdef int route
    if text_equals(method, "POST"):
        path = text_take_until(&url, c"?")
        for route in range(<int>GET_KEY):
            if (path.size == ROUTES[route].path.size
                    and memcmp(path.data, ROUTES[route].path.data, path.size) == 0):
                return route
    elif split_url(url, &resource):
        if text_equals(method, "GET") or text_equals(method, "HEAD"):
            return GET_KEY if resource.has_key else GET_LIST
        if resource.has_key and text_equals(method, "PUT"):
            return PUT_KEY
        if resource.has_key and text_equals(method, "DELETE"):
            return DELETE_KEY
    return -1


cdef bint has_usual_headers(const Stream *stream) noexcept nogil:
    """Return whether no header asks for something that only Python does."""
    cdef Span name_span, value_span
    cdef Slice name, value
    cdef size_t offset = 0
    cdef bint has_tag = False
    while offset < stream.headers.size:
        offset = pairs_next(&stream.headers, offset, &name_span, &value_span)
        name, value = part(stream, name_span), part(stream, value_span)
        if text_equals(name, "if-none-match"):
            if has_tag or stream.route != GET_KEY or not is_one_tag(value):
                return False
            has_tag = True
        elif text_equals(name, "accept"):
            if stream.route == GET_LIST and not (
                    text_equals(value, "*/*") or text_equals(value, "application/json")):
                return False
        elif text_equals(name, "authorization"):
            if value.size == 0:
                return False
        elif (text_equals(name, "if-match") or text_equals(name, "content-encoding")
                or text_equals(name, "content-range") or text_take(&name, "grpc-")
                or text_take(&name, "regatta-")):
            return False
    return True


cdef bint is_one_tag(Slice value) noexcept nogil:
    text_take(&value, "W/")
    return (value.size >= 2 and value.data[0] == c'"' and value.data[value.size - 1] == c'"'
            and memchr(value.data, c",", value.size) == NULL
            and memchr(value.data, c"*", value.size) == NULL)


cdef bint convert_request(Stream *stream, Buffer *message) noexcept nogil:
    """Write the gRPC message of a request, and set its options. False if Python must do that."""
    cdef Slice url = part(stream, stream.path), body = Slice(stream.body.data, stream.body.size)
    cdef ResourceUrl resource
    cdef bint as_text = False, is_converted
    cdef int route = stream.route
    stream.route_options = 0
    if route < GET_KEY:
        is_converted = (body.size <= json_bytes_max and read_options(url, &stream.route_options)
                        and (<FlatSchema>ROUTES[route].request).decode(body, message))
    elif not split_url(url, &resource) or body.size > (value_bytes_max if route == PUT_KEY else 0):
        return False
    elif route == GET_KEY:
        is_converted = get_request(&resource, message)
    elif route == PUT_KEY:
        is_converted = put_request(&resource, body, message)
    elif route == DELETE_KEY:
        is_converted = delete_request(&resource, message)
    else:
        is_converted = list_request(&resource, message, &as_text)
        stream.route_options = AS_TEXT if as_text else 0
    if not is_converted or not is_utf8(field_of(Slice(message.data, message.size), TABLE).bytes):
        return False            # Python adds a hint to errors about such a table
    if (route == POST_RANGE or route == GET_KEY) and field_of(
            Slice(message.data, message.size), RANGE_END).bytes.size == 0:
        stream.route_options |= ONE_KEY
    if route == POST_DELETE or route == DELETE_KEY:     # the handler declines ranges
        return write_varint(message, DELETE_COUNT, 1) == 0
    return True


cdef bint read_options(Slice url, int *options) noexcept nogil:
    """Read the query of a POST."""
    cdef Slice option
    text_take_until(&url, c"?")
    while url.size:
        text_skip(&url, 1)
        option = text_take_until(&url, c"&")
        if text_equals(option, "text=1"):
            options[0] |= AS_TEXT
        elif text_equals(option, "defaults=1"):
            options[0] |= DEFAULTS
        else:
            return False
    return True


cdef bint is_utf8(Slice text) noexcept nogil:
    cdef int size
    while text.size:
        size = 1 if text.data[0] < 0x80 else character_size(text.data, text.data + text.size)
        if size == 0:
            return False
        text_skip(&text, size)
    return True


cdef int write_error(Stream *stream, int code, const char *text) noexcept nogil:
    """Respond with a packed status. Returns its gRPC code, or -1."""
    if (add_number(stream, ":status", STATUSES[status_code(code)]) < 0
            or add_header(stream, "content-type", "application/json") < 0
            or append_error(&response_body, code, text) < 0):
        return -1
    return status_code(code)
