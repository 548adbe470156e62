from typing import final

@final
class Streams:
    """The streams of a session; the methods are C-level and described in _streams.pxd."""
