"""A migration reads each key once, and etcd has to count each key only a few times."""

import random
from bisect import bisect_left
from collections.abc import Iterable
from typing import Any

import pytest
from hypothesis import given, settings, strategies as some

from regatta.etcd.migration import paging
from regatta.etcd.migration.errors import MigrationError
from regatta.etcd.pb.rpc_pb2 import RangeResponse
from testing.selection import examples

COUNT = 50_000


class CountingEtcd:
    """Serves ranges of sorted keys, and adds up the work that etcd would do for them."""

    def __init__(self, keys: Iterable[bytes]) -> None:
        self.keys = sorted(set(keys))
        self.call_count = self.counted = 0

    def range(self, key: bytes, range_end: bytes, limit: int, **_: Any) -> RangeResponse:
        first = bisect_left(self.keys, key)
        end = len(self.keys) if range_end == b"\0" else bisect_left(self.keys, range_end)
        assert range_end == b"\0" or range_end > key
        self.call_count += 1
        self.counted += end - first
        pairs = [{"key": found} for found in self.keys[first : min(end, first + limit)]]
        return RangeResponse(kvs=pairs, more=end - first > limit, count=end - first)

    def read(self, key_count: int) -> list[bytes]:
        return [pair.key for page in paging.read_pages(self, 1, key_count) for pair in page]


AWKWARD_KEYS = some.builds(
    lambda prefix, parts: prefix + b"".join(parts),
    some.sampled_from([b"", b"\xff" * 40, b"a" * 1022]),
    some.lists(some.sampled_from([b"\0", b"\1", b"a", b"\xff"]), min_size=1, max_size=5),
)


@settings(max_examples=examples(200), deadline=None)
@given(some.lists(AWKWARD_KEYS, max_size=60), some.integers(1, 5))
def test_every_key_is_read_once_and_in_order(keys: list[bytes], page_keys: int) -> None:
    etcd = CountingEtcd(keys)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(paging, "page_keys_first", page_keys)
        patch.setattr(paging, "page_keys_max", page_keys)
        assert etcd.read(len(etcd.keys)) == etcd.keys


def pod_key(number: int, chance: random.Random) -> bytes:
    return b"/registry/pods/team-%d/web-%s" % (number // 700, chance.randbytes(8).hex().encode())


@pytest.mark.parametrize(
    "key_of",
    [
        pytest.param(lambda number, _: b"key-%d" % number, id="decimal"),
        pytest.param(lambda number, _: number.to_bytes(8), id="binary"),
        pytest.param(lambda _, chance: chance.randbytes(16), id="random"),
        pytest.param(pod_key, id="clustered"),
    ],
)
@pytest.mark.quick_cases(1)
def test_work_per_key_is_bounded(key_of: Any) -> None:
    chance = random.Random(1)
    etcd = CountingEtcd(key_of(number, chance) for number in range(COUNT))
    assert etcd.read(COUNT) == etcd.keys
    assert etcd.counted < 25 * COUNT  # without windows, each key would be counted 100 times
    assert etcd.call_count < COUNT / 25


def test_missing_keys_are_an_error() -> None:
    with pytest.raises(MigrationError, match="etcd counted 3 keys, but returned 2"):
        CountingEtcd([b"a", b"b"]).read(3)
