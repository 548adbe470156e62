"""Locates data in backup files, which use Snappy's framing format with up to 64 KiB per frame."""

from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

COMPRESSED, UNCOMPRESSED = 0, 1  # the frame types that carry data, after a 4-byte checksum


def place_of(files: list[Path], position: int) -> tuple[int, int, int]:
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
