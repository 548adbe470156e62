"""Batches of the journal whose checksums are right, and whose content may make no sense."""

import struct
from random import Random

from regatta.base.wire._checksum import checksum
from tests.fuzz.mutation import below

ITEM = struct.Struct("<IIQQQQ24x")  # kind, kind of the entry, group, index, term, size
BLOCK_DATA_BYTES = 488


def item(chance: Random) -> bytes:
    """Return a piece of work for the log, which may make no sense."""
    kind = 1 + below(chance, 6 if chance.random() < 0.98 else 9)
    data = chance.randbytes(48 if kind > 1 and chance.random() < 0.98 else below(chance, 600))
    numbers = (below(chance, 3), 1 + below(chance, 3), below(chance, 20), below(chance, 4))
    return ITEM.pack(kind, *numbers, len(data)) + data + bytes(-len(data) % 8)


def batch(items: bytes, epoch: int, size: int | None = None) -> bytes:
    """Return the first batch of an epoch as the journal has it, which may tell another *size*."""
    content = struct.pack("<Q", len(items) if size is None else size) + items
    content += bytes(-len(content) % (8 * BLOCK_DATA_BYTES))
    blocks = b""
    for number, at in enumerate(range(0, len(content), BLOCK_DATA_BYTES)):
        block = struct.pack("<IQQ", number, epoch, number) + content[at : at + BLOCK_DATA_BYTES]
        blocks += struct.pack("<I", checksum(block)) + block
    return blocks
