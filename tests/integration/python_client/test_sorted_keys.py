"""Sorted keys whose ranges can be deleted."""

import random

from regatta_client.sorted_keys import SortedKeys
from regatta_client.values import includes

ONE_WAY = True


def test_range_deletes_match_set_model() -> None:
    chance = random.Random(5)
    keys, expected = SortedKeys(), set()
    for first, end in [(0, 300), (300, 3000), (3000, 3300), (3300, 6000)]:
        page = [b"%04d" % number for number in range(first, end)]
        keys.extend(page)
        expected.update(page)
    for step in range(3000):
        key = b"%04d" % chance.randrange(9000)
        if step % 20:
            if key not in expected:
                keys.add(key)
            expected.add(key)
            continue
        range_end = chance.choice([b"", key[:2] + b"9", b"%04d" % (int(key) + 50), key[:1]])
        if step % 1000 == 0:
            range_end = b"\0"  # no end
        gone = sorted(one for one in expected if includes((key, range_end), one))
        assert [one for found in keys.delete(key, range_end) for one in found] == gone
        expected.difference_update(gone)
    assert [key for found in keys.delete(b"", b"\0") for key in found] == sorted(expected)
    assert not list(keys.delete(b"", b"\0"))
