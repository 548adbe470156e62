"""A switchover moves the writes to a follower cluster without losing or copying any."""

import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import count, islice

import pytest

from regatta_client import Client, FailedPrecondition, PermissionDenied, RegattaError, Unavailable
from testing.daemon import Daemon, free_port
from testing.faults import under_load
from testing.network import Line, Network
from testing.nodes import make_nodes, running, set_members
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.auth import files
from tests.integration.kafka.mock_cluster import MockCluster
from tests.integration.replication.clusters import (
    content,
    problem_of,
    rewind,
    start_chain,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)
from tests.integration.replication.interruptions import SlowLinks

pytestmark = pytest.mark.long


def copy_count(*nodes: Daemon) -> int:
    return sum(node.stderr.count("copied table") for node in nodes)


def write_until(done: threading.Event, client: Client, prefix: str) -> dict[bytes, int]:
    """Write new keys, read each back, and return their revisions. No request may fail."""
    table, revisions = client.table("table"), {}
    for number in count():
        if done.is_set():
            break
        key = f"{prefix} {number}".encode()
        revisions[key] = table.put(key, "1").revision
        assert table[key] == b"1"
    return revisions


def test_writes_move_around_the_tree_without_loss_failure_or_copy(site):
    hub = site.member("hub")
    eu, us = site.member("eu", leaders=(hub,)), site.member("us", leaders=(hub,))
    nodes = [hub, eu, us, site.member("paris", leaders=(eu,))]
    site.start(*nodes)
    clients = list(map(site.client, nodes))
    first = clients[0].table("table").put("first", "1", ttl_s=3600).revision
    for client in clients[1:]:
        wait_until_followed(client, "table")
    copies, done = copy_count(*nodes), threading.Event()
    with ThreadPoolExecutor() as pool, clients[2].table("table").watch(since=first) as watch:
        writers = [
            pool.submit(write_until, done, client, f"{at}") for at, client in enumerate(clients)
        ]
        try:
            leader = 0
            for successor in 1, 0, 3, 2, 1, 0, 1, 0:
                wait_until_followed(clients[successor], "table")
                name = clients[leader].replication().name
                assert clients[successor].switchover()[:2] == (name, 1)
                clients[leader].table("table").put("through the former leader", "1")
                leader = successor
        finally:
            done.set()
        written = {key: revision for writer in writers for key, revision in writer.result().items()}
        watched = {change.key: change.revision for change in islice(watch, len(written) + 8)}
    assert written.items() <= watched.items()
    assert len(set(written.values())) == len(written)
    for client in clients[1:]:
        pairs = wait_until_equal(clients[0], client, "table")
    assert written.items() <= {pair.key: pair.mod_revision for pair in pairs}.items()
    assert copy_count(*nodes) == copies
    assert clients[0].switchover().former_leader == ""


def test_roles_survive_restarts_and_successor_takes_over_all_duties(site):
    hub = site.member("hub", "--replication.local-tables=private", "--tables.names=table")
    flags = "--replication.local-tables=own", "--replication.tables=table,deleted,new"
    site.start(hub, eu := site.member("eu", *flags, leaders=(hub,)))
    there, here = site.client(hub), site.client(eu)
    for name in "table", "private", "deleted":
        there.table(name).put("key", "1")
    here.table("own").put("key", "1")
    wait_until_followed(here, "table", "deleted")
    there.tables.delete("deleted")
    here.table("table").put("ends", "1", ttl_s=2)
    with there.lock("job", table="table", ttl_s=3600) as lock:
        assert here.switchover().table_count == 1
        assert not here.lock("job", table="table").acquire(0)
        assert lock.is_held
    for node in hub, eu:
        node.kill_9()
    site.start(hub, eu)
    wait_until_followed(there, "table")
    assert here.replication().is_promoted
    assert there.replication().ancestors == ("eu",)
    wait_until(lambda: b"ends" not in there.table("table"), "the expiry")
    there.table("new").put("key", "1")
    there.table("private").put("key", "2")
    here.table("own").put("key", "2")
    assert [table.name for table in here.tables.list()] == ["new", "own", "table"]
    assert [table.name for table in there.tables.list()] == ["new", "private", "table"]
    with pytest.raises(RegattaError, match="follower"):
        there.tables.create("other")
    history = [change.key for change in there.table("table").history()]
    assert history[-2:] == [b"ends", b"key"]


def test_switchover_waits_for_a_table_that_was_just_created(site):
    site.start(hub := site.member("hub"), eu := site.member("eu", leaders=(hub,)))
    clients = site.client(hub), site.client(eu)
    for turn in range(4):
        clients[turn % 2].table(f"table-{turn}").put("key", "1")
        assert clients[1 - turn % 2].switchover().table_count == turn + 1


