def compress(encoding: str, message: bytes) -> bytes | None:
    """Compress *message*; return None if that does not save enough. Any thread may call this."""

def decompress(encoding: str, message: bytes, bytes_max: int = 0) -> bytes:
    """Decompress *message*; *bytes_max* may raise the usual limit. Any thread may call this.

    Raises ResourceExhausted if the result is too large or takes too long, and Internal if the
    message is malformed.
    """
