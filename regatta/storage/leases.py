"""The records of leases, which are stored among the keys of their table.

A lease is a key with a reserved prefix and a TTL. So it is renewed, expired, replicated and backed
up like any other key, but ranges, watches and the history leave it out. `_leases.pxd` has the rest.
"""

PREFIX = b"\xff" * 8 + b"\0lease\0\0"
PREFIX_END = PREFIX[:-1] + b"\1"


def lease_key(lease: int) -> bytes:
    """Return the key of a lease's record."""
    return PREFIX + lease.to_bytes(8, signed=True)


def lease_of(key: bytes) -> int:
    """Return the id of the lease whose record has *key*."""
    return int.from_bytes(key[len(PREFIX) :][:8], signed=True)


def ttl_value(ttl_s: int) -> bytes:
    """Return the value of the record of a lease that was granted for *ttl_s*."""
    return ttl_s.to_bytes(8)


def ttl_of(value: bytes) -> int:
    """Return the granted TTL in the value of a lease's record, in seconds."""
    return int.from_bytes(value[:8])