def test_successor_must_not_lose_a_table_that_the_leader_has_listed_later(site):
    hub = site.member("hub")
    site.start(hub, eu := site.member("eu", leaders=(hub,)))
    site.client(hub).table("private").put("key", "1")
    wait_until_followed(here := site.client(eu), "private")
    hub.flags += ("--replication.local-tables=private",)
    hub.restart()
    wait_until_followed(here, "private")
    with pytest.raises(FailedPrecondition, match="would lose table private"):
        here.switchover()


def test_switchover_is_refused_while_another_node_has_a_topic(site):
    broker = MockCluster()
    nodes = [site.member("hub"), site.node("other"), site.node("third")]
    nodes[2].flags += f"--kafka.brokers={broker.address}", "--kafka.topics=orders"
    set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
    broker.produce("orders", [(b"key", b"1")])
    site.start(*nodes, eu := site.member("eu", leaders=(nodes[0],)))
    site.client(nodes[0]).table("table").put("key", "1")
    for table in "table", *(one.name for one in site.client(nodes[0]).tables.list()):
        wait_until_followed(site.client(eu), table)
    with pytest.raises(FailedPrecondition, match="without its topic"):
        site.client(eu).switchover()


def test_kafka_topic_moves_with_restarts_before_and_after_a_switchover(site):
    broker = MockCluster()
    kafka = f"--kafka.brokers={broker.address}", "--kafka.topics=orders"
    hub = site.member("hub")
    site.start(hub, eu := site.member("eu", leaders=(hub,)))
    for turn, (leader, successor) in enumerate([(hub, eu), (eu, hub), (hub, eu)]):
        flags, leader.flags = leader.flags, (*leader.flags, *kafka, f"--kafka.group-id={turn}")
        leader.restart()
        broker.produce("orders", [(b"%d" % turn, b"1"), (b"turn", b"%d" % turn)])
        here = site.client(successor)
        expected = {b"%d" % number: b"1" for number in range(turn + 1)} | {b"turn": b"%d" % turn}
        wait_until(
            lambda here=here, expected=expected: (
                {pair.key: pair.value for pair in content(here, "orders") or ()} == expected
            ),
            "the records at the follower",
        )
        wait_until_followed(here, "orders")
        with pytest.raises(FailedPrecondition, match="without its topic"):
            here.switchover()
        leader.flags = flags
        leader.restart()
        site.client(leader).table("orders").put("turn", "none")
        wait_until_equal(site.client(leader), here, "orders")
        assert here.switchover().table_count == 1
    assert copy_count(hub, eu) == 1


@pytest.mark.parametrize(("way_back", "retention_s"), [("switchover", 0), ("promotion", 3600)])
def test_topic_is_read_again_only_if_another_cluster_has_changed_its_table(
    site, way_back, retention_s
):
    (hub, _), (there, here) = start_chain(site, (), ())
    broker, flags, table = MockCluster(), hub.flags, there.table("table")
    table.set_retention(retention_s)

    def consume_and_hand_over(key):
        broker.produce("table", [(key, b"new")])
        kafka = f"--kafka.brokers={broker.address}", f"--kafka.group-id={key.decode()}"
        hub.flags = (*flags, *kafka, "--kafka.topics=table")
        hub.restart()
        wait_until(lambda: all(table.get(one) for one in (key, b"first")), "the records")
        hub.flags = flags
        hub.restart()
        wait_until_equal(there, here, "table")
        wait_until_followed(here, "table")
        here.switchover()
        return table.get("first")

    first = consume_and_hand_over(b"first")
    there.switchover()
    assert consume_and_hand_over(b"second") == first
    table.delete("first")  # as an old tombstone does, if the successor reads only part of the topic
    there.switchover() if way_back == "switchover" else there.promote(force=True)
    assert consume_and_hand_over(b"third").value == b"new"


def test_refill_is_rejected_while_the_table_is_followed(site):
    (_, eu), (there, here) = start_chain(site, (), ())
    (broker := MockCluster()).produce("table", [(b"record", b"1")])
    eu.flags += f"--kafka.brokers={broker.address}", "--kafka.topics=table"
    eu.restart()
    with pytest.raises(FailedPrecondition, match="follows a leader cluster"):
        here.tables.refill("table")
    there.table("table").put("new", "1")
    assert [pair.key for pair in wait_until_equal(there, here, "table")] == [b"key", b"new"]


