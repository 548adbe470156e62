"""Reads the records of a backup, to find its revisions, or keys that an old node cannot restore."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import chain
from typing import NamedTuple

from google.protobuf.message import DecodeError

from regatta_client.backup_files import ReadableFile
from regatta_client.frames import COMPRESSED, UNCOMPRESSED
from regatta_client.pb.mvcc_pb2 import Command

size_bytes = 8  # before each record
EXPIRY_TAG = b"\xa0\x06"  # of KeyValue.deadline_ms
DUMMY_START = b"\x10\x02"  # of a command without a table, and with the type DUMMY


class Marker(NamedTuple):
    """The record that precedes the changes of one revision in an incremental file."""

    offset: int  # in the file's uncompressed records
    revision: int
    written_ms: int  # 0 if an older node accepted the write


def has_ttls(files: Sequence[ReadableFile]) -> bool:
    """Return whether the files of a table have a key with a TTL. Raises ValueError or OSError."""
    with damage_explained(files[0]):
        return any(
            EXPIRY_TAG in record and Command.FromString(record).kv.deadline_ms
            for record in records_in(files)
        )


def markers_in(path: ReadableFile) -> Iterator[Marker]:
    """Yield the markers of an incremental file. Raises ValueError or OSError."""
    offset = 0
    with damage_explained(path):
        for record in records_in([path]):
            if record.startswith(DUMMY_START):
                command = Command.FromString(record)
                if command.leader_index:
                    yield Marker(offset, command.leader_index, command.written_ms)
            offset += size_bytes + len(record)


@contextmanager
def damage_explained(path: ReadableFile) -> Iterator[None]:
    """Convert the errors of decoding a file to a ValueError that names it."""
    try:
        yield
    except (DecodeError, IndexError, ValueError):
        raise ValueError(f"{path} is damaged: restore another copy of the backup") from None


def records_in(files: Sequence[ReadableFile]) -> Iterator[bytes]:
    """Yield the encoded commands in the files of a table."""
    pending = bytearray()
    for block in chain.from_iterable(map(blocks_in, files)):
        pending += block
        while len(pending) >= size_bytes:
            end = size_bytes + int.from_bytes(pending[:size_bytes], "little")
            if end > len(pending):
                break
            yield bytes(pending[size_bytes:end])
            del pending[:end]


def blocks_in(path: ReadableFile, begin: int = 0) -> Iterator[bytes]:
    """Yield the uncompressed content of each frame, from the one at offset *begin* on."""
    with path.open("rb") as file:
        file.seek(begin)
        while head := file.read(4):
            content = file.read(int.from_bytes(head[1:], "little"))[4:]  # after the checksum
            if head[0] == COMPRESSED:
                yield decompress(content)
            elif head[0] == UNCOMPRESSED:
                yield content


def decompress(block: bytes) -> bytes:
    """Return the content of a Snappy block. Raises IndexError or ValueError if it is malformed."""
    at = 1
    while block[at - 1] & 0x80:  # the uncompressed size, a varint
        at += 1
    content = bytearray()
    while at < len(block):
        kind, size = block[at] & 3, block[at] >> 2
        at += 1
        if kind == 0:  # a literal; the size of a long one is in the next bytes
            if size >= 60:
                size, at = int.from_bytes(block[at : at + size - 59], "little"), at + size - 59
            content += block[at : at + size + 1]
            at += size + 1
            continue
        width = 1 << (kind - 1)
        offset = int.from_bytes(block[at : at + width], "little")
        at += width
        if kind == 1:
            offset, size = offset | (size >> 3) << 8, (size & 7) + 3
        if not 0 < offset <= len(content):
            raise ValueError("a copy begins outside the block")
        start = len(content) - offset
        copied = content[start : start + size + 1]
        content += (copied * (size // offset + 1))[: size + 1]  # a copy may overlap its own output
    return bytes(content)
