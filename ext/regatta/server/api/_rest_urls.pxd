"""Converts the URLs of the resource routes to gRPC requests.

These functions accept only the usual forms. They return False for all others, valid or not, which
Python then handles: rest_keys.py and rest_lists.py define the routes.
"""
from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef struct ResourceUrl:        # borrows the URL; its parts are still percent-encoded
    Slice table, key, query
    bint has_key

cdef bint split_url(Slice url, ResourceUrl *found) noexcept nogil

# Append a request to *message*.
cdef bint get_request(const ResourceUrl *url, Buffer *message) noexcept nogil
cdef bint put_request(const ResourceUrl *url, Slice value, Buffer *message) noexcept nogil
cdef bint delete_request(const ResourceUrl *url, Buffer *message) noexcept nogil
cdef bint list_request(const ResourceUrl *url, Buffer *message, bint *as_text) noexcept nogil