def test_clusters_of_three_nodes_switch_over_under_load(site):
    (site.directory / "hub").mkdir()
    (site.directory / "eu").mkdir()
    hub, eu = (make_nodes(site.directory / name, 3) for name in ("hub", "eu"))
    for node in *hub, *eu:
        node.certificate = site.certificate
        node.flags += site.membership(node)
    for node in eu:
        node.flags += site.following(*hub)
    with running(hub), running(eu), ThreadPoolExecutor(6) as pool:
        clients, done = [site.client(node) for node in (*hub, *eu)], threading.Event()
        clients[0].table("table").put("first", "1")
        for client in clients[3:]:
            wait_until_followed(client, "table")
        writers = [
            pool.submit(write_until, done, client, f"{at}") for at, client in enumerate(clients)
        ]
        try:
            for successor in 3, 1, 5, 2, 4, 0:
                wait_until_followed(clients[successor], "table")
                assert clients[successor].switchover().table_count == 1
        finally:
            done.set()
        written = {key: revision for writer in writers for key, revision in writer.result().items()}
        for client in clients[1:]:
            pairs = wait_until_equal(site.client(hub[0], linearizable=True), client, "table")
        assert written.items() <= {pair.key: pair.mod_revision for pair in pairs}.items()
        assert copy_count(*hub, *eu) == 1
        wait_until(lambda: len(clients[2].replication().followers) == 3, "all follower nodes")


def test_former_leader_never_mistakes_a_deletion_for_that_of_its_copy(site):
    def delete(client, stop):
        while not stop.is_set():
            if client.replication().leader:
                with pytest.raises(RegattaError, match="follower"):
                    client.tables.delete("table")

    hub = [site.member(f"hub {number}") for number in range(3)]
    set_members(hub, lambda _, number: hub[number - 1].raft_port)
    site.start(*hub, eu := site.member("eu", leaders=tuple(hub)))
    clients, here = list(map(site.client, hub)), site.client(eu)
    clients[0].table("table").put("key", "1")
    for _ in range(3):
        wait_until_followed(here, "table")
        with under_load(partial(delete, client) for client in clients):
            here.switchover()
            for client in clients:
                wait_until_followed(client, "table")
        clients[0].switchover()


@pytest.mark.parametrize(
    ("flag", "reason"),
    [
        ("--replication.tables=table", "table other is not followed by the successor"),
        ("--replication.delay=1ms", "delayed by --replication.delay"),
        ("--api.advertise-address=https://localhost:{unused}", "could not follow its successor"),
        ("--api.advertise-address=https://localhost:{hub}", "belongs to another cluster"),
        ("", "is held"),
    ],
)
def test_unfit_successor_changes_nothing(site, flag, reason):
    hub = site.member("hub")
    eu = site.member("eu", leaders=(hub,))
    eu.flags += (flag.format(unused=free_port(), hub=hub.port),) * bool(flag)
    site.start(hub, eu)
    there, here = site.client(hub), site.client(eu)
    for name in "other", "table":
        there.table(name).put("key", "1")
    wait_until_followed(here, *(["table"] if "tables=" in flag else ["other", "table"]))
    if not flag:
        here.hold("table")
    with pytest.raises(FailedPrecondition, match=f"nothing was changed: .*{reason}") as refusal:
        here.switchover()
    assert refusal.value.outcome == "NOT_APPLIED"
    with pytest.raises(FailedPrecondition, match="follows no other"):
        there.switchover()
    eu.kill_9()
    there.table("table").put("key", "2")


def test_leader_needs_its_replication_files_only_for_a_switchover(site):
    hub = site.member("hub")
    ca = site.directory / "later.crt"
    hub.flags += (f"--replication.ca-filename={ca}",)
    site.start(hub, eu := site.member("eu", leaders=(hub,)))
    site.client(hub).table("table").put("key", "1")
    wait_until_followed(here := site.client(eu), "table")
    with pytest.raises(FailedPrecondition, match=r"nothing was changed: .*cannot read .*later.crt"):
        here.switchover()
    ca.write_bytes(eu.certificate.certificate_path.read_bytes())
    assert here.switchover().former_leader == "hub"


