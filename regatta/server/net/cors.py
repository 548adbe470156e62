"""The headers with which browsers let pages of allowed origins use the API (WHATWG Fetch, 3.3)."""

from regatta.base.http2 import Call

Pairs = list[tuple[bytes, bytes]]

METHODS = b"GET, HEAD, PUT, DELETE, POST"
EXPOSED = b"ETag, Regatta-Revision, Regatta-Read-Revision, Regatta-Deadline-Ms"
preflight_cache_s = 600


def response_headers(origin: bytes) -> Pairs:
    """Return the headers of every response to a page of an allowed origin."""
    return [
        (b"access-control-allow-origin", origin),
        (b"access-control-allow-credentials", b"true"),  # client certificates, cookies of a proxy
        (b"access-control-expose-headers", EXPOSED),
        (b"vary", b"Origin"),
    ]


def serve_preflight(call: Call) -> bool:
    """Respond to a preflight request, which has no credentials. Returns whether it was one."""
    asked = dict(call.headers)
    if call.method != b"OPTIONS" or b"access-control-request-method" not in asked:
        return False
    headers = [
        (b"access-control-allow-methods", METHODS),
        (b"access-control-max-age", b"%d" % preflight_cache_s),
    ]
    if names := asked.get(b"access-control-request-headers"):
        headers.append((b"access-control-allow-headers", names))
    if b"access-control-request-private-network" in asked:
        headers.append((b"access-control-allow-private-network", b"true"))
    call.respond(204, headers, b"")
    return True
