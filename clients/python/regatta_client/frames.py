"""Finds and writes the frames of backup files: Snappy's format, with up to 64 KiB per frame."""

from collections.abc import Iterator, Sequence
from functools import cache
from typing import BinaryIO

from regatta_client.backup_files import ReadableFile

COMPRESSED, UNCOMPRESSED = 0, 1  # the frame types that carry data, after a 4-byte checksum


def place_of(files: Sequence[ReadableFile], position: int) -> tuple[int, int, int]:
    """Find the frame that contains *position* of the uncompressed record stream.

    Return the file's index, the frame's offset in the file, and the frame's uncompressed position.
    """
    reached = 0
    for number, path in enumerate(files):
        with path.open("rb") as file:
            for begin, size in frames_in(file):
                if size and reached + size > position:
                    return number, begin, reached
                reached += size
    return len(files), 0, reached


def records_size(path: ReadableFile) -> int:
    """Return the uncompressed size of a file."""
    with path.open("rb") as file:
        return sum(size for _, size in frames_in(file))


def frames_in(file: BinaryIO) -> Iterator[tuple[int, int]]:
    """Yield the offset and the uncompressed size of each frame in a file."""
    at = 0
    while len(start := file.read(13)) >= 4:
        size = int.from_bytes(start[1:4], "little")
        yield at, unpacked_size(start[0], size, start[8:])
        at += 4 + size
        file.seek(at)


def unpacked_size(kind: int, size: int, content: bytes) -> int:
    """Return the uncompressed size of a frame of *size* bytes that starts with *content*."""
    if kind == UNCOMPRESSED:
        return size - 4
    if kind != COMPRESSED:
        return 0
    found = 0
    for place, byte in enumerate(content):  # a varint
        found |= (byte & 0x7F) << 7 * place
        if byte < 0x80:
            break
    return found


def frame_of(content: bytes) -> bytes:
    """Return an uncompressed frame."""
    checksum = crc32c(content)
    masked = ((checksum >> 15 | checksum << 17) + 0xA282EAD8) & 0xFFFFFFFF
    body = masked.to_bytes(4, "little") + content
    return bytes([UNCOMPRESSED]) + len(body).to_bytes(3, "little") + body


def crc32c(content: bytes) -> int:
    """Return the CRC-32C of *content*, which the standard library lacks."""
    checksum = 0xFFFFFFFF
    for byte in content:
        checksum = crc32c_remainder((checksum ^ byte) & 0xFF) ^ checksum >> 8
    return checksum ^ 0xFFFFFFFF


@cache
def crc32c_remainder(byte: int) -> int:
    """Return the remainder of one byte, divided by the reflected Castagnoli polynomial."""
    for _ in range(8):
        byte = byte >> 1 ^ (0x82F63B78 if byte & 1 else 0)
    return byte
