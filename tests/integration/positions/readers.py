"""The base class of readers, and those that copy a table: backups, members and followers."""

import math
import re
from concurrent.futures import Future
from pathlib import Path
from threading import Thread
from typing import ClassVar, NamedTuple

from regatta_client import Aborted, Client
from regatta_client.listener import BackupListener
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import fetch
from tests.integration.positions.contents import KEY_COUNT, TABLE, TABLE_BYTES, VALUE_BYTES, Pairs
from tests.integration.positions.gate import Gate
from tests.integration.positions.scene import CHUNK_BYTES, Scene, Trait, copy_count

PAUSE_BYTES = TABLE_BYTES // 3  # a reader of the whole table pauses after this many
FIRST_TABLE_GROUP = 10001
COMPARED_RANGES = re.compile(
    r'^grpc_server_handled_total{(?=.*grpc_code="OK")(?=.*grpc_method="Digests").* (.+)',
    re.MULTILINE,
)
NOT_OFFERED = {Trait.PAUSES_WHEN_DIVERGED: "a table that has diverged is not offered to followers"}


class Ending(NamedTuple):
    """What a reader has in the end."""

    pairs: Pairs
    has_started_over: bool


class Reader:
    """Reads the table from `scene.serving`. It is created before the operation's first step."""

    name: ClassVar[str]
    # The operations with which it cannot be crossed, by their trait, and why.
    left_out: ClassVar[dict[Trait, str]] = {}
    adds_member: ClassVar[bool] = False
    lives_in_call: ClassVar[bool] = False  # it has no position once its call has ended

    def __init__(self, scene: Scene, spare: Client) -> None:
        """*spare* is a cluster to which backups can be restored."""
        self.scene, self.spare = scene, spare

    def pause(self) -> None:
        """Reach a position, and read no further."""
        raise NotImplementedError

    def finish(self) -> Ending:
        """Continue until the last write has arrived."""
        raise NotImplementedError


def pause_midway(gate: Gate) -> None:
    """Wait until a part of the table has passed a gate that holds after PAUSE_BYTES."""
    wait_until(lambda: gate.is_holding, lambda: f"only {gate.passed_bytes} bytes were sent")


class Resumed:
    """Opens a gate, and tells by the traffic whether the reader behind it has started over."""

    def __init__(self, gate: Gate) -> None:
        self._gate, self._before_bytes = gate, gate.passed_bytes
        gate.open()

    @property
    def has_read_whole_table(self) -> bool:
        return self._gate.passed_bytes - self._before_bytes >= TABLE_BYTES


# Backups.


class Notes(BackupListener):
    """Collects the notes of a backup."""

    def __init__(self) -> None:
        self.texts: list[str] = []

    def note(self, text: str) -> None:
        self.texts.append(text)


def restored(spare: Client, backup: Path) -> Pairs:
    """Return the contents that a backup restores."""
    name = f"{backup.parent.name}-{backup.name}"
    spare.restore(backup, as_name=name)
    pairs = dict(spare.table(name).items())
    spare.tables.delete(name)
    return pairs


class IncrementalBackup(Reader):
    name = "incremental_backup"

    def pause(self) -> None:
        self._backup = self.scene.directory(self.name)
        self.scene.client(self.scene.serving).backup(self._backup, tables=[TABLE])

    def finish(self) -> Ending:
        client, notes = self.scene.client(self.scene.serving), Notes()
        client.backup(self._backup, tables=[TABLE], incremental=True, listener=notes)
        is_full = any(text.endswith("taking a full backup") for text in notes.texts)
        return Ending(restored(self.spare, self._backup), is_full)


class FullBackup(Reader):
    """It can have the last write only if the node has not sent the whole table ahead."""

    name = "full_backup"
    lives_in_call = True

    def pause(self) -> None:
        self._backup, self._done = self.scene.directory(self.name), Future()
        self._gate = self.scene.gate(self.scene.serving.port)
        self._gate.hold(PAUSE_BYTES)
        Thread(target=self._run, args=(self.scene.site.client(self._gate),), daemon=True).start()
        pause_midway(self._gate)

    def _is_recovered(self) -> bool:
        """Return whether the node belongs to another cluster than when the run began."""
        return "--raft.cluster-id=2" in self.scene.serving.flags

    def _run(self, client: Client) -> None:
        try:
            self._done.set_result(client.backup(self._backup, tables=[TABLE]))
        except Exception as error:
            self._done.set_exception(error)

    def finish(self) -> Ending:
        assert not self._done.done(), self._done.result()
        resumed = Resumed(self._gate)
        if isinstance(self._done.exception(TIMEOUT_S), Aborted) and self._is_recovered():
            self.scene.client(self.scene.serving).backup(self._backup, tables=[TABLE])
            return Ending(restored(self.spare, self._backup), True)
        self._done.result()
        return Ending(restored(self.spare, self._backup), resumed.has_read_whole_table)


