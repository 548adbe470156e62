"""Any sequence of changes of role ends with one writer, and the status shows every other state."""

import json
import math
import signal
import subprocess
import time

import pytest

from regatta.pb.following_pb2 import ReportRequest
from regatta.replication.follower_node import NO_RESPONSE
from regatta.replication.leader_connection import SERVICE
from regatta_client import FailedPrecondition, Unavailable, Unimplemented
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.auth import files
from tests.integration.daemon.scrape import scrape
from tests.integration.replication.clusters import (
    content,
    run,
    standing_still,
    start_chain,
    wait_for_error,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)
from tests.integration.replication.directories import copy_directories, put_back, recover
from tests.integration.replication.interruptions import SlowLinks

pytestmark = pytest.mark.long


def test_interrupted_switch_back_is_reported_and_completes_by_itself(site):
    links = SlowLinks(site)
    site.start(hub := links.hub, eu := links.eu)
    there, here = site.client(hub), site.client(eu)
    there.table("table").put("key", "1")
    here.switchover()
    assert run(eu, "replication", "status").stdout.startswith("this cluster has taken over")
    links.kill_during_switchover(former=eu, successor=hub)
    wait_for_error(here, "no cluster is known to accept writes")
    assert here.replication().role == "handing over"
    with pytest.raises(Unimplemented, match="follower"):
        here.tables.delete("table")
    assert scrape(eu)("regatta_replication_no_writer") == 1
    assert run(eu, "status", "--all").returncode == 1
    hub.start()
    wait_until_followed(here, "table")
    here.table("table").put("key", "2")
    assert [client.replication().role for client in (there, here)] == ["leader", "follower"]
    assert [run(node, "status", "--all").returncode for node in (hub, eu)] == [0, 0]


def test_late_report_counts_as_lag_during_a_hand_over(site):
    def listed_lag_s():
        report = ReportRequest(own={"name": "late"}, origin_time_ms=int((time.time() - 100) * 1000))
        with hub.channel() as channel:
            channel.unary_unary(f"{SERVICE}/Report")(report.SerializeToString(), TIMEOUT_S)
        followers = site.client(hub).replication().followers
        return next(follower.lag_s for follower in followers if follower.name == "late")

    links = SlowLinks(site)
    site.start(hub := links.hub, links.eu)
    site.client(hub).table("table").put("key", "1")
    links.kill_during_switchover(former=hub, successor=links.eu)
    assert 99 < listed_lag_s() < math.inf
    hub.restart()
    assert listed_lag_s() == math.inf


def test_delayed_follower_keeps_following_during_a_hand_over(site):
    links = SlowLinks(site)
    site.start(hub := links.hub, links.eu)
    site.client(hub).table("table").put("key", "1")
    site.start(late := site.member("late", "--replication.delay=1s", leaders=(hub,)))
    wait_until_equal(site.client(hub), site.client(late), "table")
    late.kill_9()
    site.client(hub).table("table").put("key", "2")
    links.kill_during_switchover(former=hub, successor=links.eu)
    late.start()
    wait_until_equal(site.client(hub), site.client(late), "table")


def test_options_that_were_set_just_before_a_switchover_move_along(site):
    _, (first, _, last) = start_chain(site, (), (), ())
    for number, (leader, successor) in enumerate([(first, last), (last, first)] * 3, 10):
        leader.tables.set_quota("table", max_keys=number)
        successor.switchover()
        assert [quota.max_keys for quota in successor.tables.quotas()] == [number]


def test_old_leader_steps_down_although_the_promoted_cluster_has_handed_over(site):
    (hub, *_), (there, here, below) = start_chain(site, (), (), ())
    hub.kill_9()
    here.promote(force=True)
    below.switchover()
    hub.start()
    below.table("table").put("new", "1")
    wait_until_equal(below, there, "table")
    assert there.replication().role == "replaced"


def test_leader_that_has_forgotten_its_hand_over_steps_down(site):
    (hub, eu), (there, here) = start_chain(site, (), ())
    copy_directories(hub, site.directory / "copy")
    wait_until_followed(here, "table")
    here.switchover()
    here.table("table").put("new", "1")
    with standing_still(eu):
        put_back(hub, site.directory / "copy")
        there.table("table").put("lost", "1")
    wait_for_state(there, "table", "regatta replication rewind")
    wait_until(lambda: not there.replication().problem, "the connection")
    assert run(hub, "replication", "rewind", "--yes", "--save=lost").returncode == 0
    assert '"key": "lost"' in (hub.directory / "lost").read_text()
    assert [pair.key for pair in wait_until_equal(here, there, "table")] == [b"key", b"new"]
    assert there.switchover().table_count == 1


