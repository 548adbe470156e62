"""Starts a hub, regions and edges, and queries their state."""

import math
import subprocess
import time
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import dataclass, field
from typing import NamedTuple

from regatta.pb.regatta_pb2 import RangeRequest, ReplicationStatusRequest, ReplicationStatusResponse
from regatta_client import Pair
from testing.daemon import KV, Daemon, unary
from testing.nodes import set_members
from testing.waiting import TIMEOUT_S
from tests.integration.replication.clusters import Site, content
from tests.integration.replication.failovers.links import Links
from tests.integration.upgrade.releases import install

# Only the last table has TTLs. It is rewound with a copy, and the others with their history.
TABLES = "orders", "prices", "sessions"
SELECTED_TABLES = TABLES[1:]
DELAY_S = 1.5


class Shape(NamedTuple):
    """The size of a tree. Its last edge is delayed, and the one before selects tables."""

    regions: int = 3
    edges: int = 3  # of each region
    hub_nodes: int = 1
    region_nodes: int = 1  # of the first region; all other followers are single nodes
    latency_s: float = 0.02  # between two clusters, in each direction
    release: str = ""  # the commit that every second cluster runs


class Node:
    """A daemon, and a connection to it that bypasses the proxies and never retries."""

    def __init__(self, site: Site, links: Links, cluster: str, number: int) -> None:
        self.cluster, self.number, self.name = cluster, number, f"{cluster}.{number}"
        self.daemon = site.node(self.name)
        self.up_since_s = 0.0  # requests that began earlier may fail; infinite while it is down
        self.url = links.publish(self.daemon)
        self.daemon.flags += (
            f"--memberlist.cluster-name={cluster}",
            f"--api.advertise-address={self.url}",
            f"--replication.ca-filename={site.certificate.certificate_path}",
        )
        channel = site.stack.enter_context(self.daemon.channel())
        self.kv = KV(channel)
        self.client = site.client(self.daemon)  # retries, so the load does not use it
        self._status = unary(channel, "regatta.v1.Replication", "Status", ReplicationStatusResponse)

    def status(self) -> ReplicationStatusResponse:
        return self._status(ReplicationStatusRequest(), timeout=30)

    def kill(self) -> None:
        self.up_since_s = math.inf
        self.daemon.kill_9()

    def wait_until_up(self) -> None:
        """Wait until a restarted node serves, and the connection to it is open again."""
        self.daemon.wait_until_serving()
        self._status(ReplicationStatusRequest(), timeout=TIMEOUT_S, wait_for_ready=True)
        self.up_since_s = time.monotonic()

    def revision(self, table: str) -> int:
        """Return the revision of a table in this node's cluster."""
        request = RangeRequest(table=table.encode(), key=b"first", linearizable=True)
        return self.kv.range(request, timeout=30).revision


@dataclass(eq=False)
class Cluster:
    name: str
    nodes: list[Node] = field(repr=False)
    tables: tuple[str, ...] = TABLES
    is_delayed: bool = False

    @property
    def can_lead(self) -> bool:
        return self.tables == TABLES and not self.is_delayed

    def revisions(self) -> dict[str, int]:
        return {table: self.nodes[0].revision(table) for table in self.tables}

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def restart(self) -> None:
        for node in self.nodes:
            node.daemon.launch()
        for node in self.nodes:
            node.wait_until_up()

    def add_flags(self, *flags: str) -> None:
        for node in self.nodes:
            node.daemon.flags += flags

    def follow(self, *leaders: "Cluster") -> None:
        urls = ",".join(node.url for leader in leaders for node in leader.nodes)
        self.add_flags(f"--replication.leader-address={urls}")


