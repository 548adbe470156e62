"""The judges of the fight for locks must notice what must not be."""

import pytest

from tests.faults.nemesis.lock_contention import (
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


def test_a_fight_as_it_should_be_has_no_problems() -> None:
    assert not [*judge_tokens(GOOD), *judge_writes(GOOD), *judge_losses(GOOD)]
    assert [(last.at_s, held.at_s) for last, held in gaps(GOOD)] == [(1.1, 3.0)]


@pytest.mark.parametrize(
    "more",
    [
        sign(3.5, 3, "held", 8),  # the same token for another one
        sign(3.5, 1, "sure", 5),  # two at once
    ],
)
def test_tokens_belong_to_one_holder_at_a_time(more: Sign) -> None:
    assert len(list(judge_tokens([*GOOD, more]))) == 1


def test_no_write_of_an_old_holder_may_follow_a_newer_one() -> None:
    assert len(list(judge_writes([*GOOD, sign(3.5, 1, "written", 5, 11)]))) == 1


def test_who_can_write_can_renew() -> None:
    writes = [sign(3.1 + number / 10, 2, "written", 8, 10 + number) for number in range(20)]
    lost = sign(5.1, 2, "lost", 8)
    assert len(list(judge_losses([*GOOD, *writes, lost]))) == 1
    assert not list(judge_losses([*GOOD, *writes[:10], lost]))
