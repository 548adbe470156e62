"""While clients write, keys expire in small steps, but faster than new TTLs are set."""

import pytest

from regatta.base import limits
from regatta.tables.expiry.rate_limit import Pace, quiet_s, step_pairs_min


class Node:
    """Expires an unlimited supply of keys; each step takes a given time."""

    def __init__(self) -> None:
        self.now_s, self.entries, self.expiries = 100.0, 0, 0
        self.pace = Pace(lambda: (self.now_s, self.entries, self.expiries))

    def run(self, seconds: float, step_s: float, writes: int, expiries: int = 0) -> list[int]:
        """Return the key count of each step. Each step sees *writes* client writes."""
        steps, end_s = [], self.now_s + seconds
        while self.now_s < end_s:
            steps.append(self.pace.step_pairs())
            self.pace.take(steps[-1])
            self.now_s += step_s
            self.entries += 1 + writes
            self.expiries += expiries
            self.now_s += self.pace.wait_s()
        return steps


def test_steps_are_large_without_client_writes() -> None:
    node = Node()
    assert set(node.run(1, 0.01, writes=0)) == {limits.expiry_step_pairs_max}
    node.run(1, 0.001, writes=1)
    steps = node.run(quiet_s + 1, 0.001, writes=0)
    assert (steps[0], steps[-1]) == (step_pairs_min, limits.expiry_step_pairs_max)


@pytest.mark.parametrize("step_s", [0.0003, 0.005, 0.02])
def test_rate_is_independent_of_step_duration(step_s: float) -> None:
    steps = Node().run(10, step_s, writes=1)
    assert sum(steps) == pytest.approx(10 * limits.expiry_pairs_per_s, rel=0.02)
    assert max(steps[2:]) <= max(step_pairs_min, step_s * limits.expiry_pairs_per_s) + 1


def test_expiry_outpaces_new_ttls() -> None:
    node = Node()
    assert sum(node.run(10, 0.005, writes=1, expiries=500)) > node.expiries
