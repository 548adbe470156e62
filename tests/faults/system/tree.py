"""The clusters and their nodes, as their operator knows them."""

import asyncio
import shutil
import signal
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.faults.system.invariants import Invariant
from tests.faults.system.machines import TOPIC, Machines
from tests.faults.system.membership import Membership

CLUSTERS = "hub", "region", "edge"
SPARE = "spare"  # a cluster outside the tree, for migrations and for checking backups
ETCD_TABLE, LOCAL_TABLE, PROBE_TABLE = "etcd", "local", "probe"
HOSTS_PER_CLUSTER = 4
STOP_S_MAX = 90


@dataclass(frozen=True)
class Setup:
    """The first line of a script."""

    seed: int = 0  # of latencies and random numbers
    hub: int = 1  # the number of nodes; 0 omits a cluster
    region: int = 0
    edge: int = 0
    fallback: int = 0  # the edge also knows the hub's addresses
    standalone: int = 0  # single nodes run without --raft.initial-members
    etcd: int = 0  # all nodes serve ETCD_TABLE through etcd's API
    local: str = ""  # the cluster that has LOCAL_TABLE
    kafka: str = ""  # the cluster that consumes the topic
    delayed: str = ""  # the cluster that has --replication.delay
    misses: float = 0  # the share of cached pages that the nodes take to be missing
    release: str = ""  # what the nodes run until they are upgraded


class Host:
    """A machine with its addresses, which outlast its nodes."""

    def __init__(self, machines: Machines, name: str) -> None:
        self.name, self.directory = name, machines.directory / name
        self.api, self.raft, self.etcd = (machines.open_port(name) for _ in range(3))
        self.url = f"http://{self.api.public}"


@dataclass(eq=False)
class Node:
    host: Host
    id: int
    initial_members: str
    release: str = ""
    is_voter: bool = False  # for certain, in all tables
    is_known: bool = False  # all others have seen it since its directories were made or copied
    is_unconfirmed: bool = False  # it has started from a copy, and may need all others to join
    replaces: int = 0
    is_broken: bool = False  # it has lost data, so it must be replaced
    is_foreign: bool = False  # its directories belong to an earlier cluster of this name


def members_flag(hosts: Mapping[int, Host]) -> str:
    """Return the value of --raft.initial-members for hosts by their node IDs."""
    return ",".join(f"{node_id}={host.raft.public}" for node_id, host in hosts.items())


class Cluster:
    def __init__(self, machines: Machines, name: str, setup: Setup, flags: Mapping) -> None:
        self.name, self._machines, self._setup, self._flags = name, machines, setup, flags
        self.hosts = [Host(machines, f"{name}{1 + number}") for number in range(HOSTS_PER_CLUSTER)]
        self.nodes: list[Node] = []
        self.size = getattr(setup, name, 1)  # the operator keeps at least this many members
        self.membership = Membership()
        self.id = self.last_node_id = 1
        self.leader_urls: list[str] = []
        self.consumes = setup.kafka == name
        self.maintenance = asyncio.Lock()  # held while nodes must not be started by others

    @property
    def urls(self) -> list[str]:
        """The addresses of the present nodes, and then those that later nodes can have."""
        return list(
            dict.fromkeys(host.url for host in [*(node.host for node in self.nodes), *self.hosts])
        )

    def node(self, number: int) -> Node:
        return self.nodes[(number - 1) % len(self.nodes)]

    def create(self) -> None:
        """Start the cluster from empty directories."""
        hosts = self.hosts[: self.size]
        is_standalone = len(hosts) == 1 and self._setup.standalone
        members = "" if is_standalone else members_flag(dict(enumerate(hosts, 1)))
        release = min((node.release for node in self.nodes), default=self._setup.release)
        self.nodes = [
            Node(host, number, members, release, is_voter=True)
            for number, host in enumerate(hosts, 1)
        ]
        self.last_node_id = max(self.last_node_id, len(hosts))
        self.start(*self.nodes)

    def new_node(self, host: Host) -> Node:
        """Return a node that can join the present ones."""
        self.last_node_id += 1
        members = members_flag({node.id: node.host for node in self.nodes if node.host is not host})
        self.membership.assume(self.last_node_id)
        return Node(host, self.last_node_id, members)

    def point_to(self, node: Node, addresses: Mapping[int, str]) -> None:
        """Restart a node with these members in its flags, unless the flags name one of them."""
        members = [f"{member}={address}" for member, address in addresses.items()]
        if set(members).isdisjoint(node.initial_members.split(",")):
            node.initial_members = ",".join(members)
            self.kill(node)
            self.start(node)

    def flags(self, node: Node) -> list[str]:
        host, setup = node.host, self._setup
        flags = {
            "api.address": f"http://{host.api.listening}",
            "api.advertise-address": host.url,
            "rest.address": "",
            "memberlist.cluster-name": self.name,
            "raft.cluster-id": self.id,
            "raft.node-id": node.id,
            "raft.address": host.raft.public,
            "raft.listen-address": host.raft.listening,
            "raft.node-host-dir": host.directory / "log",
            "raft.state-machine-dir": host.directory / "data",
            **self._flags,
        }
        if node.initial_members:
            flags["raft.initial-members"] = node.initial_members
        if self.leader_urls:
            flags["replication.leader-address"] = ",".join(self.leader_urls)
        if setup.etcd:
            flags["etcd.address"] = f"http://{host.etcd.listening}"
        if setup.local == self.name:
            flags["replication.local-tables"] = LOCAL_TABLE
        if setup.delayed == self.name:
            flags["replication.delay"] = "1s"
        if self.consumes:
            flags |= {"kafka.topics": TOPIC, "kafka.brokers": self._machines.brokers()}
        return [f"--{name}={value}" for name, value in flags.items()]

    def start(self, *nodes: Node) -> None:
        for node in nodes:
            if not self._machines.is_running(node.host.name):
                self._machines.trace(f"  {node.host.name} starts as node {node.id}")
                self._machines.launch(node.host.name, self.flags(node), node.release)

    def kill(self, *nodes: Node) -> None:
        for node in nodes:
            self._machines.trace(f"  {node.host.name} is killed")
            self._machines.send_signal(node.host.name, signal.SIGKILL)
        self._machines.collect_sightings()

    async def stop(self, *nodes: Node) -> None:
        names = [node.host.name for node in nodes]
        for name in names:
            self._machines.send_signal(name, signal.SIGCONT)
            self._machines.send_signal(name, signal.SIGTERM)
        for _ in range(STOP_S_MAX * 20):
            if not any(map(self._machines.is_running, names)):
                self._machines.collect_sightings()
                return
            await asyncio.sleep(0.05)
        raise Invariant.ROBUSTNESS.violation("a node does not stop", names)

    def wipe(self, *nodes: Node) -> None:
        self.kill(*nodes)
        for node in nodes:
            shutil.rmtree(node.host.directory, ignore_errors=True)

    def discard(self, *nodes: Node) -> None:
        """Free the hosts of nodes that are no longer members."""
        self.wipe(*nodes)
        self.nodes = [node for node in self.nodes if node not in nodes]


def copy_directory(source: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    if source.exists():
        shutil.copytree(source, target)
