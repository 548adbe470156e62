"""Encodes and decodes the frames that nodes send each other, without I/O. See the stub.

A frame consists of a header and its content. The content holds messages of many groups, each
prefixed with its group id (8 bytes) and size (4 bytes). The checksum covers the epoch and the
content. Numbers are little-endian.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy

from regatta.base.wire._checksum cimport crc32c

import struct

from regatta.base import limits

cdef struct Head:
    uint32_t size               # of the content
    uint32_t checksum
    uint64_t epoch              # of the connection

cdef enum:
    PART_BYTES = 12

HEAD = struct.Struct("<IIQ")


class BadFrameError(Exception):
    """The received data is not a valid frame."""


cdef inline uint32_t checksum_of(const Head *head, const char *content) noexcept:
    return crc32c(crc32c(0, <const uint8_t *>&head.epoch, sizeof(head.epoch)), <const uint8_t *>content, head.size)


def frame(uint64_t epoch, bytes content not None):
    cdef Head head = Head(len(content), 0, epoch)
    head.checksum = checksum_of(&head, content)
    return (<char *>&head)[:sizeof(head)] + content


def join(list messages not None):
    cdef Py_ssize_t total = 0
    cdef uint64_t group
    cdef uint32_t size
    cdef bytes data
    for _, data in messages:
        total += PART_BYTES + len(data)
    cdef bytes content = PyBytes_FromStringAndSize(NULL, total)
    cdef char *at = PyBytes_AS_STRING(content)
    for group, data in messages:
        size = len(data)
        memcpy(at, &group, sizeof(group))
        memcpy(at + sizeof(group), &size, sizeof(size))
        memcpy(at + PART_BYTES, PyBytes_AS_STRING(data), size)
        at += PART_BYTES + size
    return content


def split(bytes content not None):
    cdef const char *at = content
    cdef const char *end = at + len(content)
    cdef uint64_t group
    cdef uint32_t size
    found = []
    while at < end:
        if end - at < PART_BYTES:
            raise BadFrameError("truncated message")
        memcpy(&group, at, sizeof(group))
        memcpy(&size, at + sizeof(group), sizeof(size))
        at += PART_BYTES
        if size > <size_t>(end - at):
            raise BadFrameError("a message is longer than its frame")
        found.append((group, at[:size]))
        at += size
    return found


@cython.final
cdef class Frames:

    cdef bytearray buffer       # the start of an incomplete frame
    cdef uint64_t epoch
    cdef size_t size_max
    cdef bint is_first
    cdef readonly Py_ssize_t dropped_count

    def __cinit__(self, uint64_t epoch, size_t first_bytes_max=limits.peer_handshake_bytes_max):
        self.buffer, self.epoch, self.size_max, self.is_first = bytearray(), epoch, first_bytes_max, True

    def feed(self, bytes data not None):
        cdef size_t taken
        found = []
        if self.buffer:
            self.buffer += data
            del self.buffer[:self.take(self.buffer, len(self.buffer), found)]
            return found
        taken = self.take(data, len(data), found)
        if taken < <size_t>len(data):
            self.buffer += data[taken:]
        return found

    cdef Py_ssize_t take(self, const char *data, size_t size, list found) except -1:
        """Add the contents of the complete frames to *found*, and return the size of those frames."""
        cdef size_t at = 0
        cdef const char *content
        cdef Head head
        while size - at >= sizeof(head):
            memcpy(&head, data + at, sizeof(head))
            if head.size > self.size_max:
                raise BadFrameError(f"frame of {head.size} bytes exceeds the limit of {self.size_max}")
            if size - at - sizeof(head) < head.size:
                break
            content = data + at + sizeof(head)
            if checksum_of(&head, content) != head.checksum:
                raise BadFrameError("frame checksum mismatch")
            if head.epoch == (0 if self.is_first else self.epoch):
                found.append(content[:head.size])
            else:
                self.dropped_count += 1
            if self.is_first:
                self.is_first, self.size_max = False, limits.peer_frame_bytes_max
            at += sizeof(head) + head.size
        return at
