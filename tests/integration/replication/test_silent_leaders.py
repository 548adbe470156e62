"""Forwarded writes while one node of the leader cluster is unresponsive."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import TouchRequest, TouchResponse
from regatta_client import Unavailable
from testing.daemon import Daemon, unary
from testing.nodes import cluster
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, sites, standing_still, wait_until_equal

pytestmark = pytest.mark.long
HOUR_S = 3600


@pytest.fixture
def leaders(tmp_path: Path) -> Iterator[list[Daemon]]:
    with cluster(tmp_path, short_elections=False) as nodes:
        yield nodes


@pytest.fixture
def site(tmp_path: Path, leaders: list[Daemon]) -> Iterator[Site]:
    yield from sites(tmp_path, leaders[0].certificate)


def test_follower_fails_over_from_unresponsive_node_and_retries_only_touches(
    site: Site, leaders: list[Daemon]
) -> None:
    follower = site.node("follower", leaders=tuple(leaders))
    site.start(follower)
    hub, edge = site.client(*leaders[1:]), site.client(follower)
    hub.table("table").put("lease", "", ttl_s=HOUR_S)
    wait_until_equal(hub, edge, "table")
    table = edge.table("table")
    called = edge.replication().leader
    silent = next(node for node in leaders if called.endswith(f":{node.port}"))
    with ThreadPoolExecutor() as pool, standing_still(silent):
        step = pool.submit(table.increment, "counter")
        with follower.channel() as channel:  # our client would retry by itself
            touch = unary(channel, "regatta.v1.KV", "Touch", TouchResponse)
            assert touch(TouchRequest(table=b"table", key=b"lease", ttl_ms=1000)).touched == 1
        error = step.exception()
        assert edge.replication().leader != called
        assert table.put("later", "").revision
        if error is not None:  # otherwise the node was already suspected, and the write waited
            assert isinstance(error, Unavailable)
            assert "the node has stopped responding: a write may still take effect" in error.text
        assert ("counter" in table) == (error is None)
    wait_until(lambda: "has stopped responding" in follower.stderr, "the reason in the log")
