"""The checkpoint file, which records the states of an environment that survive a power cut.

Commits are not synced, so a power cut may leave the data file in any state. A checkpoint is a state
whose pages are all synced, and are not reused until the next checkpoint is on disk. This file holds
the checkpoint's meta page, from which all other pages are reachable. Every startup writes it back
to the data file, and the log is applied from there.
"""

import errno
import fcntl
import logging
import os
import struct
import zlib
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import exists, open_own, sync_directory

file_name = "checkpoint"
# A meta page on 64-bit machines begins with its own number (8 bytes), has the page size (4 bytes)
# further in, and ends with the id of the transaction that wrote it (8 bytes).
meta_bytes = 152
page_bytes_offset = 40
page_bytes_min, page_bytes_max = 4096, 65536
transaction_offset = 144
# The free list's tree record: depth, page and entry counts, then its root.
free_list = slice(46, 88)
no_free_list = bytes(34) + b"\xff" * 8

# A record: CRC-32 and size of the meta page, then the meta page. It is within one sector of 512
# bytes, which a power cut leaves either old or new.
block_bytes = 4096
head = struct.Struct("<II")
# The offsets of both slots' records. Each record is stored twice, in separate blocks, in case one
# is damaged. Files of earlier versions only have the first block of each slot.
slot_offsets = ((0, 2 * block_bytes), (block_bytes, 3 * block_bytes))
file_bytes = 4 * block_bytes
earlier_file_bytes = 2 * block_bytes
# After the first meta page of the data file, where LMDB writes nothing: the newest checkpoint's
# transaction, and its CRC-32.
note_offset = meta_bytes
note = struct.Struct("<QI")
# The struct flock of an exclusive lock on the byte that each user of an environment locks.
first_byte_lock = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 1, 0)
remedy = (
    "restore both directories of the node from the same backup; without a backup, start an empty "
    "node with new directories"
)

log = logging.getLogger("regatta.store")


