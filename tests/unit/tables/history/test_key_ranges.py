"""Ranges of keys are compared as requests select them, and merging never loses a key."""

import pytest

from regatta.tables.history.key_ranges import ALL_KEYS, Keys, Span, covering


@pytest.mark.parametrize(
    ("keys", "overlaps"),
    [
        ((b"a", b"b"), False),
        ((b"a", b"b\0"), True),
        ((b"b", b""), True),
        ((b"d", b""), False),
        ((b"d", b"\0"), False),
        ((b"c", b"c"), False),
        (ALL_KEYS, True),
    ],
)
def test_range_includes_its_start_but_not_its_end(keys: Keys, overlaps: bool) -> None:
    assert Span.of(*keys).overlaps(Span.of(b"b", b"d")) == overlaps


def test_most_similar_keys_are_joined_first() -> None:
    keys = [Span.of(key, b"") for key in (b"a/1", b"a/5", b"m/1", b"m/1", b"z/1")]
    found = covering([*keys, Span.of(b"y", b"\0")], 3)
    assert [(one.low, one.range_end) for one in found] == [
        (b"a/1", b"a/5\0"),
        (b"m/1", b"m/1\0"),
        (b"y", b"\0"),
    ]
    assert covering(keys, 1) == [(b"a/1", b"z/1\0")]
