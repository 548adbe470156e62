"""Pauses between retries, and polling for a condition."""

import pytest

from regatta.base import clock
from regatta.base.waiting import DOWN_TO_HALF, Backoff, poll_until
from testing import virtual_time


def test_backoff_doubles_up_to_its_limit_until_it_is_reset() -> None:
    backoff = Backoff(1.0, 5.0)
    assert [backoff.next_s() for _ in range(5)] == [1, 2, 4, 5, 5]
    backoff.reset()
    assert [backoff.next_s() for _ in range(2)] == [1, 2]


def test_jitter_varies_each_pause_but_not_the_growth() -> None:
    backoff = Backoff(1.0, 8.0, jitter=DOWN_TO_HALF)
    shares = []
    for expected_s in 1, 2, 4, 8, 8, 8:
        assert backoff.current_s == expected_s
        shares.append(backoff.next_s() / expected_s)
    assert all(0.5 <= share <= 1 for share in shares)
    assert len(set(shares)) == len(shares)


def test_jitter_never_exceeds_the_limit() -> None:
    assert Backoff(4.0, 5.0, jitter=(2.0, 3.0)).next_s() == 5


@pytest.mark.parametrize(
    ("true_after_s", "result", "waited_s"),
    [(0, True, 0), (3, True, 4), (4.5, True, 5), (5.5, False, 5)],
)
def test_poll_ends_at_first_true_check_or_at_timeout(
    true_after_s: float, result: bool, waited_s: float
) -> None:
    async def poll() -> tuple[bool, float]:
        begun_s = clock.monotonic()
        found = await poll_until(lambda: clock.monotonic() >= begun_s + true_after_s, 2, 5)
        return found, clock.monotonic() - begun_s

    assert virtual_time.run(poll()) == (result, pytest.approx(waited_s, abs=1e-3))
