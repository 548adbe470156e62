"""All nodes agree on the cluster time for weeks, whatever their system clocks do."""

import pytest

from regatta.cluster.replica.cluster_time import (
    ClusterTime,
    differs_ms_max,
    doubt_ms_max,
    first_messages,
)

BEGIN_MS, DAY_MS, STEP_MS = 1_800_000_000_000, 86_400_000, 60_000


class Clock:
    """A machine's clocks. The monotonic clock drifts at its own rate."""

    def __init__(self, drift: float = 0.0) -> None:
        self.drift, self.now_ms, self.error_ms = drift, 0, 0
        self.offset_ms, self.is_set = 0, False

    @property
    def steady_ms(self) -> int:
        return int(self.now_ms * (1 + self.drift))

    @property
    def machine_ms(self) -> int:
        return BEGIN_MS + self.now_ms + self.error_ms

    @property
    def time_ms(self) -> int:
        return self.steady_ms + self.offset_ms


def followed() -> tuple[Clock, ClusterTime]:
    """Return a node that has learned the correct time from a leader."""
    clock = Clock()
    time = ClusterTime(clock)
    for _ in range(first_messages):
        assert not clock.is_set
        time.hear(2, clock.machine_ms, leads=True)
    return clock, time


@pytest.mark.long
def test_drifting_clocks_stay_synchronized_and_correct() -> None:
    clocks = [Clock(200e-6), Clock(-200e-6), Clock()]
    times = [ClusterTime(clock) for clock in clocks]
    for now_ms in range(0, 30 * DAY_MS, STEP_MS):
        leader = now_ms // (5 * DAY_MS) % 3
        for clock in clocks:
            clock.now_ms = now_ms
        for node, time in enumerate(times):
            reported_ms = time.time_to_report(
                [number for number in range(3) if number != node], leads=node == leader
            )
            for other in times:
                if other is not time:
                    other.hear(node, reported_ms, leads=node == leader)
        if now_ms > 10 * STEP_MS:
            assert max(clock.time_ms for clock in clocks) - clocks[leader].time_ms < 100
            assert all(abs(time.ahead_ms) < differs_ms_max / 10 for time in times)


def test_system_clock_jump_does_not_change_cluster_time() -> None:
    clock, time = followed()
    clock.error_ms = DAY_MS
    time.lead()
    assert (clock.time_ms, time.ahead_ms) == (BEGIN_MS, -DAY_MS)


def test_differing_leader_time_is_accepted_only_if_it_persists() -> None:
    clock, time = followed()
    for passed_ms in range(0, doubt_ms_max, 1000):
        clock.now_ms = passed_ms
        time.hear(2, clock.machine_ms - 60_000, leads=True)
        assert not time.is_sure
        assert clock.time_ms == clock.machine_ms
    time.hear(2, clock.machine_ms, leads=True)
    assert time.is_sure
    for _ in range(2):
        time.hear(2, clock.machine_ms - 60_000, leads=True)
        clock.now_ms += doubt_ms_max
    time.hear(2, clock.machine_ms - 60_000, leads=True)
    assert time.is_sure
    assert time.ahead_ms == -60_000


def test_new_leader_hears_from_majority_before_setting_time() -> None:
    clock = Clock()
    time = ClusterTime(clock)
    assert time.time_to_report([2, 3, 4, 5], leads=True) == 0
    time.hear(2, 0, leads=False)
    assert time.time_to_report([2, 3, 4, 5], leads=True) == 0
    time.hear(3, 0, leads=False)
    assert time.time_to_report([2, 3, 4, 5], leads=True) == BEGIN_MS


def test_restart_resumes_cluster_time_but_corrects_drift() -> None:
    clock = Clock()
    clock.now_ms = DAY_MS
    time = ClusterTime(clock)
    time.go_on(BEGIN_MS + 17_000, 0)
    assert time.ahead_ms == 0
    time.go_on(BEGIN_MS + 3_600_000, 0)
    assert time.ahead_ms == 3_600_000
