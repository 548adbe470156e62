"""The Ticker: who campaigns in a leaderless group, how requests fail, and the age of data."""

from typing import cast

import pytest

from regatta.base.errors import Reason, RegattaError, Unavailable
from regatta.cluster.replica import ticks
from regatta.cluster.replica._cluster_clock import ClusterClock
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.cluster.replica.cluster_time import ClusterTime
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.ticks import Ticker
from regatta.raft import ConfState, MessageType, Role

NODES = (1, 2, 3)


class Core:
    """A fake core without a leader that counts its campaigns."""

    leader, leads, term, last_index, committed = 0, False, 1, 2, 1
    conf_state, role = ConfState(NODES), Role.FOLLOWER

    def __init__(self) -> None:
        self.campaign_count = 0

    def campaign(self) -> None:
        self.campaign_count += 1

    def tick(self, passed: int, heard: int) -> None:
        pass

    def has_ready(self) -> bool:
        return False


class Group:
    """A replica of which only its core matters."""

    id, applied, failure = 10001, 1, ""
    leads = is_held = is_installing = False
    pending = in_doubt = forwarded = ()
    reads = None

    def __init__(self) -> None:
        self.core = Core()
        self.is_asleep = False
        self.proposed: list[object] = []


class Handler:
    """A fake ReadyHandler that runs each step at once and sends nothing."""

    def __init__(self, group: Group) -> None:
        self.replicas, self.woken = [group], list[Group]()
        self.commit_notifier = self
        self.refusals: list[str] = []
        self.by_group: dict[int, Group] = {}

    def fail_pending(self, group: Group, cause: RegattaError) -> None:
        assert (type(cause), cause.reason) == (Unavailable, Reason.NO_LEADER)
        self.refusals.append(str(cause))

    def send(self, group: int, message: object) -> None:
        pass

    def schedule(self, group: Group) -> None:
        if group.is_asleep:
            group.is_asleep = False
            self.woken.append(group)

    def attempt(self, _: Group, step: object) -> object:
        return step() if callable(step) else None


@pytest.mark.parametrize("node", NODES)
@pytest.mark.parametrize(("term", "campaign_count"), [(1, 1), (2, 0)])
def test_node_that_voted_for_another_does_not_campaign(
    node: int, term: int, campaign_count: int
) -> None:
    group, cluster = Group(), ClusterConfig(NODES)
    watch = Ticker(
        cast("ReadyHandler", Handler(group)),
        node,
        cluster,
        lambda: (0, 0),
        ClusterTime(ClusterClock()),
    )
    watch.begin(cast("Replica", group))
    watch.note_alive(1 + node % 3)
    group.core.term = term  # the term of the candidate that it voted for
    for _ in range(cluster.election_ticks - 1):  # one more tick would mark its peers as down
        watch.tick(1, 1)
    assert group.core.campaign_count == campaign_count


def test_requests_fail_when_elections_yield_no_leader() -> None:
    group, cluster = Group(), ClusterConfig(NODES)
    handler = Handler(group)
    group.proposed.append("a write")
    watch = Ticker(
        cast("ReadyHandler", handler), 1, cluster, lambda: (0, 0), ClusterTime(ClusterClock())
    )
    watch.begin(cast("Replica", group))
    for _ in range(3 * cluster.election_ticks):
        watch.tick(1, 1)
    assert handler.refusals == []
    for _ in range(5):
        watch.tick(1, 1)
    assert set(handler.refusals) == {"no node leads the table: no response from nodes 2, 3"}
    group.core.leader = 2
    handler.refusals.clear()
    watch.tick(1, 1)
    group.core.leader = 0
    watch.tick(1, 1)
    assert handler.refusals == []


def test_busy_node_does_not_mark_peers_down() -> None:
    cluster = ClusterConfig(NODES)
    watch = Ticker(
        cast("ReadyHandler", Handler(Group())),
        1,
        cluster,
        lambda: (0, 0),
        ClusterTime(ClusterClock()),
    )
    watch.note_alive(2)
    for _ in range(cluster.election_ticks - 1):
        watch.tick(5 * cluster.election_ticks, 1)
    assert watch.is_reachable(2)
    watch.tick(1, 1)
    assert not watch.is_reachable(2)


def test_data_ages_without_leader_and_while_entries_are_unapplied() -> None:
    group, cluster = Group(), ClusterConfig(NODES)
    watch = Ticker(
        cast("ReadyHandler", Handler(group)),
        1,
        cluster,
        lambda: (0, 0),
        ClusterTime(ClusterClock()),
    )
    group.core.leader = 2
    watch.begin(cast("Replica", group))

    def age_after(ticks: int) -> int:
        for _ in range(ticks):
            watch.note_alive(2)
            watch.tick(1, 1)
        return round(watch.age_s / cluster.tick_s)

    assert age_after(5) == 0
    group.core.leader = 0
    assert age_after(5) == 4
    group.core.leader, group.core.committed = 2, 2  # entry 1 is applied
    assert age_after(5) == 9
    group.applied = 2
    assert age_after(1) == 0
    for _ in range(5):  # an entry is pending at every check, but none for long
        group.core.committed += 1
        assert age_after(1) < 2
        group.applied += 1
    group.applied += 1
    assert age_after(1) == 0
    group.failure = "the replica has stopped"
    assert age_after(5) == 4
    watch.remove(cast("Replica", group))
    assert age_after(1) == 0


def test_data_age_counts_from_last_message_of_failed_leader() -> None:
    group, cluster = Group(), ClusterConfig(NODES)
    watch = Ticker(
        cast("ReadyHandler", Handler(group)),
        1,
        cluster,
        lambda: (0, 0),
        ClusterTime(ClusterClock()),
    )
    group.core.leader = 2
    group.core.forget_leader = lambda: setattr(group.core, "leader", 0)
    watch.begin(cast("Replica", group))
    watch.note_alive(2)
    for _ in range(cluster.election_ticks):
        watch.tick(1, 1)
    assert watch.age_s == cluster.election_ticks * cluster.tick_s


def test_reconnected_node_keeps_groups_it_still_leads() -> None:
    group, cluster = Group(), ClusterConfig(NODES)
    group.leads = True
    handler = Handler(group)
    handler.replicas *= 3 * ticks.given_up_at_once
    sent: list[int] = []
    handler.send = lambda _, message: sent.append(message.type)  # type: ignore[method-assign]
    watch = Ticker(
        cast("ReadyHandler", handler), 1, cluster, lambda: (0, 0), ClusterTime(ClusterClock())
    )
    watch.leadership_transfer.successor_without_quorum = lambda _: 2  # type: ignore[method-assign]
    while MessageType.TIMEOUT_NOW not in sent:
        watch.tick(1, 1)
    assert sent.count(MessageType.TIMEOUT_NOW) == ticks.given_up_at_once
    watch.note_alive(2)
    for _ in range(5):
        watch.tick(1, 1)
    assert sent.count(MessageType.TIMEOUT_NOW) == ticks.given_up_at_once