class CheckpointFile:
    """A file with two slots; each new checkpoint overwrites the older one.

    The older checkpoint's pages are reused once the newer one is on disk. So if one slot is
    unreadable, the other is not used either, since it may be the older one.
    """

    def __init__(self, directory: str | Path) -> None:
        self._directory = Path(directory)
        self._path = self._directory / file_name
        self._descriptor = -1
        self._next_slot = 0
        self._is_read_only = False
        self.has_bad_copy = False  # one copy of a checkpoint is damaged; the other one is used

    @property
    def descriptor(self) -> int:
        """The file descriptor to sync after `write`, -1 before there is a checkpoint."""
        return self._descriptor

    def make(self, meta: bytes) -> None:
        """Create the file with *meta* in both slots, and sync it."""
        unfinished = self._path.with_suffix(".new")
        with open(unfinished, "wb", opener=open_own) as file:
            os.chmod(file.fileno(), 0o600)
            file.write(encode(meta).ljust(block_bytes, b"\0") * (file_bytes // block_bytes))
            file.flush()
            os.fdatasync(file.fileno())
        unfinished.rename(self._path)
        sync_directory(self._directory)
        self._descriptor = open_own(self._path, os.O_RDWR)
        self._next_slot = 1

    def write(self, meta: bytes) -> None:
        """Write *meta* to the slot of the older checkpoint; it is valid once the file is synced.

        If it raises OSError, the other slot is unchanged.
        """
        if not os.path.samestat(os.fstat(self._descriptor), os.stat(self._path)):
            raise OSError(errno.ESTALE, f"{self._path} was replaced while it was in use")
        self._write_slot(self._next_slot, meta)

    def _write_slot(self, slot: int, meta: bytes) -> None:
        for offset in slot_offsets[slot]:
            if os.pwrite(self._descriptor, encode(meta), offset) != head.size + len(meta):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def switch_slot(self) -> None:
        """Direct the next checkpoint to the other slot, now that this one is synced."""
        self._next_slot = 1 - self._next_slot

    def restore(self) -> None:
        """Restore the data file to the newest checkpoint, if there is one.

        No process may have it open. Raises StartError if the two files don't belong together.
        """
        try:
            self._descriptor = open_own(self._path, os.O_RDWR)
        except FileNotFoundError:
            return
        except OSError as error:
            raise self._refusal(error) from None
        try:
            # A killed process's writes may not be on disk yet: sync them before new writes depend
            # on them.
            os.fdatasync(self._descriptor)
            newest, before = self._newest()
            with open(self._directory / "data.mdb", "r+b", buffering=0, opener=open_own) as file:
                check_note(newest, before, file.fileno())
                restore_meta(newest, file.fileno())
            detach_lock_file(self._directory / "lock.mdb")
        except OSError as error:
            raise self._refusal(error) from None
        except ValueError as error:
            raise StartError(f"cannot start from {self._path}: {error}", remedy) from None

    def read_newest(self) -> bytes | None:
        """Return the checkpoint that `restore` would use, None if there is none.

        Nothing is changed, and the files may belong to any user. Raises OSError, and ValueError if
        the two files don't belong together.
        """
        self._is_read_only = True
        try:
            self._descriptor = os.open(self._path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
        except FileNotFoundError:
            return None
        newest, before = self._newest()
        with open(self._directory / "data.mdb", "rb", buffering=0) as file:
            check_note(newest, before, file.fileno())
            check_age(newest, file.fileno())
        return newest

    def _refusal(self, error: OSError) -> StartError:
        return StartError(
            f"cannot restore {self._directory} to its checkpoint: {error.strerror}",
            "check that the directory exists and is writable, and that its disk is not full",
        )

    def _newest(self) -> tuple[bytes, bytes]:
        """Return the newest checkpoint and the previous one, repairing the newest one's records.

        Raises ValueError if damage makes that impossible.
        """
        if os.fstat(self._descriptor).st_size < file_bytes:
            return self._newest_of_earlier_file()
        slots = [self._read_slot(number) for number in range(len(slot_offsets))]
        for number, records in enumerate(slots):
            if not any(records):
                raise ValueError(f"both copies of slot {number} are damaged")
        metas = [newest_of(records) for records in slots]
        newest = max(metas, key=transaction_of)
        newer_slot = metas.index(newest)
        self.has_bad_copy = not all(all(records) for records in slots)
        if not self._is_read_only and any(record != newest for record in slots[newer_slot]):
            # A power cut between the two writes leaves one old record; that is not damage.
            if None in slots[newer_slot]:
                log.warning("%s: repaired a damaged copy of the newest checkpoint", self._path)
            self._write_slot(newer_slot, newest)
            os.fdatasync(self._descriptor)
        self._next_slot = 1 - newer_slot
        return newest, metas[self._next_slot]

    def _read_slot(self, number: int) -> list[bytes | None]:
        """Return a slot's records, None for each that cannot be read."""
        return [self._read_record(offset) for offset in slot_offsets[number]]

    def _read_record(self, offset: int) -> bytes | None:
        try:
            return decode(os.pread(self._descriptor, block_bytes, offset))
        except OSError:
            return None

    def _newest_of_earlier_file(self) -> tuple[bytes, bytes]:
        """Return both checkpoints of a file with one record per slot, and convert the file."""
        if os.fstat(self._descriptor).st_size < earlier_file_bytes:
            raise ValueError("the file is damaged: it is truncated")
        blocks = [
            os.pread(self._descriptor, block_bytes, number * block_bytes)
            for number in range(earlier_file_bytes // block_bytes)
        ]
        metas = [decode(block) for block in blocks]
        # The second slot was empty until there was a second checkpoint.
        if metas[0] is None or (metas[1] is None and any(blocks[1])):
            raise ValueError("the file is damaged: cannot determine the state of the data")
        newest = newest_of(metas)
        self._next_slot = 1 - metas.index(newest)
        if not self._is_read_only:
            for slot in range(len(slot_offsets)):
                self._write_slot(slot, newest)
                os.fdatasync(self._descriptor)
            os.ftruncate(self._descriptor, file_bytes)
        return newest, metas[self._next_slot] or newest

    def remove(self) -> None:
        """Delete all checkpoints, because the data file is gone."""
        with suppress(FileNotFoundError):
            self._path.unlink()
            sync_directory(self._directory)

    def close(self) -> None:
        """Close the file."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


def restore(directory: Path) -> None:
    """Restore the data in *directory* to its newest checkpoint, if there is one.

    Raises StartError as `CheckpointFile.restore` does.
    """
    file = CheckpointFile(directory)
    try:
        file.restore()
    finally:
        file.close()


def detach_lock_file(path: Path) -> None:
    """Remove LMDB's lock file, which refers to newer transactions, if a process still uses it.

    Otherwise LMDB resets the file itself. It is kept because a full disk may not fit a new one.
    """
    try:
        with open(path, "r+b", opener=open_own) as file:
            fcntl.fcntl(file, fcntl.F_OFD_SETLK, first_byte_lock)
    except OSError:
        path.unlink(missing_ok=True)


def missing_checkpoint(directory: str) -> StartError:
    """Return the error for a missing checkpoint file."""
    return StartError(f"{directory}/{file_name} is missing", remedy)


def encode(meta: bytes) -> bytes:
    """Return the record of *meta*."""
    if len(meta) != meta_bytes:
        raise ValueError(f"invalid meta page size: {len(meta)} bytes")
    return head.pack(zlib.crc32(meta), len(meta)) + meta


def decode(record: bytes) -> bytes | None:
    """Return the meta page in *record*, None if it is damaged."""
    if len(record) < head.size + meta_bytes:
        return None
    checksum, size = head.unpack_from(record)
    meta = record[head.size : head.size + meta_bytes]
    is_whole = size == meta_bytes and zlib.crc32(meta) == checksum
    return meta if is_whole and is_possible(page_bytes_of(meta)) else None


def newest_of(metas: Iterable[bytes | None]) -> bytes:
    """Return the meta page of the newest transaction; at least one is not None."""
    return max((meta for meta in metas if meta is not None), key=transaction_of)


def transaction_of(meta: bytes) -> int:
    """Return the id of the transaction that wrote a meta page."""
    return int.from_bytes(meta[transaction_offset : transaction_offset + 8], "little")


def note_newest(meta: bytes, descriptor: int) -> None:
    """Record in the data file which checkpoint is the newest, once that is on the disk.

    After that, the previous checkpoint's pages are reused. An error is fatal, as for a meta page.
    """
    with suppress(OSError):
        if os.pwrite(descriptor, note_of(meta), note_offset) == note.size:
            return
    raise OSError(errno.EIO, os.strerror(errno.EIO))


def note_of(meta: bytes) -> bytes:
    """Return the record of a checkpoint for the data file."""
    transaction = transaction_of(meta)
    return note.pack(transaction, zlib.crc32(transaction.to_bytes(8, "little")))


def check_note(newest: bytes, before: bytes, descriptor: int) -> None:
    """Check that the data file records one of the last two checkpoints, or none (old versions).

    Raises ValueError otherwise: one of the files was copied at a different time.
    """
    content = os.pread(descriptor, note.size, note_offset)
    if len(content) < note.size or content in (note_of(newest), note_of(before)):
        return
    transaction, checksum = note.unpack(content)
    if transaction == 0 or checksum != zlib.crc32(content[:8]):
        return
    if transaction > transaction_of(newest):
        raise ValueError("the checkpoint is older than data.mdb")
    raise ValueError("data.mdb is older than the checkpoint")


def clear_free_list(directory: Path) -> None:
    """Clear the free list of an environment that no process has open.

    Its pages stay unused. A damaged list may include pages that are in use.
    """
    with open(directory / "data.mdb", "r+b", buffering=0, opener=open_own) as file:
        metas = [os.pread(file.fileno(), meta_bytes, 0)]
        metas.append(os.pread(file.fileno(), meta_bytes, page_bytes_of(metas[0])))
        metas = [meta[: free_list.start] + no_free_list + meta[free_list.stop :] for meta in metas]
        for meta, offset in zip(metas, (0, page_bytes_of(metas[0])), strict=True):
            os.pwrite(file.fileno(), meta, offset)
        os.fdatasync(file.fileno())
    if exists(directory / file_name):  # the next startup restores it
        checkpoints = CheckpointFile(directory)
        checkpoints.make(newest_of(metas))
        checkpoints.close()


def page_bytes_of(meta: bytes) -> int:
    """Return the page size in a meta page."""
    return int.from_bytes(meta[page_bytes_offset : page_bytes_offset + 4], "little")


def is_possible(page_bytes: int) -> bool:
    """Return whether *page_bytes* is a valid page size."""
    return page_bytes_min <= page_bytes <= page_bytes_max and page_bytes.bit_count() == 1


def check_age(meta: bytes, descriptor: int) -> None:
    """Raise ValueError if a data file is older than its checkpoint, although synced before it."""
    offsets = (0, page_bytes_of(meta))
    found = max(transaction_of(os.pread(descriptor, meta_bytes, offset)) for offset in offsets)
    if found < transaction_of(meta):
        raise ValueError("data.mdb is older than the checkpoint, or does not belong to it")


def restore_meta(meta: bytes, descriptor: int) -> None:
    """Write *meta* to both meta pages of a data file, and sync it.

    Raises ValueError if the file is older than the checkpoint.
    """
    check_age(meta, descriptor)
    transaction = transaction_of(meta)
    for number, offset in enumerate((0, page_bytes_of(meta))):
        # Even transactions write the first meta page and odd ones the second. The other one gets
        # the same state with the number of the transaction before.
        its_transaction = transaction if transaction % 2 == number else max(transaction - 1, 0)
        page = (
            number.to_bytes(8, "little")
            + meta[8:transaction_offset]
            + its_transaction.to_bytes(8, "little")
            + (note_of(meta) if number == 0 else b"")
        )
        os.pwrite(descriptor, page, offset)
    os.fdatasync(descriptor)
