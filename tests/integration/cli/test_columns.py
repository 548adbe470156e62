"""Formatting rows as aligned columns."""

import itertools
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given, strategies as some

from regatta.cli.output.columns import aligned, clipped, width_of


@pytest.mark.parametrize(
    ("text", "width"), [("abc", 3), ("äbc", 3), ("a\u0308", 1), ("日本", 4), ("", 0)]
)
def test_width_counts_terminal_columns(text: str, width: int) -> None:
    assert width_of(text) == width


@given(some.text("aä日\u0308", max_size=12), some.integers(1, 12))
def test_truncated_text_fits_and_ends_in_ellipsis(text: str, width: int) -> None:
    cut = clipped(text, width)
    assert width_of(cut) <= width
    assert cut == text or cut.endswith("…")


def test_columns_are_aligned() -> None:
    rows = [("KEY", "VALUE"), ("日本", "1"), ("a", "22")]
    assert list(aligned(rows)) == ["KEY   VALUE", "日本  1", "a     22"]


def test_rows_are_streamed() -> None:
    def rows() -> Iterator[Any]:
        yield from (("a", str(number)) for number in itertools.count())

    assert next(aligned(rows())) == "a  0"
