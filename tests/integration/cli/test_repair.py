"""`regatta members repair`, with replicas whose files were changed."""

import json
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

import pytest

from regatta import __version__
from regatta.cli.client.repairing import ReplicaDigests, majority
from regatta.cli.exits import FAILED, NO_RESPONSE, NOT_FOUND, SUCCESS, WRONG_USAGE, CommandError
from regatta.pb.mvcc_pb2 import KeyValue
from regatta_client import RegattaError
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.waiting import wait_until
from tests.integration.cli.user import User, failure, variables_of
from tests.integration.cli.watching import client_of
from tests.unit.storage.storage import tamper

pytestmark = pytest.mark.long
RIGHT, WRONG = b"paid: 1234", b"paid: 9234"
# Runs a node whose status lacks the field, as that of 0.8 does.
WITHOUT_IS_FAULTY = """
from regatta.cli.main import entry
from regatta.server.api import cluster
message = cluster.TableStatus
cluster.TableStatus = lambda is_faulty, **fields: message(**fields)
entry()
"""


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Daemon]]:
    with cluster(tmp_path_factory.mktemp("cluster"), short_elections=False) as found:
        yield found


@pytest.fixture
def admin(nodes: list[Daemon], tmp_path: Path) -> User:
    """A user who knows only the address of node 1."""
    return User(tmp_path, variables_of(nodes[0]))


def values(nodes: list[Daemon], table: str) -> list[bytes]:
    """Return each node's value of the key that is named like its table."""
    found = []
    for node in nodes:
        with client_of(node) as client:
            found.append(client.table(table)[f"key of {table}"])
    return found


def expiry_times(nodes: list[Daemon], table: str) -> list[int]:
    """Return each node's expiry time of the key that is named like its table."""
    found = []
    for node in nodes:
        with client_of(node) as client:
            found.append(client.table(table).get(f"key of {table}", linearizable=True).deadline_ms)
    return found


def change_files(node: Daemon, table: str, old: bytes, new: bytes) -> None:
    """Restart a node with other bytes at the end of the key's record."""
    assert node.stop() == 0
    (data,) = node.directory.glob("state-machine-*")
    tamper(data, f"key of {table}".encode(), old, new)
    node.start()


def spoil(nodes: list[Daemon], table: str, wrong: dict[int, bytes]) -> None:
    """Create a table, and change its value in the files of some nodes, given by ID."""
    with client_of(nodes[0]) as client:
        client.table(table).put(f"key of {table}", RIGHT)
    assert values(nodes, table) == [RIGHT] * 3
    for number, value in wrong.items():
        change_files(nodes[number - 1], table, RIGHT, value)
    assert values(nodes, table) == [wrong.get(number, RIGHT) for number in (1, 2, 3)]


def make_leader(nodes: list[Daemon], number: int, table: str) -> None:
    with client_of(nodes[number - 1]) as client:

        def leads() -> bool:
            client.membership.transfer(number, table)
            return client.status().tables[table].leader == str(number)

        wait_until(leads, f"node {number} to lead")


def asked_for_snapshot(nodes: list[Daemon], table: str) -> list[bool]:
    """Return whether each node was asked for a snapshot of a table, and none for all tables."""
    assert not any("requested a new copy of all tables" in node.stderr for node in nodes)
    return [f"requested a new copy of {table} " in node.stderr for node in nodes]


@contextmanager
def being_written(node: Daemon, table: str) -> Iterator[None]:
    """Add keys to a table, and renew them, until the block exits."""
    has_ended = threading.Event()

    def write() -> None:
        with client_of(node) as client:
            for number in count():
                with suppress(RegattaError):  # the leader may change
                    client.table(table).put(f"n/{number}", "1", ttl_s=3600)
                    client.table(table).touch_range(prefix="n/", ttl_s=3600)
                if has_ended.wait(0.01):
                    return

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            has_ended.set()
        writer.result()


def test_leader_is_repaired_during_writes(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "led", {2: WRONG})
    make_leader(nodes, 2, "led")
    with being_written(nodes[0], "led"):
        done = admin.run("members", "repair", 2, "led", "-o", "json")
    assert done.code == SUCCESS, done.err
    (result,) = json.loads(done.out)
    assert result.pop("revision") > 0
    assert result == {"name": "led", "id": 2, "had_differed": True, "equal_to": [1, 3]}
    assert values(nodes, "led") == [RIGHT] * 3
    assert asked_for_snapshot(nodes, "led") == [False, True, False]


