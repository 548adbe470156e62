"""Lookups in LMDB's pages without LMDB."""

import struct
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest
from hypothesis import given, strategies as st

from regatta.storage import BatchReader, ReadSnapshot
from regatta.storage._env import Environment
from testing import dataset
from tests.unit.storage import pages

TABLE_ID = (1).to_bytes(8, "big")
# Keys with long common prefixes, and lengths near word boundaries.
user_keys = st.binary(min_size=1, max_size=20).map(
    lambda key: bytes(b"aab"[byte % 3] for byte in key)
)
key_sets = st.sets(user_keys | st.binary(min_size=1, max_size=40), min_size=1, max_size=150)


@pytest.fixture(scope="module")
def lookups() -> ModuleType:
    return pages.lookups()


def stored(keys: set[bytes]) -> list[bytes]:
    return sorted(TABLE_ID + key for key in keys)


@given(
    present=key_sets,
    absent=key_sets,
    leaf_pairs=st.integers(1, 30),
    branch_pages=st.integers(2, 20),
)
def test_lookup_finds_exactly_the_existing_keys(
    lookups: ModuleType,
    present: set[bytes],
    absent: set[bytes],
    leaf_pairs: int,
    branch_pages: int,
) -> None:
    pairs = [(key, b"value of " + key) for key in stored(present)]
    data, root, depth = pages.tree(pairs, leaf_pairs, branch_pages)
    asked = stored(present | absent)
    found = lookups.find(data, pages.PAGE_BYTES, root, depth, asked)
    assert found == [dict(pairs).get(key) for key in asked]


@given(present=key_sets, places=st.lists(st.tuples(st.integers(0), st.integers(0, 255))))
def test_lookup_stays_in_bounds_on_damaged_pages(
    lookups: ModuleType, present: set[bytes], places: list[tuple[int, int]]
) -> None:
    keys = stored(present)
    made, root, depth = pages.tree([(key, b"v" * 60) for key in keys], 20, 4)
    data = bytearray(made)
    for place, byte in places:
        data[place % len(data)] = byte
    for value in lookups.find(bytes(data), pages.PAGE_BYTES, root, depth, keys):
        assert value is None or value in bytes(data)


@pytest.mark.parametrize(
    ("offset", "field"),
    [
        (10, struct.pack("=H", 5)),  # wrong page type
        (12, struct.pack("=H", 15)),  # the offset list ends inside the header
        (12, struct.pack("=H", 16)),  # no nodes
        (12, struct.pack("=H", 4098)),  # more nodes than fit into a page
        (16, struct.pack("=2H", 4089, 4089)),  # nodes that start out of bounds
        (16, struct.pack("=2H", 65535, 65535)),
    ],
)
def test_invalid_page_falls_back_to_lmdb(lookups: ModuleType, offset: int, field: bytes) -> None:
    keys = stored({b"a", b"b"})
    leaf, root, depth = pages.tree([(key, b"v") for key in keys], 2, 2)
    branch, top, levels = pages.tree([(key, b"v") for key in keys], 1, 2)
    for data, number, height in ((leaf, root, depth), (branch, top, levels)):
        at = number * pages.PAGE_BYTES + offset
        damaged = data[:at] + field + data[at + len(field) :]
        assert lookups.find(data, pages.PAGE_BYTES, number, height, keys) == [b"v", b"v"]
        assert lookups.find(damaged, pages.PAGE_BYTES, number, height, keys) == [None, None]


@pytest.mark.parametrize(
    ("node", "what"),
    [
        (struct.pack("=IHH", 5000, 0, 9), "a value that extends past the page"),
        (struct.pack("=IHH", 1, pages.LARGE, 9), "a value that is on other pages"),
        (struct.pack("=IHH", 1, 0, 4090), "a key that extends past the page"),
        (struct.pack("=IHH", 1, 0, 8), "a shorter key"),
    ],
)
def test_invalid_node_falls_back_to_lmdb(lookups: ModuleType, node: bytes, what: str) -> None:
    [key] = stored({b"a"})
    data = bytes(2 * pages.PAGE_BYTES) + pages.page(2, pages.LEAF, [node + key + b"v"])
    assert lookups.find(data, pages.PAGE_BYTES, 2, 1, [key]) == [None], what


def test_missing_page_falls_back_to_lmdb(lookups: ModuleType) -> None:
    keys = stored({b"a"})
    data, root, _ = pages.tree([(keys[0], b"v")], 1, 2)
    assert lookups.find(data, pages.PAGE_BYTES, root + 1, 1, keys) == [None]
    lost = data + pages.page(3, pages.BRANCH, [pages.branch_node(b"", 4)])
    assert lookups.find(lost, pages.PAGE_BYTES, 3, 2, keys) == [None]
    assert lookups.find(data, pages.PAGE_BYTES, root, 0, keys) == [None]


KEYS = [b"key %07d" % (number * 7) for number in range(30_000)]


def stored_id_of(environment: Environment) -> bytes:
    state = ReadSnapshot(environment).find(b"table")
    assert state is not None
    return state.table_id.to_bytes(8, "big")


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Environment]:
    directory: Path = tmp_path_factory.mktemp("lookups")
    environment = dataset.make(directory, "table", KEYS, b"v" * 100)
    yield environment
    environment.close()


def test_lookup_reads_pages_written_by_lmdb(lookups: ModuleType, environment: Environment) -> None:
    """Every key of a three-level tree is found without falling back to LMDB."""
    view = BatchReader(environment)
    table_id = stored_id_of(environment)
    found = lookups.find_in(view, [table_id + key for key in KEYS])
    assert all(value is not None and value.endswith(b"v" * 100) for value in found)
    absent = [table_id + key + b"0" for key in KEYS[:1000]]
    assert lookups.find_in(view, absent) == [None] * 1000