class Tree:
    """All clusters. No node is reconfigured after its start."""

    def __init__(self, site: Site, shape: Shape, patience_s: float) -> None:
        """*patience_s* limits each wait and each command."""
        self.site, self.patience_s = site, patience_s
        self._links = site.stack.enter_context(closing(Links(shape.latency_s)))
        self.clusters: dict[str, Cluster] = {}
        self.leader = hub = self._add("hub", shape.hub_nodes)
        self.successor = hub  # of the current switchover or promotion, or of the last one
        sizes = [shape.region_nodes, *[1] * (shape.regions - 1)]
        regions = [self._add(f"region-{n}", size) for n, size in enumerate(sizes, 1)]
        for region in regions:
            others = [one for one in regions if one is not region]
            region.follow(hub, *others)
            for number in range(shape.edges):
                name = f"{region.name.replace('region', 'edge')}-{number + 1}"
                self._add(name, 1).follow(region, *others)
        *_, partial, delayed = self.clusters.values()
        partial.tables, delayed.is_delayed = SELECTED_TABLES, True
        partial.add_flags(f"--replication.tables={','.join(SELECTED_TABLES)}")
        delayed.add_flags(f"--replication.delay={DELAY_S}s")
        if shape.release:
            install(shape.release, *daemons(list(self.clusters.values())[1::2]))
        self.nodes = [node for cluster in self.clusters.values() for node in cluster.nodes]

    def _add(self, name: str, count: int) -> Cluster:
        nodes = [Node(self.site, self._links, name, number + 1) for number in range(count)]
        if count > 1:
            set_members([one.daemon for one in nodes], lambda _, n: nodes[n - 1].daemon.raft_port)
        self.clusters[name] = Cluster(name, nodes)
        return self.clusters[name]

    def start(self) -> None:
        """Start all nodes, and wait until they have all tables."""
        self.site.start(*daemons([self.leader]))
        for table in TABLES:
            self.leader.nodes[0].client.table(table).put("first", "")
        self.site.start(*daemons(self.others(self.leader)))
        self.wait_until_following()

    def others(self, *clusters: Cluster) -> list[Cluster]:
        return [one for one in self.clusters.values() if one not in clusters]

    def ancestors(self, cluster: Cluster) -> list[Cluster]:
        """Return the clusters that any node of *cluster* follows, directly or not."""
        names = (name for node in cluster.nodes for name in node.status().ancestors)
        return [self.clusters[name] for name in dict.fromkeys(names)]

    def separate(self, some: list[Cluster], others: list[Cluster] | None = None) -> None:
        """Cut clusters off from *others*, by default from all others."""
        self._links.separate(daemons(some), daemons(others or self.others(*some)))

    def join(self, some: list[Cluster], others: list[Cluster] | None = None) -> None:
        """Undo `separate`."""
        self._links.join(daemons(some), daemons(others or self.others(*some)))

    def command(
        self, cluster: Cluster, *words: object, may_retry: Callable[[str], bool] = lambda _: False
    ) -> tuple[str, list[str]]:
        """Run `regatta replication`; return its output, and the errors that *may_retry* allowed."""
        end_s, errors = time.monotonic() + self.patience_s, []
        arguments = cluster.nodes[0].daemon.asking("replication", *words)
        while True:
            done = subprocess.run(
                arguments, capture_output=True, text=True, timeout=self.patience_s
            )
            if done.returncode == 0:
                return done.stdout, errors
            if not may_retry(done.stderr) or time.monotonic() > end_s:
                output = done.stdout + done.stderr
                raise AssertionError(f"{words[0]} failed at {cluster.name}:\n{output}{self}")
            errors.append(" ".join(done.stderr.split()))
            time.sleep(0.5)

    def wait(self, what: str, obstacle: Callable[[], object]) -> None:
        """Wait until *obstacle* returns nothing. Raises TimeoutError with the state of the tree."""
        end_s = time.monotonic() + self.patience_s
        while found := obstacle():
            if time.monotonic() > end_s:
                raise TimeoutError(f"waited {self.patience_s:g} s for {what}: {found}\n{self}")
            time.sleep(0.2)

    def wait_until_following(self, repair: Callable[[], None] = lambda: None) -> None:
        """Wait until all followers have the leader's present revisions, and report no problem."""
        revisions = self.leader.revisions()

        def laggard() -> str | None:
            repair()
            nodes = (node for one in self.others(self.leader) for node in one.nodes)
            return next((node.name for node in nodes if not self._follows(node, revisions)), None)

        self.wait(f"all clusters to follow {self.leader.name}", laggard)

    def _follows(self, node: Node, revisions: dict[str, int]) -> bool:
        status = node.status()
        return (
            not status.problem
            and status.ancestors[:1] == [self.leader.name]
            and tuple(one.name for one in status.tables) == self.clusters[node.cluster].tables
            and all(not one.waits_for for one in status.tables)
            and all(one.revision >= revisions[one.name] for one in status.tables)
        )

    def logged(self, *texts: str) -> list[str]:
        """Return the lines of all logs that contain any of *texts*."""
        lines = ((one.name, line) for one in self.nodes for line in one.daemon.stderr.splitlines())
        return [f"{name}: {line}" for name, line in lines if any(one in line for one in texts)]

    def differing(self, table: str, expected: list[Pair] | None) -> list[str]:
        """Return the nodes whose keys, values, revisions or expiry times are not as expected."""
        nodes = (one for one in self.nodes if table in self.clusters[one.cluster].tables)
        return [one.name for one in nodes if content(one.client, table) != expected]

    def __str__(self) -> str:
        lines = []
        for node in self.nodes:
            if not node.daemon.is_running():
                cause = "killed" if node.up_since_s == math.inf else node.daemon.stderr[-2000:]
                lines.append(f"{node.name} has exited: {cause}")
                continue
            status = node.status()
            lines.append(f"{node.name} follows {list(status.ancestors)} {status.problem}")
            lines += (
                f"    {one.name} at {one.revision} of {one.leader_revision}, lag {one.lag_ms} ms "
                f"{one.waits_for}"
                for one in status.tables
            )
        return "\n".join(lines)


def daemons(clusters: Iterable[Cluster]) -> list[Daemon]:
    return [node.daemon for cluster in clusters for node in cluster.nodes]
