"""A comparison goes on to the end of a table, whatever nodes do not say."""

import pytest

from regatta.base import limits
from regatta.tables.consistency.rounds import ComparisonProgress
from regatta.tables.consistency.suspects import ComparedRange, PartDigest

PART = ComparedRange(7, b"c")


@pytest.fixture
def progress() -> ComparisonProgress:
    progress = ComparisonProgress()
    progress.begin(PART)
    return progress


def test_the_next_part_begins_where_one_ended(progress: ComparisonProgress) -> None:
    assert not progress.can_advance()
    progress.advance(PART, PartDigest(5, b"k"))
    assert (progress.can_advance(), progress.has_more, progress.next_key) == (True, True, b"k")
    progress.begin(ComparedRange(9, b"k"))
    progress.advance(PART, PartDigest(5, b"k"))  # late
    assert not progress.can_advance()
    progress.advance(ComparedRange(9, b"k"), PartDigest(5, b""))
    assert not progress.has_more
    assert not progress.is_due(1000)
    assert progress.is_due(0)


@pytest.mark.parametrize("findings", [(b"", b"k"), (b"k", b"")])
def test_a_copy_that_has_lost_its_end_ends_no_round(
    progress: ComparisonProgress, findings: tuple[bytes, bytes]
) -> None:
    for end in findings:
        progress.advance(PART, PartDigest(5, end))
    assert (progress.has_more, progress.next_key) == (True, b"k")


def test_a_damaged_copy_ends_no_round(progress: ComparisonProgress) -> None:
    progress.advance(PART, PartDigest(0, b""))
    assert progress.has_more
    assert not progress.can_advance()


def test_what_nobody_could_read_is_tried_again(
    progress: ComparisonProgress, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "compare_wait_s", 0.0)
    assert (progress.can_advance(), progress.has_more, progress.next_key) == (True, True, b"c")


def test_a_table_whose_copies_differed_is_soon_compared_again(
    progress: ComparisonProgress, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "compare_again_s", 0.0)
    progress.advance(PART, PartDigest(5, b""))
    assert not progress.is_due(1000)
    progress.suspects.evaluate(
        ComparedRange(7, b"c", {1: PartDigest(5, b""), 2: PartDigest(6, b"")}), {1, 2}
    )
    assert progress.is_due(1000)
