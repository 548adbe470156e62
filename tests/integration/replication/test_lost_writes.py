"""A follower keeps the writes that a recovery has lost, whichever way its tables are reloaded."""

import shutil

import pytest

from regatta.storage.revision_floors import SHORT_CLOCK
from testing.unknown_groups import GROUPS, put_with
from testing.waiting import wait_until
from tests.integration.replication.clusters import (
    problem_of,
    rewind,
    start_chain,
    state_of,
    swap,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)
from tests.integration.replication.directories import copy_directories, recover

pytestmark = pytest.mark.long
# The survivor has the first, and lacks the others. The last one is created again.
NAMES = "survived", "gone", "recreated"


class Loss:
    """A hub whose last writes have reached the follower `us`, but not the follower `eu`."""

    def __init__(self, site, hub):
        self.site, self.hub, self.eu = site, hub, site.member("eu", leaders=(hub,))
        self.us = site.member("us", leaders=(hub, self.eu))
        self.there, self.beside, self.here = map(site.client, (hub, self.eu, self.us))
        self.there.table("survived").put("kept", "1")
        site.start(self.eu, self.us)
        wait_until_followed(self.beside, "survived")
        self.eu.stop()
        copy_directories(hub, site.directory / "survivor")
        for name in NAMES:
            self.there.table(name).put("lost", "1")
            wait_until_followed(self.here, name)

    def recover(self):
        self.hub.kill_9()
        shutil.rmtree(self.hub.directory)
        (self.site.directory / "survivor").rename(self.hub.directory)
        recover(self.hub)
        self.hub.start()
        self.there.table("recreated").put("new", "1")

    def start_eu(self):
        self.eu.start()
        wait_until_followed(self.beside, "survived", "recreated")

    def check_rewind(self):
        for name in NAMES:
            wait_for_state(self.here, name, "changes that the leader has lost")
        saved = {(table["table"], table["key"]) for table in rewind(self.us)}
        assert {(name, "lost") for name in NAMES} <= saved
        for name in "survived", "recreated":
            assert b"lost" not in [one.key for one in wait_until_equal(self.there, self.here, name)]
        self.there.tables.delete("recreated")  # later deletions are not in doubt
        wait_for_state(self.here, "recreated", "kept for a day")


def start_loss(site, *flags):
    site.start(hub := site.member("hub", *flags))
    return Loss(site, hub)


def test_net_release_keeps_lost_writes(site):
    loss = start_loss(site)
    loss.here.hold()
    loss.recover()
    wait_for_state(loss.here, "gone", "changes that the leader has lost")
    loss.here.release(net=True)
    loss.check_rewind()


def test_interrupted_copy_keeps_lost_writes(site):
    loss = start_loss(site, "--replication.max-send-bytes-per-second=100000")
    for name in "survived", "recreated":
        swap(loss.there.table(name))
        wait_until(lambda name=name: "being copied" in state_of(loss.here, name), "the copy")
    loss.recover()
    loss.check_rewind()


def test_follower_of_another_follower_keeps_lost_writes(site):
    loss = start_loss(site)
    loss.us.stop()
    loss.recover()
    loss.start_eu()
    both, only = site.following(loss.hub, loss.eu)[0], site.following(loss.eu)[0]
    loss.us.flags = tuple(only if flag == both else flag for flag in loss.us.flags)
    loss.us.start()
    loss.check_rewind()


@pytest.mark.parametrize(
    "steps", ["recovery", "switchover", "switchover switchover", "switchover recovery"]
)
def test_follower_keeps_lost_writes_if_it_misses_further_changes_of_the_leader(site, steps):
    loss = start_loss(site)
    loss.us.stop()
    loss.recover()
    loss.start_eu()
    leader, follower = loss.hub, loss.eu
    for step in steps.split():
        if step == "switchover":
            site.client(follower).switchover()
            leader, follower = follower, leader
        else:
            leader.kill_9()
            recover(leader)
            leader.start()
        wait_until_followed(site.client(follower), "survived", "recreated")
    loss.there = site.client(leader)
    loss.us.start()
    loss.check_rewind()


def test_follower_keeps_lost_writes_whose_revisions_are_ahead_of_the_clock(site, tmp_path):
    first = site.member("first")
    site.start(first, hub := site.member("hub", leaders=(first,)))
    before, promoted = site.client(first), site.client(hub)
    before.table("table").put("key", "1")
    (backup := tmp_path / "backup").mkdir()
    before.backup(backup)
    before.restore(backup)
    wait_until_equal(before, promoted, "table")
    wait_until_followed(promoted, "table")
    first.kill_9()
    wait_until(lambda: problem_of(promoted), "the loss of the connection")
    promoted.promote()
    loss = Loss(site, hub)
    assert loss.here.table("gone").get("lost").mod_revision > SHORT_CLOCK.now()
    loss.recover()
    loss.check_rewind()


@pytest.mark.parametrize("name", GROUPS)
def test_transaction_that_protobuf_rejects_is_rewound(site, name):
    (hub, eu), _ = start_chain(site, (), ())
    eu.stop()
    put_with(GROUPS[name], hub, b"table")
    hub.kill_9()
    eu.start()
    (here := site.client(eu)).promote(force=True)
    here.table("table").put("key", "new")
    hub.flags += tuple(site.following(eu))
    hub.start()
    wait_for_state(there := site.client(hub), "table", "which has it up to revision")
    wait_until(lambda: not problem_of(there), "the connection")
    assert [table["key"] for table in rewind(hub)] == ["odd"]
    assert [pair.value for pair in wait_until_equal(here, there, "table")] == [b"new"]