def test_generation_before_two_switchovers_is_not_followed_and_ends(site):
    (hub, eu, edge), (there, here, below) = start_chain(site, (), (), ())
    copy_directories(hub, site.directory / "copy")
    for client in here, below:
        wait_until_followed(client, "table")
        client.switchover()
    here.table("table").put("new", "1")
    edge.kill_9()
    put_back(hub, site.directory / "copy")
    eu.wait_for_line("it does not know of the last switchover")
    with pytest.raises(Unavailable):
        here.table("table").put("misrouted", "1")
    edge.start()
    assert [pair.key for pair in wait_until_equal(below, there, "table")] == [b"key", b"new"]
    assert there.replication().role == "replaced"


def test_follower_that_has_never_led_rejects_an_ended_generation(site):
    (hub, eu), (_, here) = start_chain(site, (), ())
    copy_directories(hub, site.directory / "copy")
    site.start(edge := site.member("edge", leaders=(hub,)))
    wait_until_followed(here, "table")
    here.switchover()
    here.table("later").put("key", "1")
    wait_until_followed(below := site.client(edge), "later")
    eu.kill_9()
    put_back(hub, site.directory / "copy")
    edge.wait_for_line("it does not know of the last switchover")
    with pytest.raises(Unavailable):
        below.table("table").put("misrouted", "1")
    eu.start()
    here.table("table").put("new", "1")
    assert [pair.key for pair in wait_until_equal(here, below, "table")] == [b"key", b"new"]


def test_leader_reports_a_former_leader_that_has_lost_its_directories(site):
    (hub, eu), (there, here) = start_chain(site, (), ())
    here.switchover()
    put_back(hub, None)
    wait_for_error(here, "two clusters accept writes")
    hub.flags += site.following(eu)
    hub.restart()
    wait_until_followed(there, "table")
    wait_until(lambda: not here.status().errors, "a healthy leader")


@pytest.mark.parametrize("change", ["create", "hold"])
def test_change_during_the_check_of_the_successor_leaves_a_writer(site, change):
    links = SlowLinks(site)
    links.eu.flags += ("--replication.tables=table",)
    site.start(links.hub, links.eu)
    there, here = site.client(links.hub), site.client(links.eu)
    there.table("table").put("key", "1")
    wait_until_followed(here, "table")
    with links.checking_successor() as switching:
        there.tables.create("other") if change == "create" else here.hold()
        there.table("table").put("key", "2")
    assert isinstance(switching.exception(), FailedPrecondition) == (change == "create")
    assert there.table("table").increment("key") == 3


def test_both_writers_are_unhealthy_until_the_old_leader_follows(site):
    subjects = {
        "eu": files.subject([{"rights": "read"}], "eu"),
        "operator": files.subject(files.GRANTS["operator"], "operator"),
    }
    acl = f"--api.access-filename={files.write(site.directory / 'acl.yaml', subjects)}"
    flags = (acl,), ("--replication.token=eu",)
    (hub, eu), clients = start_chain(site, *flags, token="operator")
    clients[1].promote(force=True)
    for node in hub, eu:
        wait_until(lambda node=node: scrape(node)("regatta_replication_two_writers"), "the alert")
    assert all(client.status().errors for client in clients)
    hub.flags += site.following(eu)
    hub.restart()
    wait_until_followed(clients[0], "table")
    wait_until(lambda: not any(client.status().errors for client in clients), "healthy clusters")


def test_follower_reports_that_its_leader_is_silent(site):
    (hub, eu), (_, here) = start_chain(site, (), ())
    hub.kill_9()
    eu.restart()
    wait_for_error(here, "no cluster is known to accept writes")
    status = json.loads(run(eu, "replication", "status", "-o", "json").stdout)
    assert (status["role"], status["lag_s"]) == ("follower", None)
    assert status["errors"] == here.status().errors
    assert "\nUNHEALTHY: no cluster is known to accept writes" in run(eu, "status").stdout
    assert [(table["name"], table["is_held"]) for table in status["tables"]] == [("table", False)]
    [member] = json.loads(run(eu, "members", "list", "--wait", "-o", "json").stdout)
    assert (member["id"], member["role"]) == (1, "voter")


