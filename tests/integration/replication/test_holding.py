"""A held table stays unchanged, in its cluster and downstream, until it is released."""

import subprocess

import pytest

from regatta_client import FailedPrecondition, NotFound
from testing.waiting import wait_until
from tests.integration.daemon.scrape import fetch
from tests.integration.replication.clusters import (
    Site,
    content,
    state_of,
    wait_for_state,
    wait_until_equal,
)

pytestmark = pytest.mark.long


def test_hold_survives_restart_and_restore_while_other_tables_replicate(site: Site) -> None:
    core = site.node("core")
    region = site.node("region", leaders=(core,))
    site.start(core, region, edge := site.node("edge", leaders=(region,)))
    there, here, below = (site.client(node) for node in (core, region, edge))

    def pass_a_write(value: str) -> None:
        there.table("free").put("key", value)
        wait_until_equal(there, below, "free")

    def run(*arguments: str) -> bytes:
        return subprocess.run(region.asking("replication", *arguments), capture_output=True).stdout

    there.table("prices").put("key", "right")
    before = wait_until_equal(there, below, "prices")
    assert run("hold", "prices") == run("hold", "prices", "prices") == b"1 table held\n"
    there.table("prices").put("key", "wrong")
    pass_a_write("1")
    for client in here, below:
        with pytest.raises(FailedPrecondition, match="nothing was written: the table is held"):
            client.table("prices").put("key", "other")
    region.kill_9()
    region.start()
    (backup := site.directory / "backup").mkdir()
    there.backup(backup, tables=["prices"])
    there.restore(backup)
    pass_a_write("2")
    wait_for_state(here, "prices", "is held")
    wait_until(lambda: "stopped_tables 1.0" in fetch(region, "/metrics").text, "the metric")
    assert content(here, "prices") == content(below, "prices") == before
    assert run("release") == b"1 table released\n"
    assert wait_until_equal(there, below, "prices") != before
    wait_until(lambda: state_of(here, "prices") == "", "the release")
    wait_until(lambda: "stopped_tables 0.0" in fetch(region, "/metrics").text, "the metric")
    assert "replication of table prices will be retried" not in region.stderr


def test_only_replicated_tables_can_be_held(site: Site) -> None:
    core = site.node("core")
    region = site.node("region", "--replication.local-tables=own", leaders=(core,))
    site.start(core, region)
    there, here = site.client(core), site.client(region)
    there.table("prices").put("key", "1")
    here.table("own").put("key", "1")
    wait_until_equal(there, here, "prices")
    with pytest.raises(FailedPrecondition, match="connect to a follower"):
        there.hold()
    with pytest.raises(FailedPrecondition, match="table own is not a complete copy"):
        here.hold("prices", "own")
    with pytest.raises(NotFound, match="misspelt"):
        here.hold("prices", "misspelt")
    assert state_of(here, "prices") == ""
    assert here.hold() == 1
