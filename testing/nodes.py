"""A local cluster of daemons, for tests and for trying Regatta out."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from google.protobuf.message import Message

from regatta.pb.regatta_pb2 import HashRequest, HashResponse, MembersResponse
from testing.daemon import Certificate, Daemon, unary

# Half the default election timeout. With a shorter one, a busy machine causes elections.
SHORT_ELECTIONS = "--raft.election-rtt=10"


def make_nodes(
    directory: Path, count: int, *flags: str, short_elections: bool = True
) -> list[Daemon]:
    """Return *count* nodes of one cluster, not yet started, with their files in *directory*.

    Benchmarks and fault runs turn *short_elections* off. It also halves the time that a request
    waits for a leader, which is then too short for a repeated election on a busy machine.
    """
    if short_elections:
        flags = (SHORT_ELECTIONS, *flags)
    certificate = Certificate.make(directory)
    nodes = []
    for number in range(1, count + 1):
        place = directory / f"node-{number}"
        place.mkdir()
        nodes.append(Daemon(place, certificate))
        nodes[-1].flags = flags
    set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
    return nodes


def set_members(nodes: list[Daemon], port: Callable[[int, int], int]) -> None:
    """Set each node's membership flags. port(a, b) returns the port at which a reaches b."""
    numbers = range(1, len(nodes) + 1)
    for number, node in zip(numbers, nodes, strict=True):
        members = ",".join(f"{other}=127.0.0.1:{port(number, other)}" for other in numbers)
        own = {
            "--raft.node-id": number,
            "--raft.address": f"127.0.0.1:{port(number, number)}",
            "--raft.listen-address": f"127.0.0.1:{node.raft_port}",
            "--raft.initial-members": members,
        }
        others = [flag for flag in node.flags if flag.partition("=")[0] not in own]
        node.flags = (*(f"{name}={value}" for name, value in own.items()), *others)


def make_joining_node(nodes: list[Daemon], number: int, *flags: str) -> Daemon:
    """Return a node, not yet started, that will join *nodes*. Their ids start at 1."""
    place = nodes[0].directory.parent / f"node-{number}"
    place.mkdir()
    node = Daemon(place, nodes[0].certificate)
    members = ",".join(f"{n}=127.0.0.1:{other.raft_port}" for n, other in enumerate(nodes, 1))
    if SHORT_ELECTIONS in nodes[0].flags:
        flags = (SHORT_ELECTIONS, *flags)
    node.flags = (f"--raft.node-id={number}", f"--raft.initial-members={members}", *flags)
    return node


def call_members(node: Daemon, method: str, request: Message) -> MembersResponse:
    """Call a method of regatta.v1.Members that returns a MembersResponse."""
    with node.channel() as channel:
        call = unary(channel, "regatta.v1.Members", method, MembersResponse)
        response: MembersResponse = call(request, timeout=10)
        return response


def hash_of(node: Daemon, timeout_s: float = 10.0) -> int:
    """Return the hash of all data on a node."""
    with node.channel() as channel:
        call = unary(channel, "regatta.v1.Maintenance", "Hash", HashResponse)
        value: int = call(HashRequest(), timeout=timeout_s).hash
        return value


@contextmanager
def running(nodes: list[Daemon]) -> Iterator[None]:
    """Start the nodes and wait until all serve. Kill them on exit."""
    try:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_serving()
        yield
    finally:
        for node in nodes:
            node.kill_9()


@contextmanager
def cluster(
    directory: Path, count: int = 3, *flags: str, short_elections: bool = True
) -> Iterator[list[Daemon]]:
    """Run a cluster of new nodes."""
    nodes = make_nodes(directory, count, *flags, short_elections=short_elections)
    with running(nodes):
        yield nodes
