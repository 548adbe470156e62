"""Small durable state files with a checksum per line, replaced atomically."""

import os
from binascii import crc32
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TypeVar

from regatta.base.errors import StartError
from regatta.base.files import open_own, sync_directory

file_bytes_max = 64 * 1024  # enough for hundreds of peers
id_bytes = 16  # length of directory ids and run ids
Parsed = TypeVar("Parsed")


def read(path: Path, parse: Callable[[list[bytes]], Parsed], remedy: str) -> list[Parsed]:
    """Return the result of *parse* for the words of each line; [] if the file does not exist.

    Raises StartError if the file cannot be read, with *remedy* if it is damaged.
    """
    if not os.path.lexists(path):
        return []
    try:
        with open(path, "rb", opener=open_own) as file:
            return lines_in(file.read(file_bytes_max + 1), parse)
    except OSError as error:
        raise StartError(f"cannot read {path}: {error.strerror}") from None
    except ValueError:
        raise StartError(f"{path} is damaged", remedy) from None


def write(path: Path, lines: Iterable[Iterable[bytes]]) -> None:
    """Store lines of words durably. Raises OSError."""
    new = path.with_name(path.name + ".new")
    with open(new, "wb", opener=open_own) as file:
        file.writelines(map(line_of, lines))
        file.flush()
        os.fsync(file.fileno())
    new.replace(path)
    sync_directory(path.parent)


def line_of(words: Iterable[bytes]) -> bytes:
    """Return a line of the file: the words, and a CRC-32 of them."""
    text = b" ".join(words)
    return b"%s %08x\n" % (text, crc32(text))


def lines_in(content: bytes, parse: Callable[[list[bytes]], Parsed]) -> list[Parsed]:
    """Return the result of *parse* for each line's words. Raises ValueError if one is damaged."""
    if len(content) > file_bytes_max:
        raise ValueError("too long")
    return [parse(words_in(line)) for line in content.splitlines()]


def words_in(line: bytes) -> list[bytes]:
    """Return the words of a line. Raises ValueError if its checksum is wrong."""
    text, _, check = line.rpartition(b" ")
    if int(check, 16) != crc32(text):
        raise ValueError("checksum mismatch")
    return text.split(b" ")


def id_of(word: bytes) -> bytes:
    """Parse a hexadecimal id. Raises ValueError if it is invalid."""
    found = bytes.fromhex(word.decode())
    if len(found) != id_bytes:
        raise ValueError("invalid id")
    return found
