"""A sorted set of keys, so that a range can be deleted without scanning all keys."""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator, Sequence

from regatta_client.values import ZERO

block_keys = 1024  # per block; a block is split when it has twice as many


class SortedKeys:
    """The keys of a mirror. Every operation is short, so that other threads can run."""

    def __init__(self) -> None:
        # The keys in order, and a lower bound of each block.
        self._blocks: list[list[bytes]] = [[]]
        self._bounds = [b""]

    def extend(self, keys: Sequence[bytes]) -> None:
        """Add sorted keys that come after all others."""
        for first in range(0, len(keys), block_keys):
            if len(self._blocks[-1]) >= block_keys:
                self._blocks.append([])
                self._bounds.append(keys[first])
            self._blocks[-1].extend(keys[first : first + block_keys])

    def add(self, key: bytes) -> None:
        """Add a key that is not present."""
        at = self._find(key)
        block = self._blocks[at]
        insort(block, key)
        if len(block) >= 2 * block_keys:
            self._blocks.insert(at + 1, block[block_keys:])
            self._bounds.insert(at + 1, block[block_keys])
            del block[block_keys:]

    def delete(self, key: bytes, range_end: bytes) -> Iterator[list[bytes]]:
        """Delete a key, or all from there up to *range_end*; yield those that were present."""
        if not range_end:
            range_end = key + ZERO
        at = self._find(key)
        while at < len(self._blocks) and (range_end == ZERO or self._bounds[at] < range_end):
            block = self._blocks[at]
            first = bisect_left(block, key)
            last = len(block) if range_end == ZERO else bisect_left(block, range_end)
            found = block[first:last]
            del block[first:last]
            if block or not at:
                at += 1
            else:
                del self._blocks[at], self._bounds[at]
            if found:
                yield found

    def _find(self, key: bytes) -> int:
        """Return the index of the block that a key belongs to."""
        return bisect_right(self._bounds, key) - 1
