from typing_extensions import disjoint_base

@disjoint_base
class NativeHandler:
    """Serves calls natively; the methods are C-level and described in _handler.pxd."""

@disjoint_base
class Responder:
    """A connection, as a native handler sees it."""
