"""Cython build options shared by the server and the client."""

DIRECTIVES = {"language_level": 3, "auto_pickle": False, "wraparound": False, "cdivision": True}
NGHTTP2_MACROS = [(name, "1") for name in (
    "NGHTTP2_STATICLIB", "HAVE_ARPA_INET_H", "HAVE_NETINET_IN_H", "HAVE_TIME_H",
    "HAVE_CLOCK_GETTIME", "HAVE_DECL_CLOCK_MONOTONIC")]  # fmt: skip
