"""Encodes and decodes protobuf messages, JSON, snappy and checksums, without I/O."""

from regatta.base.wire._checksum import checksum

__all__ = ["checksum"]
