"""The lock checkers detect violations of mutual exclusion, fencing and renewal."""

import pytest

from tests.faults.availability.lock_contention import (
    Sign,
    gaps,
    judge_losses,
    judge_tokens,
    judge_writes,
)


def sign(at_s: float, fighter: int, what: str, token: int, revision: int = 0) -> Sign:
    return Sign(at_s, fighter, "lock", what, token, revision, ttl_s=1.0)


GOOD = [
    sign(1.0, 1, "held", 5),
    sign(1.1, 1, "sure", 5),
    sign(1.1, 1, "written", 5, 6),
    sign(3.0, 2, "held", 8),
    sign(3.1, 2, "sure", 8),
    sign(3.2, 1, "lost", 5),
    sign(3.3, 1, "refused", 5, 9),
    sign(3.4, 2, "written", 8, 10),
]


def test_correct_history_passes() -> None:
    assert not [*judge_tokens(GOOD), *judge_writes(GOOD), *judge_losses(GOOD)]
    assert [(last.at_s, held.at_s) for last, held in gaps(GOOD)] == [(1.1, 3.0)]


@pytest.mark.parametrize(
    "more",
    [
        sign(3.5, 3, "held", 8),  # two clients with the same token
        sign(3.5, 1, "sure", 5),  # two holders at once
    ],
)
def test_second_holder_is_detected(more: Sign) -> None:
    assert len(list(judge_tokens([*GOOD, more]))) == 1


def test_write_by_old_holder_after_takeover_is_detected() -> None:
    assert len(list(judge_writes([*GOOD, sign(3.5, 1, "written", 5, 11)]))) == 1


def test_lock_lost_while_writes_succeed_is_detected() -> None:
    writes = [sign(3.1 + number / 10, 2, "written", 8, 10 + number) for number in range(20)]
    lost = sign(5.1, 2, "lost", 8)
    assert len(list(judge_losses([*GOOD, *writes, lost]))) == 1
    assert not list(judge_losses([*GOOD, *writes[:10], lost]))