def test_replica_with_wrong_expiry_time_is_repaired_and_is_no_source(
    nodes: list[Daemon], admin: User
) -> None:
    """The node has just started, so it has not found the fault itself."""
    with client_of(nodes[0]) as client:
        client.table("timed").put("key of timed", "1", ttl_s=3600)
    (right,) = set(expiry_times(nodes, "timed"))
    value = KeyValue(value=b"1").SerializeToString()
    old, new = (KeyValue(deadline_ms=ms).SerializeToString() + value for ms in (right, right + 1))
    change_files(nodes[2], "timed", old, new)
    make_leader(nodes, 3, "timed")
    refused = admin.run("members", "repair", 2, "timed")
    assert (refused.code, "Node 3 differs" in refused.err) == (FAILED, True), refused.err
    assert expiry_times(nodes, "timed") == [right, right, right + 1]
    done = admin.run("members", "repair", 3, "timed", "-o", "json")
    assert done.code == SUCCESS, done.err
    (result,) = json.loads(done.out)
    assert (result["had_differed"], result["equal_to"]) == (True, [1, 2])
    assert expiry_times(nodes, "timed") == [right] * 3
    assert asked_for_snapshot(nodes, "timed") == [False, False, True]


def test_node_that_finds_fault_with_its_replica_is_no_source() -> None:
    equal = ReplicaDigests(1, dict.fromkeys(range(1, 6), b"digest"))
    assert majority(equal, {2, 3}, [1, 2, 3, 4, 5], 2, b"table") == [1, 4, 5]
    with pytest.raises(CommandError, match="no majority"):
        majority(equal, {3}, [1, 2, 3], 2, b"table")


def test_nothing_is_replaced_while_a_node_is_too_old(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "mixed", {})
    old, current = nodes[2], nodes[2].executable
    try:
        old.executable = sys.executable, "-c", WITHOUT_IS_FAULTY
        old.restart()
        for number in (2, 3):
            assert failure(admin.run("members", "repair", number, "mixed")) == (
                FAILED,
                f"node 3 runs a version ({__version__}) that does not report whether its replica "
                "of mixed is healthy",
            )
    finally:
        old.executable = current
        old.restart()
    assert asked_for_snapshot(nodes, "mixed") == [False] * 3


def test_wrong_node_is_refused_and_the_remedy_repairs(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "orders", {3: WRONG})
    assert admin.run("tables", "set-retention", "orders", "--retention=off").code == SUCCESS
    refused = admin.run("members", "repair", 1, "orders")
    assert failure(refused) == (
        FAILED,
        "no majority of nodes 1, 2, 3 has equal, healthy replicas of orders without node 1",
    )
    assert values(nodes, "orders") == [RIGHT, RIGHT, WRONG]
    done = admin.shell(refused.err.split("`")[1])
    assert done.out.startswith(b"orders: node 3 has a new snapshot, equal to nodes 1, 2 at "), done
    assert values(nodes, "orders") == [RIGHT] * 3


def test_nothing_is_replaced_without_a_majority(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "split", {2: WRONG, 3: b"paid: 8234"})
    assert failure(admin.run("members", "repair", 2, "split"))[0] == FAILED
    assert values(nodes, "split") == [RIGHT, WRONG, b"paid: 8234"]
    spoil(nodes, "lonely", {2: WRONG})
    assert nodes[2].stop() == 0
    try:
        refused = admin.run("members", "repair", 2, "lonely")
        assert (refused.code, "no majority" in refused.err) == (FAILED, True)
        assert "cannot reach node 3" in refused.err
        assert admin.run("members", "repair", 3, "lonely").code == NO_RESPONSE
    finally:
        nodes[2].start()
    assert values(nodes, "lonely") == [RIGHT, WRONG, RIGHT]


def test_bad_operands_are_refused(admin: User) -> None:
    assert admin.run("members", "repair", 2, "missing").code == NOT_FOUND
    assert admin.run("members", "repair", 2, "").code == WRONG_USAGE
    assert failure(admin.run("members", "repair", 9, "missing")) == (
        FAILED,
        "node 9 is not a member of this cluster",
    )


def test_single_node_is_refused(user: User, table: str) -> None:
    assert failure(user.run("members", "repair", 1, table, "--token=sesame")) == (
        FAILED,
        "node 1 is the only member, so there is no other replica to repair it from",
    )
    assert user.run("get", table, "a").out == b"1"
