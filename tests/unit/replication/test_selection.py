"""In a table pattern, * matches any bytes, and no other character is special."""

import random
import re

import pytest

from regatta.replication.selection import TablePatterns


@pytest.mark.long
def test_patterns_match_like_regular_expressions() -> None:
    chance = random.Random(1)
    for _ in range(20_000):
        pattern, name = (bytes(chance.choices(b"ab*?[", k=chance.randrange(6))) for _ in range(2))
        expected = re.fullmatch(b".*".join(map(re.escape, pattern.split(b"*"))), name)
        assert (name in TablePatterns([pattern])) == bool(expected), (pattern, name)


def test_empty_list_selects_all_tables_but_contains_none() -> None:
    assert TablePatterns().selects(b"prices")
    assert b"prices" not in TablePatterns()
    assert not TablePatterns([b"orders"]).selects(b"prices")
