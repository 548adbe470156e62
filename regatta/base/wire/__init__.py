"""Encodes and decodes protobuf messages, JSON, snappy and checksums, without I/O.

The source of the compiled modules is in the same directory under ext/: ext/regatta/base/wire.
"""

from regatta.base.wire._checksum import checksum

__all__ = ["checksum"]
