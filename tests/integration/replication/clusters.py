"""Helpers that start follower clusters and query their state."""

import json
import os
import random
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from regatta_client import (
    Client,
    Delete,
    Key,
    NoConnection,
    OutOfRange,
    Pair,
    Put,
    RegattaError,
    Table,
)
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S, wait_until

SHORT_LOG = "--raft.log-kept-bytes=1", "--raft.snapshot-entries=20", "--raft.compaction-overhead=10"


class Site:
    """Creates nodes and their clients, and cleans them up."""

    def __init__(self, directory: Path, certificate: Certificate, stack: ExitStack) -> None:
        self.directory, self.certificate, self.stack = directory, certificate, stack

    def node(self, name: str, *flags: str, leaders: tuple[Daemon, ...] = ()) -> Daemon:
        """Return a new node without starting it."""
        (place := self.directory / name).mkdir()
        more = self.following(*leaders) if leaders else ()
        node = Daemon(place, self.certificate, "--log-level=INFO", *more, *flags)
        self.stack.callback(node.kill_9)
        return node

    def member(self, name: str, *flags: str, leaders: tuple[Daemon, ...] = ()) -> Daemon:
        """Return the node of a named cluster that can take either side of a switchover."""
        node = self.node(name, f"--memberlist.cluster-name={name}", leaders=leaders)
        node.flags += (*self.membership(node), *flags)
        return node

    def membership(self, node: Daemon) -> tuple[str, str]:
        """Return the flags with which a node can follow other clusters, and be followed."""
        return (
            f"--api.advertise-address=https://localhost:{node.port}",
            f"--replication.ca-filename={self.certificate.certificate_path}",
        )

    def following(self, *leaders: Daemon) -> tuple[str, str]:
        """Return the flags of a node that follows one of *leaders*."""
        addresses = ",".join(f"localhost:{leader.port}" for leader in leaders)
        return (
            f"--replication.leader-address={addresses}",
            f"--replication.ca-filename={self.certificate.certificate_path}",
        )

    def start(self, *nodes: Daemon) -> None:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_serving()

    def client(self, *nodes: Daemon, **options: object) -> Client:
        addresses = [f"localhost:{node.port}" for node in nodes]
        client = Client(
            addresses, ca=self.certificate.certificate_path, **{"timeout_s": TIMEOUT_S} | options
        )
        return self.stack.enter_context(client)


def sites(directory: Path, certificate: Certificate) -> Iterator[Site]:
    """Yield a Site; use this in a fixture."""
    with ExitStack() as stack:
        yield Site(directory, certificate, stack)


def start_chain(
    site: Site, *flags: tuple[str, ...], **options: object
) -> tuple[list[Daemon], list[Client]]:
    """Start a cluster for each tuple of flags, which follows the table of the previous one."""
    nodes: list[Daemon] = []
    for name, own in zip(("hub", "eu", "edge"), flags, strict=False):
        nodes.append(site.member(name, *own, leaders=tuple(nodes[-1:])))
    site.start(*nodes)
    clients = [site.client(node, **options) for node in nodes]
    clients[0].table("table").put("key", "1")
    wait_until_followed(clients[-1], "table")
    return nodes, clients


def run(node: Daemon, *words: str) -> subprocess.CompletedProcess[str]:
    """Run a command against a node, in its directory."""
    return subprocess.run(
        node.asking(*words), capture_output=True, text=True, cwd=node.directory, timeout=TIMEOUT_S
    )


def rewind(node: Daemon) -> list[dict]:
    """Rewind a node's cluster, and return the saved records."""
    done = run(node, "replication", "rewind", "--yes")
    assert done.returncode == 0, done
    [path] = node.directory.glob("lost-writes-*.jsonl")
    records = [json.loads(line) for line in path.read_text().splitlines()]
    path.unlink()
    return records


