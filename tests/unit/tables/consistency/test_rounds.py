"""A comparison round reaches the end of the table even if digests are missing."""

import pytest

from regatta.base import limits
from regatta.tables.consistency.rounds import ComparisonProgress
from regatta.tables.consistency.suspects import ComparedRange, PartDigest

PART = ComparedRange(7, b"c", (1, 2))


@pytest.fixture
def progress() -> ComparisonProgress:
    progress = ComparisonProgress()
    progress.begin(PART)
    return progress


def test_next_part_begins_where_previous_ended(progress: ComparisonProgress) -> None:
    assert not progress.can_advance()
    progress.advance(PART, PartDigest(5, b"k"))
    assert (progress.can_advance(), progress.has_more, progress.next_key) == (True, True, b"k")
    progress.begin(ComparedRange(9, b"k", (1, 2)))
    progress.advance(PART, PartDigest(5, b"k"))  # a late digest of the previous part
    assert not progress.can_advance()
    progress.advance(ComparedRange(9, b"k", (1, 2)), PartDigest(5, b""))
    assert not progress.has_more
    assert not progress.is_due(1000)
    assert progress.is_due(0)


@pytest.mark.parametrize("findings", [(b"", b"k"), (b"k", b"")])
def test_truncated_replica_does_not_end_round(
    progress: ComparisonProgress, findings: tuple[bytes, bytes]
) -> None:
    for end in findings:
        progress.advance(PART, PartDigest(5, end))
    assert (progress.has_more, progress.next_key) == (True, b"k")


def test_damaged_replica_does_not_end_round(progress: ComparisonProgress) -> None:
    progress.advance(PART, PartDigest(0, b""))
    assert progress.has_more
    assert not progress.can_advance()


def test_part_without_digests_is_retried(
    progress: ComparisonProgress, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "compare_wait_s", 0.0)
    assert (progress.can_advance(), progress.has_more, progress.next_key) == (True, True, b"c")


def test_table_with_differing_replicas_is_compared_again_sooner(
    progress: ComparisonProgress, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "compare_again_s", 0.0)
    progress.advance(PART, PartDigest(5, b""))
    assert not progress.is_due(1000)
    progress.suspects.evaluate(
        ComparedRange(7, b"c", (1, 2), {1: PartDigest(5, b""), 2: PartDigest(6, b"")}), {1, 2}
    )
    assert progress.is_due(1000)
