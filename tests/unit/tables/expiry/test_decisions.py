"""The expiry decisions of one node, check by check."""

from collections.abc import Collection

import pytest

from regatta.tables.expiry.decisions import (
    ClusterView,
    Decisions,
    Expiries,
    ExpiryJob,
    beat_ms,
    tolerance_ms,
)
from regatta.tables.expiry.outages import detection_ms

GROUP, START_MS, LATER_MS = 10001, 1_000_000, 10**9
ALL_THERE = ClusterView(1, (1, 2, 3), 3, 0, is_sure=True, made_up_ms={})


class Node:
    """Node 1 of three, which repeatedly checks one table."""

    def __init__(self, alive_ms: int | None = None) -> None:
        self.decisions, self.now_ms = Decisions(alive_ms), START_MS

    def look(
        self,
        leader: int,
        first_ms: int = LATER_MS,
        reachable: Collection[int] = (1, 2, 3),
        ahead_ms: int = 0,
        *,
        is_sure: bool = True,
        reported_ms: int = 0,
    ) -> list[ExpiryJob]:
        self.now_ms += beat_ms
        self.decisions.beat(self.now_ms)
        cluster = ClusterView(1, reachable, 3, ahead_ms, is_sure, {2: reported_ms})
        return self.decisions.look(self.now_ms, cluster, {GROUP: Expiries(first_ms, leader)})


def test_leader_deletes_due_keys() -> None:
    node = Node()
    assert node.look(1, node.now_ms + beat_ms) == []  # within the tolerance
    due_ms = node.now_ms
    (job,) = node.look(1, due_ms)
    assert job == ExpiryJob(GROUP, None, node.now_ms - tolerance_ms)
    assert node.look(1, due_ms) == []  # the job is still running
    assert node.decisions.late_ms(node.now_ms) > 0
    node.decisions.end(job, is_done=False)
    (job,) = node.look(1, due_ms)
    node.decisions.end(job, is_done=True)
    assert node.look(1) == []
    assert node.decisions.late_ms(node.now_ms) == 0


def test_nothing_expires_while_time_is_in_doubt() -> None:
    node = Node()
    assert node.look(1, START_MS, is_sure=False) == []
    assert node.look(1, START_MS, ahead_ms=-10_001) == []
    assert node.decisions.check.is_wrong
    assert node.look(1, START_MS, ahead_ms=-9999) != []
    assert node.look(2, START_MS, ahead_ms=-10_001) == []
    assert not node.decisions.check.is_wrong  # this node leads no table


def test_leader_change_counts_as_short_outage() -> None:
    node = Node()
    node.look(2)
    (job,) = node.look(1)
    assert job.outage is not None
    assert job.outage == (node.now_ms - beat_ms - detection_ms, node.now_ms)
    assert node.decisions.holds(job)
    node.look(0)
    assert not node.decisions.holds(job)


def test_followers_leave_outages_to_leader() -> None:
    node = Node()
    node.look(2)
    node.now_ms += 60_000
    for _ in range(30):
        assert node.look(2) == []
    (job,) = node.look(1)
    assert job.outage is not None
    assert job.outage.length_ms == beat_ms + detection_ms


@pytest.mark.parametrize(
    ("reported_ms", "begin_ms"),
    [
        (START_MS, START_MS - detection_ms),
        (START_MS - 20_000, START_MS - 20_000 - detection_ms),  # the leader had an outage, too
        (0, START_MS - 50_000 - detection_ms),  # the leader knows of no expiry times
        (START_MS + 60_000, START_MS - 50_000 - detection_ms),  # the time has gone backwards
    ],
)
def test_returning_node_trusts_leader_about_outages(reported_ms: int, begin_ms: int) -> None:
    node = Node(alive_ms=START_MS - 50_000)
    assert node.look(2, reported_ms=reported_ms) == []
    assert node.decisions.led_made_up_ms == 0
    (job,) = node.look(1)
    assert job.outage == (begin_ms, node.now_ms)
    assert node.decisions.led_made_up_ms == begin_ms + detection_ms


def test_period_without_ttls_does_not_lengthen_next_outage() -> None:
    node = Node()
    node.decisions.look(START_MS, ALL_THERE, {})
    assert node.decisions.alive_ms == START_MS
    node.look(1)
    node.decisions.look(node.now_ms + beat_ms, ALL_THERE._replace(reachable=[1]), {})
    assert node.decisions.alive_ms == node.now_ms


def test_outage_is_remembered_until_compensated() -> None:
    node = Node(alive_ms=START_MS - 50_000)
    (job,) = node.look(1)
    assert node.decisions.alive_ms == START_MS - 50_000
    node.decisions.end(job, is_done=True)
    node.look(1)
    assert node.decisions.alive_ms == node.now_ms


def test_ttls_set_after_catching_up_have_no_outage() -> None:
    node = Node(alive_ms=0)
    node.decisions.has_caught_up = True
    node.decisions.look(START_MS, ALL_THERE, {})
    assert node.look(1) == []


def test_table_seen_soon_after_start_shares_outage() -> None:
    node = Node(alive_ms=0)
    node.decisions.look(START_MS, ALL_THERE, {})
    (job,) = node.look(1)
    assert job.outage is not None
    assert job.outage.begin_ms == 0
    node = Node()  # a new node, which had no tables
    assert node.look(1) == []