@contextmanager
def standing_still(node: Daemon) -> Iterator[None]:
    """Suspend a node for the duration of the block."""
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def write_anything(table: Table, draw: random.Random) -> None:
    key, other = (f"key {draw.randrange(30):02}" for _ in range(2))
    value, ttl_s = str(draw.randrange(3)), draw.uniform(1000, 2000)
    draw.choice(
        [
            lambda: table.put(key, value),
            lambda: table.put(key, value, ttl_s=ttl_s),
            lambda: table.put(key, value, keep_ttl=True),
            lambda: table.delete(key),
            lambda: table.delete_range(start=key, end=f"{key[:-1]}~"),
            lambda: table.touch(key, ttl_s),
            lambda: table.touch_range(start=key, ttl_s=ttl_s),
            lambda: table.touch(key, ttl_s, add_ttl=True),
            lambda: table.increment(key),
            lambda: table.increment(key, ttl_s=ttl_s),
            lambda: table.txn(
                when=Key(key) == value,
                then=[Put(other, "1", ttl_s=ttl_s), Delete(key)],
                otherwise=[Put(key, "2"), Put(other, "0")],
            ),
        ]
    )()


def compact_beyond(table: Table, revision: int) -> None:
    """Overwrite 30 keys until a SHORT_LOG has compacted the changes after *revision*."""

    def is_compacted() -> bool:
        for number in range(30):
            table.put(f"key {number}", "1")
        try:
            with table.watch(since=revision):
                return False
        except OutOfRange:
            return True

    wait_until(is_compacted, "log compaction")


def content(client: Client, name: str) -> list[Pair] | None:
    """Return all keys with their revisions and expiry times, or None if the read fails."""
    with suppress(RegattaError):
        return list(client.table(name).scan())
    return None


def wait_until_equal(leader: Client, follower: Client, name: str) -> list[Pair]:
    """Wait until a table is equal in both clusters, and return its contents.

    The leader cluster is read again each time, because its keys may expire meanwhile.
    """
    expected = None

    def is_equal() -> bool:
        nonlocal expected
        expected = content(leader, name)
        return expected is not None and content(follower, name) == expected

    wait_until(is_equal, f"table {name} on the follower cluster")
    return expected


def state_of(follower: Client, name: str) -> str | None:
    """Return what a table is waiting for, or None if the follower cluster does not list it."""
    with suppress(NoConnection):  # the node may have just restarted
        tables = follower.replication().tables
        return next((table.waits_for for table in tables if table.name == name), None)
    return "node unreachable"


def wait_for_state(follower: Client, name: str, words: str) -> None:
    wait_until(lambda: words in (state_of(follower, name) or ""), f"table {name}: {words}")


def wait_until_followed(follower: Client, *names: str) -> None:
    """Wait until a node follows tables, and has all writes that were acknowledged before."""
    since_s = time.monotonic()
    for name in names:
        wait_until(
            lambda name=name: (
                state_of(follower, name) == "" and is_current_since(follower, name, since_s)
            ),
            f"table {name} to be followed",
        )


def replicated_names(leader: Client, follower: Client) -> list[str]:
    """Return the tables that a follower receives, once it has the leader's present list."""
    leader.table("table").increment("marker")
    wait_until_equal(leader, follower, "table")
    wait_until_followed(follower, "table")
    return [table.name for table in follower.replication().tables]


def wait_for_error(client: Client, words: str) -> None:
    wait_until(lambda: words in " ".join(client.status().errors), f"the error: {words}")


def wait_for_problem(follower: Client, words: str) -> None:
    wait_until(lambda: words in problem_of(follower), f"the problem: {words}")


def problem_of(follower: Client) -> str:
    """Return why a node is not following; tolerates a node that has just restarted."""
    with suppress(NoConnection):
        return follower.replication().problem
    return "node unreachable"


def is_current_since(follower: Client, table: str, since_s: float) -> bool:
    """Return whether the reported lag of a table began after *since_s*, a monotonic time."""
    elapsed_s = time.monotonic() - since_s
    return any(
        other.name == table and other.lag_s < elapsed_s for other in follower.replication().tables
    )


def swap(table: Table, prefix: str = "in/") -> int:
    """Change more under a prefix than fits into one entry, and return the revision."""
    with table.stage(copy=True, prefix=prefix) as staging:
        staging.put_many({f"{prefix}large-{number}": os.urandom(1 << 20) for number in range(5)})
        done = staging.commit()
    assert done.is_swapped
    return done.revision
