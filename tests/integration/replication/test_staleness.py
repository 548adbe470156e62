"""Lag counts from the cluster that accepts the writes, and the hub shows it for the whole tree."""

import math
import subprocess
import time

import pytest

from testing.nodes import make_nodes, running
from testing.waiting import wait_until
from tests.integration.daemon.scrape import fetch
from tests.integration.replication.clusters import (
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)

pytestmark = pytest.mark.long


def test_lag_is_never_less_than_the_age_of_a_missing_write(site):
    def check(client):
        for _ in range(20):
            age_s = time.monotonic() - written_s
            status = client.replication()
            assert status.tables[0].lag_s >= age_s
            time.sleep(0.05)  # samples several heartbeats

    hub = site.member("hub")
    eu = site.member("eu", leaders=(hub,))
    edge = site.member("edge", leaders=(eu,))
    site.start(hub, eu, edge, last := site.member("last", leaders=(edge,)))
    there, here, below = map(site.client, (hub, eu, last))
    there.table("table").put("key", "1")
    wait_until_followed(below, "table")
    here.hold()
    there.table("table").put("key", "2")
    written_s = time.monotonic()
    check(below)
    wait_for_state(below, "table", "it is held in cluster eu")
    wait_until(lambda: "stalled_tables 1.0" in fetch(last, "/metrics").text, "the metric")
    for node in eu, edge, last:
        node.restart()
        check(below)
    check(here)
    age_s = time.monotonic() - written_s
    assert min(follower.lag_s for follower in there.replication().followers) >= age_s

    here.release()
    wait_until_followed(below, "table")
    hub.kill_9()
    eu.restart()
    last.restart()
    assert here.replication().tables[0].lag_s == math.inf
    assert "regatta_replication_lag_seconds +Inf" in fetch(last, "/metrics").text
    done = subprocess.run(last.asking("replication", "status"), capture_output=True, text=True)
    assert done.returncode == 1
    assert "unknown" in done.stdout


def test_updates_from_a_replaced_leader_do_not_reduce_the_lag(site):
    hub = site.member("hub", "--maintenance.token=unknown to eu")  # so it keeps accepting writes
    eu = site.member("eu", leaders=(hub,))
    site.start(hub, eu, us := site.member("us", leaders=(hub,)))
    site.start(edge := site.member("edge", leaders=(us,)))
    there, here, below = map(site.client, (hub, eu, edge))
    there.table("table").put("key", "1")
    wait_until_followed(here, "table")
    here.promote(force=True)
    here.table("table").put("key", "2")
    written_s = time.monotonic()
    while time.monotonic() < written_s + 2:  # several heartbeats
        there.table("table").put("key", "lost")
        wait_until_equal(there, below, "table")
    us.flags = (*(flag for flag in us.flags if "leader-address" not in flag), *site.following(eu))
    us.restart()
    wait_until(lambda: below.replication().ancestors == ("eu", "us"), "the new origin")
    for client in below, site.client(us):
        age_s = time.monotonic() - written_s
        assert client.replication().tables[0].lag_s >= age_s


def test_every_node_of_the_hub_shows_the_whole_tree(site):
    def tree(client):
        return [
            (follower.depth, follower.name, follower.role)
            for follower in client.replication().followers
        ]

    (site.directory / "hub").mkdir()
    hub = make_nodes(site.directory / "hub", 3, "--memberlist.cluster-name=hub")
    for node in hub:
        node.certificate = site.certificate
    eu, us = site.member("eu", leaders=(hub[0],)), site.member("us", leaders=(hub[1],))
    with running(hub):
        site.start(eu, us, paris := site.member("paris", leaders=(eu,)))
        clients = list(map(site.client, hub))
        clients[0].table("table").put("key", "1")
        expected = [(1, "eu", "relay"), (2, "paris", "edge"), (1, "us", "edge")]
        for client in clients:
            wait_until(lambda client=client: tree(client) == expected, "the whole tree")
        assert site.client(paris).replication().ancestors == ("hub", "eu")
        wait_until_followed(here := site.client(us), "table")
        here.hold()
        command = hub[2].asking("replication", "status")
        wait_until(lambda: b"1 table held" in subprocess.check_output(command), "the hold")
        hub[1].kill_9()
        assert clients[2].replication().unreachable_nodes == (2,)
        hub[1].start()
