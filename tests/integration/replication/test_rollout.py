"""A held or delayed region never sees a value that was corrected in time."""

import subprocess
import time

import pytest

from regatta_client import FailedPrecondition, Unavailable
from testing.waiting import wait_until
from tests.integration.replication.clusters import (
    SHORT_LOG,
    compact_beyond,
    content,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)

pytestmark = pytest.mark.long
DELAY_S = 2


def test_net_release_skips_corrected_values_in_the_region_and_below(site):
    hub = site.member("hub")
    us = site.member("us", leaders=(hub,))
    site.start(hub, us, edge := site.member("edge", leaders=(us,)))
    there, here, below = map(site.client, (hub, us, edge))
    prices = there.table("prices")
    prices.put("deleted", "1")
    good = prices.put("apple", "1").revision
    there.table("unchanged").put("key", "1")
    wait_until_followed(below, "prices", "unchanged")
    assert here.hold() == 2
    with (
        here.table("prices").watch(since=good, state=True) as near,
        below.table("prices").watch(since=good, state=True) as far,
        here.table("unchanged").watch() as plain,
    ):
        prices.put("apple", "bad")
        prices.rollback(good)
        prices.delete("deleted")
        prices.put("pear", "2")
        assert here.release(net=True) == 2
        assert len(wait_until_equal(there, below, "prices")) == 2
        prices.put("last", "3")
        for watch in near, far:
            while (change := next(watch)).key != b"last":
                assert change.value != b"bad"
        there.table("unchanged").put("key", "2")
        assert next(plain).value == b"2"
    assert here.release(net=True) == 0


def test_net_release_is_refused_below_a_held_table(site):
    hub = site.member("hub")
    us = site.member("us", leaders=(hub,))
    site.start(hub, us, edge := site.member("edge", leaders=(us,)))
    there, here, below = map(site.client, (hub, us, edge))
    there.table("prices").put("apple", "1")
    wait_until_followed(below, "prices")
    below.hold()
    here.table("prices").put("apple", "bad")
    here.hold()
    there.table("prices").put("apple", "1")
    with pytest.raises(Unavailable, match=r"nothing was released.*held in cluster us"):
        site.client(edge, timeout_s=6).release(net=True)
    assert below.table("prices")["apple"] == b"1"


def test_hold_warns_about_tables_with_ttls(site):
    hub = site.member("hub")
    site.start(hub, us := site.member("us", leaders=(hub,)))
    there = site.client(hub)
    there.table("locks").put("key", "1", ttl_s=3600)
    there.table("prices").put("key", "1")
    wait_until_followed(site.client(us), "locks", "prices")
    done = subprocess.run(us.asking("replication", "hold"), capture_output=True, text=True)
    assert done.stdout == "2 tables held\n"
    [warning] = done.stderr.splitlines()
    assert "table locks has keys with a TTL" in warning


def test_no_change_arrives_before_the_delay_even_in_a_copy(site):
    def arrives_late(key, before_s):
        for client in here, below:
            wait_until(
                lambda client=client: key in [one.key for one in content(client, "prices") or ()],
                "the delayed change",
            )
            assert time.monotonic() - before_s >= DELAY_S

    def write(key):
        before_s = time.monotonic()
        return before_s, there.table("prices").put(key, "1").revision

    flags = f"--replication.delay={DELAY_S}s", "--replication.undelayed-tables=lock*"
    hub = site.member("hub", *SHORT_LOG)
    us = site.member("us", *flags, leaders=(hub,))
    site.start(hub, us, edge := site.member("edge", leaders=(us,)))
    there, here, below = map(site.client, (hub, us, edge))
    arrives_late(b"first copy", write(b"first copy")[0])
    before_s, revision = write(b"stream")
    arrives_late(b"stream", before_s)
    with pytest.raises(FailedPrecondition, match="this cluster delays the table"):
        below.table("prices").put("key", "1")
    with below.lock("job"):
        assert not there.lock("job").acquire(0)

    us.kill_9()
    compact_beyond(there.table("prices"), revision)
    us.start()
    arrives_late(b"new copy", write(b"new copy")[0])
    wait_until_equal(there, below, "prices")
    wait_until_followed(below, "prices")
    delays = {table.name: table.delay_s for table in below.replication().tables}
    assert delays == {"locks": 0, "prices": DELAY_S}


def test_delayed_region_is_held_in_time_and_never_sees_the_bad_value(site):
    hub = site.member("hub")
    us = site.member("us", leaders=(hub,))
    site.start(hub, us)
    there, here = site.client(hub), site.client(us)
    good = there.table("prices").put("apple", "1").revision
    wait_until_followed(here, "prices")
    us.flags += ("--replication.delay=1h",)
    us.restart()
    there.table("prices").put("apple", "bad")
    wait_until(lambda: here.replication().tables[0].leader_revision > good, "the news")
    here.hold()
    there.table("prices").rollback(good)
    assert here.release(net=True) == 1
    wait_for_state(here, "prices", "the copy is delayed")
    assert here.table("prices")["apple"] == b"1"
    us.flags += ("--replication.delay=1s",)
    us.restart()
    wait_until_equal(there, here, "prices")
    assert [change.after.value for change in here.table("prices").history("apple")].count(
        b"bad"
    ) == 0
    assert "locks do not work" in us.stderr
