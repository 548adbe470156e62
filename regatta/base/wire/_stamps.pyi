def stamp(time_ms: int, author: bytes) -> bytes:
    """Return the fields `author` and `written_ms`, to be appended to an encoded Command."""

def author_of(subject: bytes, forwarded_for: bytes = b"", forwarded_by: bytes = b"") -> bytes:
    """Return the author of a write by *subject*, which is empty without an ACL file.

    The other arguments are the fields of a request that a follower cluster has forwarded. A
    follower's own name is only used if it has no subject.
    """
