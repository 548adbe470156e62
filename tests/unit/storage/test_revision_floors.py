"""Revisions rise through restores, recoveries and promotions, and keep 14 digits for decades."""

import random

import pytest

from regatta.base import limits
from regatta.storage import revision_floors
from regatta.storage.revision_floors import (
    LONG_CLOCK,
    REVISION_BLOCK,
    SHORT_CLOCK,
    RestoreFloor,
    is_jump,
    promoted_floor,
    recovered_floor,
)

START_MS = 1_798_761_600_000  # 2027
DAY_MS = 86_400_000


def restored(revision: int, taken_ms: int) -> int:
    floor = RestoreFloor(taken_ms)
    floor.note(revision, taken_ms)
    return floor.current()


@pytest.mark.parametrize("seed", range(3))
def test_thirty_years_of_weekly_incidents_stay_short(monkeypatch, seed: int) -> None:
    chance, revision = random.Random(seed), 1
    for time_ms in range(START_MS, START_MS + 30 * 365 * DAY_MS, 7 * DAY_MS):
        monkeypatch.setattr(revision_floors, "now_ms", lambda time_ms=time_ms: time_ms)
        revision += chance.randrange(10**9)
        known = revision - chance.randrange(min(revision, 10**8))
        floor = chance.choice(
            [
                restored(known, time_ms - DAY_MS),
                recovered_floor(known, may_be_long=False),
                promoted_floor(known, time_ms, needs_block=False),
            ]
        )
        assert revision < floor < 10**14
        revision = floor


def test_promotions_in_a_row_stay_below_a_later_restore(monkeypatch) -> None:
    monkeypatch.setattr(revision_floors, "now_ms", lambda: START_MS)
    revision = 5
    for _ in range(20):
        before, revision = revision, promoted_floor(revision, START_MS, needs_block=False)
        assert is_jump(before + limits.lost_writes_max, revision)
    assert revision < restored(5, START_MS - DAY_MS)


@pytest.mark.parametrize("revision", [5, 12 * 10**12, SHORT_CLOCK.at(START_MS), 5 * 10**13, 10**15])
def test_follower_that_is_promoted_later_continues_above_the_first(revision: int) -> None:
    first = promoted_floor(revision + 1000, START_MS, needs_block=False)
    assert promoted_floor(revision, START_MS + 60_000, needs_block=False) >= first + 60_000


@pytest.mark.parametrize(("revision", "needs_block"), [(5, False), (12 * 10**12, True)])
def test_promotion_that_version_0_8_must_recognize_takes_a_block(revision, needs_block) -> None:
    floor = promoted_floor(revision, START_MS, needs_block=needs_block)
    assert floor // REVISION_BLOCK == revision // REVISION_BLOCK + 1


@pytest.mark.parametrize("revision", [0, 3 * REVISION_BLOCK, limits.raised_revision_max])
@pytest.mark.parametrize("may_be_long", [False, True])
def test_recovery_skips_billions_of_revisions(revision: int, may_be_long: bool) -> None:
    issued = LONG_CLOCK.now()
    floor = recovered_floor(revision, may_be_long=may_be_long)
    assert revision + 10**9 < floor < 2**53
    assert floor >= issued if may_be_long or revision > 10**14 else floor < 10**14


@pytest.mark.parametrize("clock", [SHORT_CLOCK, LONG_CLOCK])
@pytest.mark.parametrize("revision", [1, 80, 81, 1000, 10**13 + 1])
def test_time_of_a_revision_is_the_first_that_reaches_it(clock, revision: int) -> None:
    time_ms = clock.time_of(revision)
    assert clock.at(time_ms - 1) < revision <= clock.at(time_ms)
