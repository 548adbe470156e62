"""Finds and damages the pages of an LMDB file."""

import struct
from collections.abc import Iterator
from pathlib import Path

PAGE = 4096
LAST = 2**64 - 1


class Trees:
    """The used pages of an environment, parsed from its file."""

    def __init__(self, file: Path) -> None:
        self.content = file.read_bytes()
        self.leaves: dict[bytes, list[int]] = {}  # by the tree's name
        self.branches: dict[bytes, list[int]] = {}
        metas = [struct.unpack_from("<Q", self.content, page * PAGE + 144) for page in range(2)]
        newest = metas.index(max(metas)) * PAGE + 16
        self._walk_tree(b"free", self.content[newest + 24 : newest + 72])
        self._walk_tree(b"main", self.content[newest + 72 : newest + 120])

    def _walk_tree(self, name: bytes, tree: bytes) -> None:
        self.leaves[name], self.branches[name] = [], []
        depth, root = struct.unpack_from("<6xH32xQ", tree)
        if root != LAST:
            self._walk(name, root, depth)

    def _walk(self, name: bytes, page: int, depth: int) -> None:
        (self.branches if depth > 1 else self.leaves)[name].append(page)
        for node, key, value in self.nodes(page):
            if depth > 1:
                self._walk(name, struct.unpack("<IH", node[:6])[0], depth - 1)
            elif name == b"main":
                self._walk_tree(key, value)

    def nodes(self, page: int) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Return head, key and value of each node of a page."""
        begin = page * PAGE
        (lower,) = struct.unpack_from("<H", self.content, begin + 12)
        count = max(lower - 16, 0) // 2  # 0 for a page of zeros
        for offset in struct.unpack_from(f"<{count}H", self.content, begin + 16):
            at = begin + offset
            size, _, key_size = struct.unpack_from("<IHH", self.content, at)
            end = at + 8 + key_size
            yield self.content[at : at + 8], self.content[at + 8 : end], self.content[end:][:size]

    def used(self, page: int) -> list[int]:
        """Return the offsets of the bytes in use in a page."""
        lower, upper = struct.unpack_from("<HH", self.content, page * PAGE + 12)
        # Exclude the checksum itself: flipping one bit may turn it into 0, which means "none".
        return [at for at in (*range(lower), *range(upper, PAGE)) if at not in (8, 9)]

    def tables(self, page: int) -> list[int]:
        """Return the ids of the first and last table with keys on a leaf."""
        ids = [struct.unpack(">Q", key[:8])[0] for _, key, _ in self.nodes(page)]
        return [ids[0], ids[-1]]


def put_bytes(file: Path, at: int, content: bytes) -> None:
    with file.open("r+b", buffering=0) as opened:
        opened.seek(at)
        opened.write(content)