def test_switchover_needs_permissions_in_both_clusters(site):
    def acl(name, subject, *permissions):
        subjects = {
            subject: files.subject([{"rights": permission} for permission in permissions], subject)
        }
        subjects["operator"] = files.subject(files.GRANTS["operator"], "operator")
        return f"--api.access-filename={files.write(site.directory / f'{name}.yaml', subjects)}"

    def attempt():
        try:
            return here.switchover().former_leader
        except (PermissionDenied, FailedPrecondition) as error:
            return str(error)

    hub = site.member("hub", acl("hub", "eu", "read", "write"), "--replication.token=hub")
    eu = site.member("eu", acl("eu", "hub", "read"), "--replication.token=eu", leaders=(hub,))
    site.start(hub, eu)
    there, here = (site.client(node, token="operator") for node in (hub, eu))
    there.table("table").put("key", "1")
    wait_until_followed(here, "table")
    assert "the follower cluster eu that lacks this permission" in attempt()
    with pytest.raises(PermissionDenied):
        site.client(eu, token="hub").switchover()
    acl("hub", "eu", "read", "failover")
    wait_until(lambda: "needs read and write permission" in attempt(), "the new ACL")
    acl("eu", "hub", "read", "write")
    wait_until(lambda: attempt() == "hub", "the switchover")
    there.table("table").put("key", "2")


@pytest.mark.parametrize("ending", ["resumes", "promotes the former leader"])
def test_interrupted_switchover_loses_nothing(site, ending):
    network = Network({})
    site.stack.callback(network.close)
    hub = site.member("hub")
    port = network.add_line(1, 0, hub.port, 0)
    eu = site.member("eu", f"--replication.leader-address=localhost:{port}")
    site.start(hub, eu)
    there, here = site.client(hub), site.client(eu)
    there.table("table").put("key", "1")
    wait_until_followed(here, "table")
    network.do(lambda line: setattr(line, "delay_s", 0.3))
    with ThreadPoolExecutor() as pool:
        switching = pool.submit(here.switchover)
        wait_until(lambda: "handing the writes over" in hub.stderr, "the hand-over")
        network.do(Line.block)
        eu.kill_9()
        assert switching.exception(TIMEOUT_S)
    hub.kill_9()
    network.do(Line.cut)
    network.heal()
    hub.start()
    assert problem_of(there)
    assert content(there, "table")
    if ending != "resumes":
        assert list(there.promote()) == ["table"]
    eu.start()
    wait_until_followed(there if ending == "resumes" else here, "table")
    for number, client in enumerate((there, here)):
        client.table("table").put(f"key {number}", "1")
    assert len(wait_until_equal(there, here, "table")) == 3
    assert copy_count(hub, eu) == 1


def test_former_leader_does_not_follow_a_cluster_below_its_unfinished_successor(site):
    network = Network({})
    site.stack.callback(network.close)
    hub = site.member("hub")
    port = network.add_line(1, 0, hub.port, 0)
    eu = site.member("eu", f"--replication.leader-address=localhost:{port}")
    site.start(hub, eu, edge := site.member("edge", leaders=(eu,)))
    there, here = site.client(hub), site.client(eu)
    there.table("table").put("key", "1")
    wait_until_followed(site.client(edge), "table")
    network.do(lambda line: setattr(line, "delay_s", 0.3))
    with ThreadPoolExecutor() as pool:
        pool.submit(here.switchover)
        wait_until(lambda: "handing the writes over" in hub.stderr, "the hand-over")
        network.do(Line.block)
        eu.kill_9()
    network.do(Line.cut)
    network.heal()
    hub.flags += site.following(edge)
    hub.restart()
    hub.wait_for_line("it has not heard from the cluster to which this one has handed over")
    eu.start()
    wait_until_followed(there, "table")
    there.table("table").put("key", "2")
    wait_until_equal(here, there, "table")


def test_resumed_switchover_keeps_a_table_until_its_lost_writes_are_saved(site):
    links, first = SlowLinks(site), site.member("first")
    hub, eu, eu_flags = links.hub, links.eu, links.eu.flags
    hub.flags += (*site.following(first), "--replication.tables=table")
    eu.flags += site.following(first)
    site.start(first, eu)
    for name in "table", "lost":
        site.client(first).table(name).put("key", "1")
    wait_until_followed(here := site.client(eu), "table", "lost")
    hub.start()  # only now, or eu might follow it
    wait_until_followed(site.client(hub), "table")
    for node in eu, first:
        node.kill_9()
    site.client(hub).promote(force=True)
    eu.flags = (*eu_flags, "--replication.tables=table")  # so the switchover can begin
    eu.start()
    links.kill_during_switchover(hub, eu)
    eu.flags = eu_flags
    eu.start()
    wait_for_state(here, "lost", "run `regatta replication rewind`")
    with pytest.raises(Unavailable, match=r"table lost is kept, because .* rewind.* unfinished"):
        here.switchover()
    assert content(here, "lost")
    assert [table["table"] for table in rewind(eu)] == ["lost"]
    here.switchover()
    here.table("table").put("key", "2")
    wait_until_equal(here, site.client(hub), "table")
