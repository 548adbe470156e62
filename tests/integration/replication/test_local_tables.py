"""A table stays local through every change of role, and its name does not."""

import pytest

from testing.waiting import wait_until
from tests.integration.kafka.mock_cluster import MockCluster
from tests.integration.replication.clusters import (
    replicated_names,
    run,
    start_chain,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)

pytestmark = pytest.mark.long


@pytest.mark.parametrize("flag", ["--replication.local-tables=own", "--tables.names=own"])
def test_local_table_survives_all_changes_of_role_without_its_flag(site, flag):
    (_, eu, _), (there, here, below) = start_chain(site, (), (flag,), ())
    here.table("own").put("key", "1")
    eu.flags = tuple(one for one in eu.flags if one != flag)
    eu.restart()
    changes = (here, True), (there, False), (here, False), (there, True), (below, False)
    for leader, is_promotion in changes:
        wait_until_followed(leader, "table")
        leader.promote(force=True) if is_promotion else leader.switchover()
        for client in {there, here, below} - {leader}:
            wait_until(lambda client=client: client.replication().leader, "the step down")
            assert replicated_names(leader, client) == ["table"]
        here.table("own").increment("key")
        assert here.replication().local_tables == ("own",)
    assert here.table("own")["key"] == b"6"


def test_new_table_of_the_same_name_is_replicated_but_an_undeleted_one_is_not(site):
    (_, eu), (there, here) = start_chain(site, (), ("--replication.local-tables=new,undeleted",))
    for name in "new", "undeleted":
        here.table(name).put("key", "1")
    here.switchover()
    for name in "new", "undeleted":
        here.tables.delete(name)
    eu.flags = eu.flags[:-1]
    eu.restart()
    wait_until_followed(there, "table")
    there.switchover()
    here.undelete_table("undeleted")
    here.switchover()
    here.table("new").put("key", "2")
    assert replicated_names(here, there) == ["new", "table"]


def test_table_that_a_flag_creates_again_stays_local(site):
    (_, eu), (there, here) = start_chain(site, (), ("--tables.names=own",))
    here.switchover()
    here.tables.delete("own")
    eu.restart()
    here.table("own").put("key", "1")
    assert replicated_names(here, there) == ["table"]


def test_wrong_leader_address_makes_no_table_local_for_good(site):
    (hub, _), (there, here) = start_chain(site, ("--tables.names=table",), ())
    site.start(other := site.member("other", "--tables.names=foreign"))
    flags, hub.flags = hub.flags, (*hub.flags, *site.following(other))
    hub.restart()
    for _ in range(5):  # each takes a heartbeat, so the role is checked in between
        wait_until_followed(there, "foreign")
    hub.flags = flags
    hub.restart()
    assert "table" in replicated_names(there, here)


def test_listed_table_of_a_leader_never_leaves_it(site):
    _, (there, here) = start_chain(site, ("--replication.local-tables=own",), ())
    there.table("own").put("key", "1")
    assert replicated_names(there, here) == ["table"]
    assert here.switchover().table_count == 1


def test_status_names_a_local_table_that_hides_the_leaders(site):
    (_, eu), (there, here) = start_chain(site, (), ("--replication.local-tables=both,own",))
    for client, name in (here, "own"), (here, "both"), (there, "both"):
        client.table(name).put("key", "1")
    wait_until(lambda: here.replication().hiding_tables == ("both",), "the leader's table")
    done = run(eu, "replication", "status")
    assert done.returncode == 0
    assert "table both is local, and hides the leader's table of that name\n" in done.stdout
    assert "table own is local\n" in done.stdout
    there.tables.delete("both")
    wait_until(lambda: not here.replication().hiding_tables, "the deletion")


@pytest.mark.parametrize("flag", ["--tables.names=table", "--kafka.topics=table"])
def test_old_leader_follows_the_tables_that_its_flags_name(site, flag):
    (hub, eu), (there, here) = start_chain(site, (), ())
    here.hold()
    there.table("table").put("lost", "1")
    hub.kill_9()
    here.promote(force=True)
    here.table("table").put("key", "new")
    broker = MockCluster()
    broker.produce("table", [])
    hub.flags += (flag, f"--kafka.brokers={broker.address}", *site.following(eu))
    hub.start()
    wait_for_state(there, "table", "which has it up to revision")
    wait_until(lambda: not there.replication().problem, "the connection")
    assert run(hub, "replication", "rewind", "--yes").returncode == 0
    assert [pair.value for pair in wait_until_equal(here, there, "table")] == [b"new"]
    assert there.replication().local_tables == ()
