"""Builds page trees in LMDB's layout, and compiles the module that searches them."""

import struct
from pathlib import Path
from types import ModuleType

from testing.compiled import compiled

PAGE_BYTES = 4096
BRANCH, LEAF = 1, 2
LARGE = 1  # node flag: the value is on overflow pages
Pairs = list[tuple[bytes, bytes]]


def lookups() -> ModuleType:
    """Return the compiled lookups.pyx."""
    return compiled(Path(__file__).with_name("lookups.pyx"))


def page(number: int, kind: int, nodes: list[bytes]) -> bytes:
    """Build a page: its header, the node offsets, and the nodes from its end backwards."""
    offsets, end = [], PAGE_BYTES
    for node in nodes:
        end -= (len(node) + 1) & ~1
        offsets.append(end)
    lower = 16 + 2 * len(nodes)
    assert lower <= end, "too much for a page"
    made = bytearray(PAGE_BYTES)
    struct.pack_into("=QHHHH", made, 0, number, 0, kind, lower, end)
    struct.pack_into(f"={len(nodes)}H", made, 16, *offsets)
    for node, offset in zip(nodes, offsets, strict=True):
        made[offset : offset + len(node)] = node
    return bytes(made)


def leaf_node(key: bytes, value: bytes) -> bytes:
    """Return a leaf node with an inline value."""
    return struct.pack("=IHH", len(value), 0, len(key)) + key + value


def branch_node(key: bytes, child: int) -> bytes:
    """Return a node that points to the page *child*, which holds the keys from *key* on."""
    return struct.pack("=IHH", child & 0xFFFF_FFFF, child >> 32, len(key)) + key


def tree(pairs: Pairs, leaf_pairs: int, branch_pages: int) -> tuple[bytes, int, int]:
    """Build a tree of sorted *pairs*, with *leaf_pairs* per leaf and *branch_pages* per branch.

    Returns the pages (the first two are blank), the root's page number, and the depth.
    """
    pages: list[bytes] = [bytes(PAGE_BYTES)] * 2
    level: list[tuple[bytes, int]] = []
    for at in range(0, len(pairs), leaf_pairs):
        level.append((pairs[at][0], len(pages)))
        nodes = [leaf_node(*pair) for pair in pairs[at : at + leaf_pairs]]
        pages.append(page(len(pages), LEAF, nodes))
    depth = 1
    while len(level) > 1:
        above: list[tuple[bytes, int]] = []
        for at in range(0, len(level), branch_pages):
            (first, child), *others = level[at : at + branch_pages]
            above.append((first, len(pages)))
            # LMDB omits a branch's first key.
            nodes = [branch_node(b"", child), *[branch_node(*other) for other in others]]
            pages.append(page(len(pages), BRANCH, nodes))
        level, depth = above, depth + 1
    return b"".join(pages), level[0][1], depth
