"""The order in which a node campaigns in its groups, and in how many at once."""

from itertools import count
from typing import cast

import pytest

from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.elections import Elections, begun_max, given_up_ticks
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import Replica
from regatta.raft import ConfState, Role

NODES = (1, 2, 3)
GROUP_COUNT = 3 * 2 * begun_max  # each node goes first in twice as many as it may run at once


class Group:
    """A fake replica and core whose campaigns never finish."""

    conf_state, failure = ConfState(NODES), ""

    def __init__(self, number: int) -> None:
        self.id, self.core = number, self
        self.leader, self.term, self.role = 0, 1, Role.FOLLOWER

    def campaign(self) -> None:
        self.role = Role.PRE_CANDIDATE


class Handler:
    """A fake ReadyHandler that runs each step at once."""

    def schedule(self, group: Group) -> None:
        pass

    def attempt(self, _: Group, step: object) -> object:
        return step() if callable(step) else None


@pytest.fixture
def groups() -> list[Group]:
    return [Group(number) for number in range(GROUP_COUNT)]


@pytest.fixture
def elections(groups: list[Group]) -> Elections:
    """Return the elections of node 1, which campaigns first in a third of the groups."""
    conditions = Conditions(1, lambda _: True)
    found = Elections(cast("ReadyHandler", Handler()), 1, conditions)
    for group in groups:
        found.add(cast("Replica", group))
    return found


def candidates(groups: list[Group]) -> list[Group]:
    return [group for group in groups if group.role != Role.FOLLOWER]


def test_concurrent_campaigns_are_limited_and_own_groups_come_first(
    groups: list[Group], elections: Elections
) -> None:
    own = GROUP_COUNT // 3
    for done in count(0, begun_max):
        for _ in range(given_up_ticks - 1):
            elections.tick(1)
        tried = candidates(groups)
        assert len(tried) == min(done + begun_max, GROUP_COUNT)
        assert len({group.id % 3 for group in tried}) == -(-len(tried) // own)
        if len(tried) == GROUP_COUNT:
            return
        for group in tried:
            group.leader = 1


def test_stuck_campaign_frees_its_slot(groups: list[Group], elections: Elections) -> None:
    for _ in range(2 * given_up_ticks):
        elections.tick(1)
    assert len(candidates(groups)) == 2 * begun_max


def test_existing_leader_is_not_deposed(groups: list[Group], elections: Elections) -> None:
    for group in groups:
        group.leader = 2
    while elections:
        elections.tick(1)
    assert candidates(groups) == []
