"""Every operation that replaces a table's contents, and controls that do not.

An operation is a generator that yields once. There the readers reach their positions and pause, and
the test writes to the table. The test writes again after the operation, and resumes the readers.
An operation that changes the contents also updates `scene.contents`.
"""

import json
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from regatta.pb.regatta_pb2 import ResetRequest
from regatta_client import OutOfRange
from testing.daemon import Daemon
from testing.etcd import add_etcd_port, etcd_client, etcd_url
from testing.waiting import wait_until
from tests.integration.daemon import members
from tests.integration.daemon.maintenance import Maintenance
from tests.integration.kafka.mock_cluster import MockCluster
from tests.integration.positions.contents import KEYS, TABLE, Pairs
from tests.integration.positions.gate import Gate
from tests.integration.positions.scene import SMALL_MAX, Place, Scene, Trait, copy_count
from tests.integration.replication.clusters import SHORT_LOG, wait_for_state
from tests.integration.replication.directories import put_back

Steps = Iterator[None]
SMALL, LARGE = 2, 3 * SMALL_MAX  # numbers of changed keys
SMALL_TXNS = (f"--txn.max-operations={2 * SMALL_MAX}",)  # a large change must be staged


@dataclass(frozen=True)
class Operation:
    """An operation at one cluster."""

    name: str
    steps: Callable[[Scene], Steps]
    traits: Trait = Trait.NONE
    target: Place = Place.LEADER
    leader_flags: tuple[str, ...] = ()
    adds_member: bool = False


# Controls.


def plain_writes(scene: Scene) -> Steps:
    yield
    scene.write()


def restart(scene: Scene) -> Steps:
    yield
    assert scene.target.restart() == 0


# Operations on a table.


def restore(scene: Scene) -> Steps:
    client, backup = scene.client(scene.leader), scene.directory("restored")
    client.backup(backup)
    saved = scene.contents.pairs
    scene.write()
    yield
    client.restore(backup)
    scene.contents.pairs = saved


def restore_to(scene: Scene) -> Steps:
    client, backup = scene.client(scene.leader), scene.directory("restored")
    client.backup(backup)
    revision, saved = scene.write(), scene.contents.pairs
    scene.write()
    yield
    client.backup(backup, incremental=True)
    client.restore(backup, to=revision)
    scene.contents.pairs = saved


def reset(scene: Scene) -> Steps:
    yield
    with scene.leader.channel() as channel:
        Maintenance(channel).reset(operation=ResetRequest.CLUSTER)
    scene.store(scene.contents.renew())


def delete_all_keys(scene: Scene) -> Steps:
    yield
    scene.table.delete_range(everything=True)
    scene.store(scene.contents.renew())


def recreate(scene: Scene) -> Steps:
    yield
    tables = scene.client(scene.leader).tables
    tables.delete(TABLE)
    tables.create(TABLE)
    scene.store(scene.contents.renew())


def undelete(scene: Scene) -> Steps:
    yield
    client = scene.client(scene.leader)
    client.tables.delete(TABLE)
    client.undelete_table(TABLE)


def replace(count: int, scene: Scene) -> Steps:
    yield
    scene.contents.change(count)
    assert scene.table.replace(scene.contents.pairs).is_swapped == (count == LARGE)


def roll_back(count: int, scene: Scene) -> Steps:
    revision, saved = scene.write(), scene.contents.pairs
    scene.write(count)
    yield
    assert scene.table.rollback(revision).is_staged == (count == LARGE)
    scene.contents.pairs = saved


def large_sync(scene: Scene) -> Steps:
    yield
    scene.contents.change(LARGE)
    files = scene.directory("files")
    for key, value in scene.contents.pairs.items():
        (files / key.decode()).write_bytes(value)
    output = scene.run(scene.leader.asking("sync", TABLE, files, "--keys", "-o", "json"))
    assert json.loads(output)["is_staged"]


def raise_revision(scene: Scene) -> Steps:
    yield
    assert scene.client(scene.leader).tables.raise_revision(TABLE, 10**6) >= 10**6


def migrate_etcd(scene: Scene) -> Steps:
    """Migrate from another node's etcd port, so that the case needs no etcd."""
    source = add_etcd_port(scene.node("etcd"))
    source.launch()
    yield
    source.wait_until_serving()
    scene.contents.change()
    with etcd_client(source) as etcd:
        for key, value in scene.contents.pairs.items():
            etcd.put(key=key, value=value)
    scene.run(scene.leader.asking("migrate-etcd", etcd_url(source), f"--table={TABLE}", "--yes"))


