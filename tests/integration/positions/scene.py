"""The clusters of one case: a leader, and the follower that serves the readers if there is one."""

import shutil
import subprocess
from contextlib import suppress
from enum import Enum, Flag, auto
from itertools import islice
from pathlib import Path

from regatta.base.limits import KIB, MIB
from regatta_client import Client, FailedPrecondition, NotFound, Table, Unavailable
from testing.daemon import Daemon
from testing.etcd import add_etcd_port
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.overrides import override_limits
from tests.integration.positions.contents import TABLE, Contents, Pairs
from tests.integration.positions.gate import Gate
from tests.integration.replication.clusters import Site, wait_until_followed

CHUNK_BYTES = 64 * KIB
SMALL_MAX = 16  # changed keys; a larger replacement swaps the table
LIMITS = {
    # The table takes many chunks, and a node sends few of them ahead.
    "page_bytes_max": CHUNK_BYTES,
    "backup_chunk_bytes": CHUNK_BYTES,
    "follower_chunk_bytes": CHUNK_BYTES,
    "backup_chunks_together": 1,
    "socket_unsent_bytes_max": 16 * KIB,
    "connection_stalled_bytes_max": CHUNK_BYTES,
    "connection_unsent_bytes_max": 2 * CHUNK_BYTES,
    "connection_unsent_busy_bytes_max": 2 * CHUNK_BYTES,
    "replacement_changes_max": SMALL_MAX,
    "response_idle_s_max": 2 * TIMEOUT_S,  # a paused reader keeps its call on a slow machine
    # These only save time.
    "journal_bytes": 8 * MIB,
    "stop_grace_s": 0.1,
    "follower_beat_s": 0.1,
    "follower_look_s": 0.1,
    "follower_retry_s": 0.1,
    "follower_compare_pause_s": 0.005,
    "transfer_offer_s": 0.1,
    "transfer_retry_s_max": 0.2,
}


class Place(Enum):
    """A cluster, by the role that it has at the beginning of a case."""

    LEADER = "leader"
    FOLLOWER = "follower"


class Trait(Flag):
    """A property of an operation that matters to readers."""

    NONE = 0
    KEEPS_LOG = auto()  # a control: no reader may start over
    BREAKS_LOG = auto()  # the opposite control: every reader must report that it started over
    LOSES_WRITES = auto()  # a follower cluster may have to be rewound
    NEEDS_NO_ETCD = auto()
    PAUSES_WHEN_DIVERGED = auto()  # the readers reach their positions in a table that has diverged
    # The following concern only readers at the cluster where the operation happens.
    ENDS_CALLS = auto()
    LOSES_MEMBERS = auto()
    REUSES_REVISIONS = auto()


class Scene:
    """Starts the clusters, writes to the table, and waits for the followers."""

    def __init__(self, site: Site, place: Place, target: Place, traits: Trait) -> None:
        """Readers attach to the cluster *place*, and the operation happens at *target*."""
        self.site, self.traits, self.contents = site, traits, Contents()
        self._clients: dict[int, Client] = {}
        self.leader = self.origin = self.serving = self.node("leader")
        self.clusters = [self.leader]  # from the top down
        self.uplink = self.gate(self.leader.port)  # of the follower
        if place is Place.FOLLOWER:
            self.serving = self.node("follower", *site.following(self.uplink))
            self.clusters.append(self.serving)
        self.target = self.leader if target is Place.LEADER else self.serving
        if Trait.NEEDS_NO_ETCD not in traits:
            for node in self.clusters:
                add_etcd_port(node).flags += (f"--etcd.table={TABLE}",)
        self.raft_gate = self.gate(self.serving.raft_port)  # between its members and that node
        self._raft_ports: dict[Daemon, int] = {}

    # Nodes.

    def node(self, name: str, *flags: str) -> Daemon:
        """Return the node of a new cluster without starting it."""
        node = self.site.member(name, *flags)
        override_limits(node, **LIMITS)
        return node

    def gate(self, port: int) -> Gate:
        gate = Gate(port)
        self.site.stack.callback(gate.close)
        return gate

    def let_grow(self, node: Daemon) -> None:
        """Allow others to join a node that has not started yet."""
        if node not in self._raft_ports:
            port = self.raft_gate.port if node is self.serving else node.raft_port
            self._raft_ports[node] = port
            node.flags += (
                f"--raft.address=127.0.0.1:{port}",
                f"--raft.listen-address=127.0.0.1:{node.raft_port}",
                f"--raft.initial-members=1=127.0.0.1:{port}",
            )

    def add_learner(self, node: Daemon, node_id: int) -> Daemon:
        """Add a member to the cluster of *node*, and launch it."""
        shared = ("--memberlist.", "--replication.leader-address", "--raft.initial-members")
        learner = self.node(
            f"{node.directory.name}-{node_id}",
            f"--raft.node-id={node_id}",
            *(flag for flag in node.flags if flag.startswith(shared)),
        )
        self.client(node).membership.add(node_id, f"127.0.0.1:{learner.raft_port}", learner=True)
        learner.launch()
        return learner

    def client(self, node: Daemon) -> Client:
        """Return a client that has no broken connection to an earlier process of the node."""
        if node.process_id not in self._clients:
            self._clients[node.process_id] = self.site.client(node)
        return self._clients[node.process_id]

    def directory(self, name: str) -> Path:
        (path := self.site.directory / name).mkdir()
        return path

    def copy_directories(self, node: Daemon) -> Path:
        """Stop a node, copy its directories, and start it again."""
        assert node.stop() == 0
        copy = shutil.copytree(node.directory, self.site.directory / "copy")
        node.start()
        return copy

    def run(self, command: list[str]) -> str:
        """Run a command that must succeed, and return its output."""
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    # Writes.

    @property
    def table(self) -> Table:
        """The table in the cluster that accepts the writes."""
        return self.client(self.origin).table(TABLE)

    def start(self) -> None:
        self.site.start(*self.clusters)
        self.store(self.contents.pairs)
        self.write()
        self.settle()

    def store(self, pairs: Pairs) -> int:
        """Write in small transactions, and return the revision of the last."""
        items, revision = iter(pairs.items()), 0
        while some := dict(islice(items, SMALL_MAX)):
            revision = self.table.put_many(some)
        return revision

    def write(self, count: int = 2) -> int:
        """Change keys that were never changed before, and return the revision."""
        return self.store(self.contents.change(count))

    # Waits.

    def settle(self) -> None:
        """Wait until the cluster of the readers has the last write."""
        for node in self.clusters:
            self.wait_for_last_write(node)

    def wait_for_last_write(self, node: Daemon) -> None:
        """Wait until a node has the last write. Rewind it if it has diverged for a reason."""
        client = self.client(node)

        def has_arrived() -> bool:
            with suppress(NotFound, Unavailable, FailedPrecondition):  # as during a copy
                if self.contents.has_last_change(client.table(TABLE)):
                    return True
                if any(table.has_diverged for table in client.replication().tables):
                    assert Trait.LOSES_WRITES in self.traits, f"diverged:\n{node.stderr}"
                    client.rewind(TABLE)
            return False

        wait_until(has_arrived, lambda: f"the last write at {node.directory.name}:\n{node.stderr}")

    def wait_for_revision(self, follower: Daemon) -> None:
        """Wait until a follower has all entries, also those that change no key."""
        wait_until_followed(self.client(follower), TABLE)


def copy_count(follower: Daemon) -> int:
    """Return how often a follower has logged that it replaced the table."""
    return sum(follower.stderr.count(f"{verb} table {TABLE} ") for verb in ("copied", "rewound"))
