"""Creates and opens the journal's file. `_journal` reads and writes its batches."""

import errno
import fcntl
import os
import struct
import zlib
from contextlib import suppress
from pathlib import Path

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.files import open_own, sync_directory
from regatta.storage.checkpoint import remedy

file_name = "journal"
format_version = 1
page_bytes = 4096
# The first page: its CRC-32, the format, the journal's id, and the number of pages that follow.
head = struct.Struct("<II16sQ")
bytes_min = 8 * limits.MIB  # enough for the largest entry
pages_min, pages_max = 4, 1024 * limits.MIB // page_bytes  # valid page counts in a header
disk_share = 1 / 32
readers_flags = os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK


def make(path: Path, identity: bytes) -> None:
    """Create the journal with the id *identity*, and allocate all of its disk space.

    The file gets its final name once it is complete. Raises StartError if the disk is full.
    """
    unfinished = path.with_suffix(".new")
    try:
        with open(unfinished, "wb", buffering=0, opener=open_own) as file:
            os.chmod(file.fileno(), 0o600)
            system = os.fstatvfs(file.fileno())
            share = int(system.f_blocks * system.f_frsize * disk_share)
            size = max(bytes_min, min(limits.journal_bytes, share)) // page_bytes * page_bytes
            os.posix_fallocate(file.fileno(), 0, size)
            file.write(encode(identity, size // page_bytes - 1))
            os.fsync(file.fileno())
        unfinished.rename(path)
        sync_directory(path.parent)
    except OSError as error:
        unfinished.unlink(missing_ok=True)
        raise StartError(
            f"cannot create {path}: {error.strerror}", "Free up disk space and restart."
        ) from None


def encode(identity: bytes, page_count: int) -> bytes:
    """Return the first page."""
    content = head.pack(0, format_version, identity, page_count)[4:]
    return (struct.pack("<I", zlib.crc32(content)) + content).ljust(page_bytes, b"\0")


def open_file(path: Path, identity: bytes, *, read_only: bool = False) -> tuple[int, int]:
    """Open the journal of a log; return its descriptor and the number of pages in its ring.

    With *read_only*, it may belong to any user. Raises StartError if it is missing, truncated,
    damaged, or belongs to another log.
    """
    try:
        descriptor = os.open(path, readers_flags) if read_only else open_own(path, os.O_RDWR)
    except OSError as error:
        what = "is missing" if error.errno == errno.ENOENT else f"cannot be read: {error.strerror}"
        raise StartError(f"{path} {what}", f"put the file back, or {remedy}") from None
    try:
        page_count = _page_count(path, descriptor, identity)
    except BaseException:
        os.close(descriptor)
        raise
    with suppress(OSError):  # not every file system supports it
        fcntl.fcntl(descriptor, fcntl.F_SETFL, os.O_DIRECT)
    return descriptor, page_count


def _page_count(path: Path, descriptor: int, identity: bytes) -> int:
    first = os.pread(descriptor, page_bytes, 0)
    if len(first) < head.size or zlib.crc32(first[4 : head.size]) != head.unpack_from(first)[0]:
        raise StartError(f"{path} is damaged: invalid first page", remedy)
    _, version, found, page_count = head.unpack_from(first)
    if version > format_version:
        raise StartError(f"{path} was written by a newer version of Regatta", "Start that version.")
    if found != identity:
        raise StartError(f"{path} belongs to another log", f"put the right file back, or {remedy}")
    if not pages_min <= page_count <= pages_max:
        raise StartError(f"{path} is damaged: invalid page count {page_count}", remedy)
    if os.fstat(descriptor).st_size < (page_count + 1) * page_bytes:
        raise StartError(f"{path} is truncated", remedy)
    return int(page_count)
