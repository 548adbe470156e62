"""The declarations of llhttp that are used."""
from libc.stdint cimport uint8_t, uint16_t, uint64_t

cdef extern from "llhttp.h" nogil:
    enum:
        HPE_OK
        HPE_PAUSED
        HTTP_REQUEST
        HTTP_CONNECT
        HTTP_PUT
        F_CONTENT_LENGTH
        F_TRANSFER_ENCODING

    ctypedef struct llhttp_t:
        void *data
        uint64_t content_length
        uint8_t method, http_major, http_minor, upgrade
        uint16_t flags

    ctypedef int (*llhttp_cb)(llhttp_t *) noexcept nogil
    ctypedef int (*llhttp_data_cb)(llhttp_t *, const char *, size_t) noexcept nogil

    ctypedef struct llhttp_settings_t:
        llhttp_cb on_message_begin, on_url_complete, on_protocol_complete, on_header_value_complete
        llhttp_cb on_headers_complete, on_message_complete
        llhttp_data_cb on_url, on_protocol, on_header_field, on_header_value, on_body

    void llhttp_init(llhttp_t *, int, const llhttp_settings_t *)
    int llhttp_execute(llhttp_t *, const char *, size_t)
    void llhttp_resume(llhttp_t *)
    const char *llhttp_get_error_pos(const llhttp_t *)
    const char *llhttp_get_error_reason(const llhttp_t *)
    const char *llhttp_method_name(int)
    int llhttp_should_keep_alive(const llhttp_t *)
