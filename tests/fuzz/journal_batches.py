"""Generates journal batches with valid checksums and possibly invalid contents."""

import struct
from random import Random

from regatta.base.wire._checksum import checksum
from tests.fuzz.mutation import below

ITEM = struct.Struct("<IIQQQQ24x")  # kind, kind of the entry, group, index, term, size
BLOCK_DATA_BYTES = 488


def item(chance: Random) -> bytes:
    """Return one work item for the log, which may be invalid."""
    kind = 1 + below(chance, 6 if chance.random() < 0.98 else 9)
    data = chance.randbytes(48 if kind > 1 and chance.random() < 0.98 else below(chance, 600))
    numbers = (below(chance, 3), 1 + below(chance, 3), below(chance, 20), below(chance, 4))
    return ITEM.pack(kind, *numbers, len(data)) + data + bytes(-len(data) % 8)


def batch(items: bytes, epoch: int, size: int | None = None) -> bytes:
    """Encode the first journal batch of an epoch. *size* overrides its length field."""
    content = struct.pack("<Q", len(items) if size is None else size) + items
    content += bytes(-len(content) % (8 * BLOCK_DATA_BYTES))
    blocks = b""
    for number, at in enumerate(range(0, len(content), BLOCK_DATA_BYTES)):
        block = struct.pack("<IQQ", number, epoch, number) + content[at : at + BLOCK_DATA_BYTES]
        blocks += struct.pack("<I", checksum(block)) + block
    return blocks
