from typing_extensions import disjoint_base

@disjoint_base
class NativeHandler:
    """Serves calls natively; the methods are C-level and described in _handler.pxd."""

    streamed_paths: frozenset[bytes] | None
    """Over HTTP/1.1, Python gets the requests of these paths before their bodies are complete."""

    def allow_large_messages(self, prefix: bytes, bytes_max: int) -> None:
        """Raise the limit on a request message for the gRPC paths that begin with *prefix*."""

@disjoint_base
class Responder:
    """A connection, as a native handler sees it."""
