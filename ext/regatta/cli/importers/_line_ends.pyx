"""Counts line endings with memchr(), which is several times as fast as str.count()."""
from cpython.unicode cimport PyUnicode_1BYTE_KIND, PyUnicode_DATA, PyUnicode_KIND
from libc.string cimport memchr

from regatta.base import saved_text


def count_line_ends(str text not None, end=None):
    if PyUnicode_KIND(text) != PyUnicode_1BYTE_KIND:
        return saved_text.count_line_ends(text, end)
    cdef const char *begin = <const char *>PyUnicode_DATA(text)
    cdef size_t size = len(text) if end is None else min(end, len(text))
    cdef const char *stop = begin + size
    cdef const char *at = <const char *>memchr(begin, c"\n", size)
    cdef size_t count = 0
    while at:
        count += 1
        at = <const char *>memchr(at + 1, c"\n", stop - at - 1)
    at = <const char *>memchr(begin, c"\r", size)
    while at:
        count += at + 1 == stop or at[1] != c"\n"
        at = <const char *>memchr(at + 1, c"\r", stop - at - 1)
    return count