def kafka_refill(scene: Scene) -> Steps:
    """Refill a table that was written to while its node did not consume the topic."""
    broker, node, plain = MockCluster(), scene.leader, scene.leader.flags
    consuming = (*plain, f"--kafka.brokers={broker.address}", f"--kafka.topics={TABLE}")
    in_topic: Pairs = {}

    def restart_with(flags: tuple[str, ...]) -> None:
        node.flags = flags
        assert node.restart() == 0

    def produce(pairs: Pairs) -> int:
        broker.produce(TABLE, list(pairs.items()))
        in_topic.update(pairs)
        return 0

    produce(scene.contents.pairs)
    produce(scene.contents.change())
    restart_with(consuming)
    scene.settle()
    restart_with(plain)
    scene.write()
    restart_with((*consuming, "--kafka.group-id=second"))  # the first awaits its old member
    scene.store = produce  # the table is read-only from now on
    scene.write()
    yield
    scene.client(node).tables.refill(TABLE)
    scene.contents.pairs = dict(in_topic)


# Operations between clusters.


def compact_log(scene: Scene) -> Steps:
    """Compact the leader's log while its follower is disconnected, which then copies the table."""
    yield
    scene.uplink.shut()
    revision, key = scene.write(), KEYS[len(KEYS) // 2]

    def is_compacted() -> bool:
        scene.store({key: scene.contents.pairs[key]})
        try:
            with scene.table.watch(since=revision):
                return False
        except OutOfRange:
            return True

    wait_until(is_compacted, "log compaction")
    scene.uplink.open()
    if scene.serving is not scene.leader:
        wait_until(lambda: copy_count(scene.serving) == 2, "the follower's new copy")


def release_net(scene: Scene) -> Steps:
    yield
    client = scene.client(scene.target)
    client.hold(TABLE)
    scene.write()
    client.release(TABLE, net=True)
    wait_until(lambda: copy_count(scene.target) == 2, "the follower's new copy")


def successor_of(scene: Scene) -> tuple[Daemon, Gate]:
    """Return the cluster that is to take over, and its connection to the leader.

    If the operation happens at the leader, that is a new follower, which serves no reader.
    """
    if scene.target is not scene.leader:
        return scene.target, scene.uplink
    uplink = scene.gate(scene.leader.port)
    successor = scene.node("successor", *scene.site.following(uplink))
    successor.start()
    scene.wait_for_revision(successor)
    return successor, uplink


def switch_over(scene: Scene, *, goes_back: bool) -> Steps:
    successor, _ = successor_of(scene)
    yield
    for node in (successor, scene.leader)[: 1 + goes_back]:
        scene.wait_for_revision(node)
        scene.client(node).switchover()
        scene.origin = node
        scene.write()


def promote(scene: Scene) -> Steps:
    """Promote a follower that has all writes. The old leader then follows it."""
    successor, _ = successor_of(scene)
    yield
    scene.wait_for_revision(successor)
    scene.client(successor).promote(force=True)
    scene.origin = successor


def rewind(scene: Scene) -> Steps:
    """Promote a follower that lacks the readers' position, and rewind the old leader.

    The leader is rewound by a copy if it serves the table through etcd's API.
    """
    successor, uplink = successor_of(scene)
    uplink.shut()
    shared = scene.contents.pairs
    scene.write()
    if Trait.PAUSES_WHEN_DIVERGED not in scene.traits:
        yield
    scene.client(successor).promote(force=True)
    scene.origin, scene.contents.pairs = successor, shared
    uplink.open()
    wait_for_state(scene.client(scene.leader), TABLE, "regatta replication rewind")
    if Trait.PAUSES_WHEN_DIVERGED in scene.traits:
        yield
    scene.write()
    scene.wait_for_last_write(scene.leader)  # this rewinds it
    verb = "rewound" if Trait.NEEDS_NO_ETCD in scene.traits else "copied"
    scene.leader.wait_for_line(f"{verb} table {TABLE} ")


# Operations on a node.


def install_snapshot(scene: Scene) -> Steps:
    """Make a node replace its replica with a snapshot from another member."""
    other = scene.add_learner(scene.target, 2)
    other.wait_until_serving()
    scene.wait_for_last_write(other)
    yield
    with scene.target.channel() as channel:
        Maintenance(channel).reset(operation=ResetRequest.NODE)
    scene.target.wait_for_line("with a snapshot at entry")


def recover(scene: Scene) -> Steps:
    """Recover a cluster from a node that lacks the readers' position."""
    node, saved = scene.target, scene.contents.pairs
    other = scene.add_learner(node, 2)
    other.wait_until_serving()
    members.change(node, "promote", 2)
    survivor = scene.copy_directories(node)
    scene.write()
    yield
    scene.uplink.shut()
    for one in node, other:
        one.kill_9()
    shutil.rmtree(node.directory)
    survivor.rename(node.directory)
    node.flags += ("--raft.cluster-id=2",)
    flags = node.command()[len(node.executable) :]
    scene.run([*node.executable, "recover", "--force-new-cluster", *flags])
    node.start()
    if node is scene.leader:
        scene.contents.pairs = saved
    scene.uplink.open()


def go_back(scene: Scene, *, restarts: bool) -> Steps:
    """Start a node from a copy of its directories, and let its log pass the readers' position.

    If it *restarts*, that position is the empty entry of a new term. The old and the new log then
    have the same entry there, with the same term, and differ only before it.
    """
    node, saved = scene.target, scene.contents.pairs
    copy = scene.copy_directories(node)
    lost_revision = scene.write()
    scene.settle()
    if restarts:
        assert node.restart() == 0
    yield
    if node is scene.leader:
        scene.uplink.shut()  # or the follower would find the leader behind, and need no more proof
        put_back(node, copy)
        scene.contents.pairs = saved
        assert scene.write() == lost_revision
    else:
        put_back(node, copy)
        scene.settle()  # it now receives two writes in one entry of its own log
    if restarts:
        assert node.restart() == 0
    for _ in range(2):
        scene.write()
    scene.uplink.open()


FROM_HISTORY = Trait.LOSES_WRITES | Trait.NEEDS_NO_ETCD
RESTARTS = Trait.KEEPS_LOG | Trait.ENDS_CALLS
FOLLOWER_GOES_BACK = Trait.LOSES_MEMBERS  # its revisions remain those of the leader
LEADER_GOES_BACK = Trait.LOSES_MEMBERS | Trait.LOSES_WRITES | Trait.REUSES_REVISIONS

at_leader = Operation
at_follower = partial(Operation, target=Place.FOLLOWER)

OPERATIONS = [
    at_leader("plain_writes", plain_writes, Trait.KEEPS_LOG),
    at_leader("restart", restart, RESTARTS),
    at_follower("follower_restart", restart, RESTARTS),
    at_leader("restore", restore, Trait.BREAKS_LOG),
    at_leader("restore_to", restore_to, Trait.BREAKS_LOG),
    at_leader("reset", reset),
    at_leader("delete_all_keys", delete_all_keys),
    at_leader("recreate", recreate),
    at_leader("small_undelete", undelete),
    at_leader("large_undelete", undelete, leader_flags=SMALL_TXNS),
    at_leader("small_replace", partial(replace, SMALL)),
    at_leader("large_replace", partial(replace, LARGE)),
    at_leader("small_rollback", partial(roll_back, SMALL), leader_flags=SMALL_TXNS),
    at_leader("large_rollback", partial(roll_back, LARGE), leader_flags=SMALL_TXNS),
    at_leader("large_sync", large_sync, leader_flags=SMALL_TXNS),
    at_leader("raise_revision", raise_revision),
    at_leader("migrate_etcd", migrate_etcd),
    at_leader("kafka_refill", kafka_refill),
    at_leader("log_compaction", compact_log, leader_flags=SHORT_LOG),
    at_follower("release_net", release_net),
    at_leader("rewind_from_history", rewind, FROM_HISTORY),
    at_leader("rewind_by_copy", rewind, Trait.LOSES_WRITES),
    at_leader("diverged_rewind_from_history", rewind, FROM_HISTORY | Trait.PAUSES_WHEN_DIVERGED),
    at_leader("diverged_rewind_by_copy", rewind, Trait.LOSES_WRITES | Trait.PAUSES_WHEN_DIVERGED),
    at_leader("promotion_of_other", promote, Trait.LOSES_WRITES),
    at_follower("promotion", promote, Trait.LOSES_WRITES),
    at_leader("switchover_to_other", partial(switch_over, goes_back=False)),
    at_follower("switchover", partial(switch_over, goes_back=False)),
    at_leader("switchover_to_other_and_back", partial(switch_over, goes_back=True)),
    at_follower("switchover_and_back", partial(switch_over, goes_back=True)),
    at_leader("snapshot_install", install_snapshot, adds_member=True),
    at_follower("follower_snapshot_install", install_snapshot, adds_member=True),
    at_leader("recover", recover, Trait.LOSES_MEMBERS | Trait.LOSES_WRITES, adds_member=True),
    at_follower("follower_recover", recover, Trait.LOSES_MEMBERS, adds_member=True),
    at_leader("old_directories", partial(go_back, restarts=False), LEADER_GOES_BACK),
    at_leader("old_directories_empty_entry", partial(go_back, restarts=True), LEADER_GOES_BACK),
    at_follower("follower_old_directories", partial(go_back, restarts=False), FOLLOWER_GOES_BACK),
    at_follower(
        "follower_old_directories_empty_entry", partial(go_back, restarts=True), FOLLOWER_GOES_BACK
    ),
]
