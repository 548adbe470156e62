"""Compresses gRPC messages for tests."""

import gzip

import cramjam


def pack(coding: str, message: bytes) -> bytes:
    match coding:
        case "gzip":
            return gzip.compress(message)
        case "snappy":
            return bytes(cramjam.snappy.compress(message))
        case "zstd":
            return bytes(cramjam.zstd.compress(message))
    return message
