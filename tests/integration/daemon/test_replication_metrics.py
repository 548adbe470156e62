"""Follower clusters export the values that their alerts expect."""

import math
from collections.abc import Iterator
from pathlib import Path

import pytest

from testing.daemon import Certificate, Daemon
from testing.waiting import wait_until
from tests.integration.daemon.scrape import Metrics, fetch
from tests.integration.replication.clusters import Site, sites, wait_until_followed

pytestmark = pytest.mark.long


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    """Create the nodes of one test, and kill them afterwards."""
    yield from sites(tmp_path, certificate)


def gauges(node: Daemon, *names: str) -> list[float]:
    """Return replication metrics from one scrape."""
    metrics = Metrics(fetch(node, "/metrics").text)
    return [metrics(f"regatta_replication_{name}") for name in names]


def wait_for_intended_lag(node: Daemon) -> None:
    """Wait until a node lags by much more than is overdue."""

    def lags_as_intended() -> bool:
        lag_s, overdue_s = gauges(node, "lag_seconds", "overdue_seconds")
        return overdue_s + 3 < lag_s < math.inf

    wait_until(lags_as_intended, "a lag that is not overdue")


def test_held_table_is_not_overdue_but_stopped_here_and_stalled_below(site: Site) -> None:
    hub = site.member("hub")
    eu = site.member("eu", leaders=(hub,))
    site.start(hub, eu, paris := site.member("paris", leaders=(eu,)))
    prices = site.client(hub).table("prices")
    prices.put("apple", "1")
    wait_until_followed(site.client(paris), "prices")
    site.client(eu).hold()
    prices.put("apple", "2")
    for node, counts in (eu, [1, 0]), (paris, [0, 1]):
        wait_for_intended_lag(node)
        assert gauges(node, "stopped_tables", "stalled_tables") == counts


def test_delay_is_not_overdue_here_or_below(site: Site) -> None:
    hub = site.member("hub")
    us = site.member("us", leaders=(hub,))
    site.start(hub, us, shop := site.member("shop", leaders=(us,)))
    prices = site.client(hub).table("prices")
    prices.put("apple", "1")
    wait_until_followed(site.client(shop), "prices")
    us.kill_9()
    us.flags += ("--replication.delay=1h",)
    us.start()
    wait_until_followed(site.client(shop), "prices")
    prices.put("apple", "2")
    for node in us, shop:
        wait_for_intended_lag(node)
        assert gauges(node, "stopped_tables", "stalled_tables") == [0, 0]
