"""A batch waits only while the clients that have just received a response keep writing."""

import pytest

from regatta.cluster.replica.batch_wait import BatchWait


@pytest.mark.parametrize(
    "counts",
    [[64], [32, 64], [32, 50, 70], [32, 32], [0, 0], [32, 50, 50], [32, 33, 34, 35]],
    ids=["full", "all return", "more", "none returns", "none waits", "stalls", "too many polls"],
)
def test_wait_ends_at_the_last_count(counts: list[int]) -> None:
    wait = BatchWait(64)
    assert [wait.needs_poll(count) for count in counts] == [True] * (len(counts) - 1) + [False]
