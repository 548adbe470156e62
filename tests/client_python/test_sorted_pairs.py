"""Pairs in a dict whose ranges can be deleted."""

import random

from regatta_client.sorted_pairs import SortedPairs
from regatta_client.values import includes

ONE_WAY = True


def test_ranges_are_deleted_from_a_dict() -> None:
    chance = random.Random(5)
    pairs, expected = SortedPairs(), {}
    for first in range(0, 6000, 300):
        page = {b"%04d" % number: b"" for number in range(first, first + 300)}
        pairs.extend(page)
        expected |= page
    for step in range(3000):
        key = b"%04d" % chance.randrange(9000)
        if step % 20:
            pairs.put(key, b"%d" % step)
            expected[key] = b"%d" % step
            continue
        range_end = chance.choice([b"", key[:2] + b"9", b"%04d" % (int(key) + 50), key[:1]])
        if step % 1000 == 0:
            range_end = b"\0"  # no end
        gone = sorted(one for one in expected if includes((key, range_end), one))
        assert [one for keys in pairs.delete(key, range_end) for one in keys] == gone
        expected = {key: value for key, value in expected.items() if key not in gone}
        assert pairs.by_key == expected
    assert [key for keys in pairs.delete(b"", b"\0") for key in keys] == sorted(expected)
    assert not pairs.by_key