@pytest.mark.parametrize("restarts", [False, True])
def test_deletion_without_the_leader_says_that_only_the_copy_is_gone(site, restarts):
    (hub, eu), (there, here) = start_chain(site, (), ())
    here.switchover()
    wait_until_followed(there, "table")
    eu.kill_9()
    if restarts:
        hub.restart()
    wait_until(lambda: there.replication().problem not in ("", NO_RESPONSE), "the lost connection")
    done = run(hub, "tables", "delete", "table", "--yes")
    assert (done.returncode, "only this follower's copy" in done.stderr) == (0, True)
    eu.start()
    wait_until_followed(there, "table")
    assert run(eu, "tables", "delete", "table", "--yes").stderr == ""


def test_follower_without_its_flag_is_unhealthy_until_it_is_promoted(site):
    (_, eu), (_, here) = start_chain(site, (), ())
    eu.flags = site.membership(eu)
    eu.restart()
    for words in ("status", "--all"), ("replication", "status"):
        done = run(eu, *words)
        assert (done.returncode, "1 table follows nobody" in done.stdout) == (1, True)
    assert scrape(eu)("regatta_replication_unfollowed_tables") == 1
    assert list(here.promote()) == ["table"]
    here.table("table").put("key", "2")
    assert here.status().errors == []


def test_recovered_follower_continues_without_a_copy(site):
    (_, eu), (there, here) = start_chain(site, (), ())
    eu.kill_9()
    recover(eu)
    eu.start()
    wait_until_followed(here, "table")
    there.table("table").put("key", "2")
    wait_until_equal(there, here, "table")
    assert eu.stderr.count("copied table") == 1


def test_rewind_saves_lost_deletions_and_options_and_skips_other_tables(site):
    (hub, eu), (there, here) = start_chain(site, (), ())
    for name in "deleted", "limited", "renewed":
        there.table(name).put("key", "1")
    wait_until_followed(here, "deleted", "limited", "renewed")
    there.table("renewed").set_retention(0)  # the deletion must be found without a history
    wait_until(lambda: not here.table("renewed").history_status().retention_s, "the option")
    eu.kill_9()
    for name in "deleted", "renewed":
        there.tables.delete(name)
    there.tables.create("renewed")
    there.tables.set_quota("limited", max_keys=7)
    hub.kill_9()
    eu.start()
    here.promote()
    hub.start()
    wait_until_followed(there, "table", "deleted")
    assert there.replication().is_replaced
    with pytest.raises(FailedPrecondition, match="regatta replication rewind"):
        there.switchover()
    done = run(hub, "replication", "rewind", "--yes", "--save=lost")
    assert "deleted: was deleted here" in done.stdout
    saved = map(json.loads, (hub.directory / "lost").read_text().splitlines())
    assert [(line["table"], line["event"], line.get("options")) for line in saved] == [
        ("deleted", "table-deleted", None),
        ("limited", "table-options", {"quota_keys": 7}),
        ("renewed", "table-deleted", None),
        ("renewed", "table-options", {"history_retention_ms": 0}),
    ]
    assert (there.divergence(), there.status().errors) == ([], [])
    assert there.switchover().table_count == 4


def test_switchover_warns_of_selected_tables_and_says_that_it_outlasts_ctrl_c(site):
    (hub, eu), (_, here) = start_chain(site, (), ("--replication.tables=table",))
    with standing_still(hub):
        arguments = eu.asking("replication", "switchover")
        command = subprocess.Popen(arguments, stderr=subprocess.PIPE, text=True)
        eu.wait_for_line("requested a switchover")
        command.send_signal(signal.SIGINT)
        printed = command.communicate(timeout=TIMEOUT_S)[1]
    assert "this cluster has --replication.tables" in printed
    assert "a switchover that has begun continues" in printed
    wait_until(lambda: here.replication().role == "leader", "the switchover")


def test_history_offers_only_rollbacks_that_the_new_leader_can_run(site):
    site.start(hub := site.member("hub"))
    table = (there := site.client(hub)).table("table")
    for value in "12":
        table.put("key", value)
    site.start(eu := site.member("eu", leaders=(hub,)))
    site.client(eu).switchover()
    table.put("key", "3")
    lines = run(hub, "history", "table", "-o", "jsonl").stdout.splitlines()
    newest, *older = (json.loads(line)["undo_to"] for line in lines)
    assert older == [None, None]
    assert run(hub, "rollback", "table", f"--to={newest}", "--yes").returncode == 0
    assert content(there, "table")[0].value == b"2"