# Nodes.


def final_pairs(scene: Scene, node: Daemon) -> Pairs:
    """Return the contents of a node's own replica, once it has the last write."""
    scene.wait_for_last_write(node)
    return dict(scene.client(node).table(TABLE).items())


class SnapshotTransfer(Reader):
    name = "snapshot_transfer"
    adds_member = True
    left_out: ClassVar = {
        Trait.LOSES_MEMBERS: "a node that was recovered, or went back to old directories, and its "
        "former members reject each other, so no transfer between them continues",
    }

    def pause(self) -> None:
        self.scene.raft_gate.hold(PAUSE_BYTES)
        self._member = self.scene.add_learner(self.scene.serving, 3)
        pause_midway(self.scene.raft_gate)

    def finish(self) -> Ending:
        installed = f"installed snapshot of group {FIRST_TABLE_GROUP}"
        assert installed not in self._member.stderr, "the transfer was not paused"
        resumed = Resumed(self.scene.raft_gate)
        self._member.wait_until_serving()
        return Ending(final_pairs(self.scene, self._member), resumed.has_read_whole_table)


class Downstream(Reader):
    """A follower cluster of the serving node."""

    left_out = NOT_OFFERED
    flags: ClassVar[tuple[str, ...]] = ()

    def __init__(self, scene: Scene, spare: Client) -> None:
        super().__init__(scene, spare)
        self.gate = scene.gate(scene.serving.port)
        self.node = scene.node(self.name, *scene.site.following(self.gate), *self.flags)

    def has_copied_again(self) -> bool:
        assert self.node.stop() == 0  # this completes its log
        assert copy_count(self.node), self.node.stderr
        return copy_count(self.node) > 1


class FollowerStream(Downstream):
    name = "follower_stream"

    def __init__(self, scene: Scene, spare: Client) -> None:
        """Copy the table early, so that the position comes from the stream where it can."""
        super().__init__(scene, spare)
        self.node.start()
        scene.wait_for_last_write(self.node)

    def pause(self) -> None:
        self.scene.wait_for_revision(self.node)
        self.gate.shut()

    def finish(self) -> Ending:
        self.gate.open()
        return Ending(final_pairs(self.scene, self.node), self.has_copied_again())


class InitialCopy(Downstream):
    name = "initial_copy"

    def pause(self) -> None:
        self.gate.hold(PAUSE_BYTES)
        self.node.start()
        pause_midway(self.gate)

    def finish(self) -> Ending:
        assert not copy_count(self.node), "the copy was not paused"
        resumed = Resumed(self.gate)
        ending = Ending(final_pairs(self.scene, self.node), resumed.has_read_whole_table)
        assert not self.has_copied_again(), "the first copy ended with the old contents"
        return ending


class Comparison(Downstream):
    """A follower that keeps its connection, and pauses between two ranges of a comparison."""

    name = "comparison"
    flags = ("--raft.compare-interval=100ms",)
    range_count = math.ceil(KEY_COUNT / (CHUNK_BYTES // VALUE_BYTES))

    def pause(self) -> None:
        self.node.start()
        self.scene.wait_for_last_write(self.node)
        wait_until(self._hold_inside_comparison, "a comparison")

    def _hold_inside_comparison(self) -> bool:
        self.gate.hold()
        if 2 <= (count := self._compared_count()) % self.range_count <= self.range_count - 2:
            return True
        self.gate.open()
        wait_until(lambda: self._compared_count() > count, "the next range")
        return False

    def _compared_count(self) -> float:
        """Return how many ranges the serving node has sent. No other follower asks for any."""
        # Parsing all metrics for each poll would take most of the test's time.
        return sum(map(float, COMPARED_RANGES.findall(fetch(self.scene.serving, "/metrics").text)))

    def finish(self) -> Ending:
        self.gate.open()
        pairs = final_pairs(self.scene, self.node)
        # Until it is rewound, a follower that has lost writes does differ from its leader.
        excused = len(self.node.stderr) if Trait.LOSES_WRITES in self.scene.traits else 0

        def reports() -> list[str]:
            return [line for line in self.node.stderr[excused:].splitlines() if "differs" in line]

        enough = self._compared_count() + 2 * self.range_count  # for one whole comparison
        wait_until(lambda: reports() or self._compared_count() > enough, "another comparison")
        [table] = self.scene.client(self.node).replication().tables
        ending = Ending(pairs, self.has_copied_again())
        assert not reports(), reports()
        assert not table.waits_for, table.waits_for
        return ending
