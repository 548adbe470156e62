"""`regatta members repair`, with replicas whose files were changed."""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

import pytest

from regatta.cli.exits import FAILED, NO_RESPONSE, NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta.pb.mvcc_pb2 import StoredKeyValue
from regatta_client import Compacted, RegattaError, Unavailable
from testing.daemon import Daemon
from testing.etcd import add_etcd_port, etcd_client
from testing.nodes import make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.cli.balancer import round_robin
from tests.integration.cli.user import Done, User, failure, variables_of
from tests.integration.cli.watching import client_of
from tests.unit.storage.storage import tamper

pytestmark = pytest.mark.long
RIGHT, WRONG = b"paid: 1234", b"paid: 9234"
KEY_SPACE = "spaced"
# Runs a node that sends no snapshot while a file exists.
GATED = """
import asyncio, os
from regatta.cli.main import entry
from regatta.tables.snapshots import Sender
respond = Sender.respond
async def gated(self, request):
    while os.path.exists({gate!r}):
        await asyncio.sleep(0.02)
    return await respond(self, request)
Sender.respond = gated
entry()
"""


def gate_of(nodes: list[Daemon]) -> Path:
    return nodes[0].directory.parent / "gate"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Daemon]]:
    directory = tmp_path_factory.mktemp("cluster")
    # Only repairs compare the replicas, so that a test decides when a difference becomes known.
    flags = f"--etcd.table={KEY_SPACE}", "--raft.compare-interval=off"
    found = make_nodes(directory, 3, *flags, short_elections=False)
    for node in found:
        add_etcd_port(node).executable = (
            sys.executable,
            "-c",
            GATED.format(gate=str(gate_of(found))),
        )
    with running(found):
        yield found


@pytest.fixture
def admin(nodes: list[Daemon], tmp_path: Path) -> User:
    """A user who knows only the address of node 1."""
    return User(tmp_path, variables_of(nodes[0]))


def key_of(table: str) -> bytes:
    return os.fsencode(f"key of {table}.")


def values(nodes: list[Daemon], table: str) -> list[bytes]:
    """Return each node's value of the key that is named like its table."""
    found = []
    for node in nodes:
        with client_of(node) as client:
            found.append(client.table(os.fsencode(table))[key_of(table)])
    return found


def change_files(node: Daemon, table: str, old: bytes, new: bytes) -> None:
    """Restart a node with other bytes at the end of the key's record."""
    assert node.stop() == 0
    (data,) = node.directory.glob("state-machine-*")
    try:
        tamper(data, key_of(table), old, new)
    finally:
        node.start()


def spoil(nodes: list[Daemon], table: str, wrong: dict[int, bytes]) -> None:
    """Create a table, and change its value in the files of some nodes, given by ID."""
    with client_of(nodes[0]) as client:
        client.table(os.fsencode(table)).put(key_of(table), RIGHT)
    assert values(nodes, table) == [RIGHT] * 3
    for number, value in wrong.items():
        change_files(nodes[number - 1], table, RIGHT, value)
    assert values(nodes, table) == [wrong.get(number, RIGHT) for number in (1, 2, 3)]


def make_leader(nodes: list[Daemon], number: int, table: str) -> None:
    listed_name = os.fsencode(table).decode(errors="backslashreplace")
    with client_of(nodes[number - 1]) as client:

        def leads() -> bool:
            with suppress(RegattaError):  # a node that has just started cannot lead yet
                client.membership.transfer(number)
            return client.status().tables[listed_name].leader == str(number)

        wait_until(leads, f"node {number} to lead")


def has_fetched(nodes: list[Daemon], table: str) -> list[bool]:
    """Return whether each node has begun to replace its replica of a table."""
    return [f"replacing table {table} with" in node.stderr for node in nodes]


def repaired(admin: User, *arguments: object) -> tuple[bool, list[int]]:
    """Repair one table; return whether the replica was replaced, and the nodes that it equals."""
    done = admin.run("members", "repair", *arguments, "-o", "json")
    assert done.code == SUCCESS, done.err
    (result,) = json.loads(done.out)
    assert result.keys() == {"name", "id", "is_replaced", "equal_to"}
    return result["is_replaced"], result["equal_to"]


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
                if has_ended.is_set():
                    return

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            has_ended.set()
        writer.result()


@contextmanager
def held_repair(nodes: list[Daemon], admin: User, table: str) -> Iterator[subprocess.Popen[bytes]]:
    """Start to repair node 2, whose snapshot transfer waits until the block exits."""
    spoil(nodes, table, {2: WRONG})
    gate_of(nodes).touch()
    try:
        pipe = subprocess.PIPE
        command = admin.start("members", "repair", 2, table, stdout=pipe, stderr=pipe)
        wait_until(lambda: has_fetched(nodes, table)[1], "the snapshot transfer")
        yield command
    finally:
        gate_of(nodes).unlink()


def ended(command: subprocess.Popen[bytes]) -> Done:
    out, err = command.communicate(timeout=TIMEOUT_S)
    return Done(command.returncode, out, err.decode())


@pytest.mark.parametrize("wrong", [1, 2, 3])
def test_only_the_wrong_replica_is_replaced_through_a_load_balancer(
    nodes: list[Daemon], admin: User, wrong: int
) -> None:
    others = sorted({1, 2, 3} - {wrong})
    for entry in range(3):
        spoil(nodes, table := f"balanced-{wrong}-{entry}", {wrong: WRONG})
        ports = [node.port for node in nodes[entry:] + nodes[:entry]]
        with round_robin(ports) as port:
            address = f"--address=127.0.0.1:{port}"
            refused = admin.run("members", "repair", others[0], table, address)
            assert f"but node {wrong} differs" in refused.err
        with round_robin(ports) as port:
            address = f"--address=127.0.0.1:{port}"
            assert repaired(admin, wrong, table, address) == (True, others)
            assert not repaired(admin, others[1], table, address)[0]
        assert values(nodes, table) == [RIGHT] * 3
        assert has_fetched(nodes, table) == [number == wrong for number in (1, 2, 3)]


def test_leader_is_repaired_during_writes_without_history(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "led", {2: WRONG})
    assert admin.run("tables", "set-retention", "led", "--retention=off").code == SUCCESS
    make_leader(nodes, 2, "led")
    with being_written(nodes[0], "led"), being_written(nodes[1], "led"):
        assert repaired(admin, 2, "led") == (True, [1, 3])
    assert values(nodes, "led") == [RIGHT] * 3
    assert repaired(admin, 3, "led") == (False, [1, 2])


def test_leader_is_repaired_while_the_others_are_drained(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "drained", {2: WRONG})
    try:
        for number in (1, 3):
            assert admin.run("members", "drain", number).code == SUCCESS
        make_leader(nodes, 2, "drained")
        assert repaired(admin, 2, "drained") == (True, [1, 3])
    finally:
        for number in (1, 3):
            assert admin.run("members", "undrain", number).code == SUCCESS


def check_field_is_compared(
    nodes: list[Daemon], admin: User, table: str, field: str, right: int
) -> None:
    """Change the last field before the value 1 on node 3, which leads and reports no fault."""
    assert values(nodes, table) == [b"1"] * 3
    value = StoredKeyValue(value=b"1").SerializeToString()
    old, new = (
        StoredKeyValue(**{field: n}).SerializeToString() + value for n in (right, right ^ 1)
    )
    change_files(nodes[2], table, old, new)
    make_leader(nodes, 3, table)
    refused = admin.run("members", "repair", 2, table)
    assert (refused.code, "but node 3 differs" in refused.err) == (FAILED, True), refused.err
    assert repaired(admin, 3, table) == (True, [1, 2])
    assert has_fetched(nodes, table) == [False, False, True]


def test_versions_and_leases_are_compared(nodes: list[Daemon], admin: User) -> None:
    with etcd_client(nodes[0]) as etcd:
        for _ in range(5):
            etcd.put(key=key_of(KEY_SPACE), value=b"1")
        check_field_is_compared(nodes, admin, KEY_SPACE, "version", 5)
        lease = etcd.lease_grant(TTL=3600, ID=1000).ID
        etcd.put(key=key_of(KEY_SPACE), value=b"1", lease=lease)
        check_field_is_compared(nodes, admin, KEY_SPACE, "lease", lease)


def test_expiry_times_are_compared(nodes: list[Daemon], admin: User) -> None:
    with client_of(nodes[0]) as client:
        client.table("timed").put(key_of("timed"), "1", ttl_s=3600)
        expiry_ms = client.table("timed").get(key_of("timed")).deadline_ms
    check_field_is_compared(nodes, admin, "timed", "deadline_ms", expiry_ms)


def test_only_a_replaced_replica_loses_its_history(nodes: list[Daemon], admin: User) -> None:
    with client_of(nodes[0]) as client:
        first = client.table("kept").put("old", "1").revision
        client.table("kept").put("old", "2")
    spoil(nodes, "kept", {2: WRONG})
    assert admin.run("members", "repair", 2, "kept").out == (
        b"kept: node 2 has a new snapshot, equal to nodes 1, 3; its history of the table starts "
        b"over\n"
    )
    with client_of(nodes[1]) as client:
        assert not [error for error in client.status().errors if "table kept" in error]
        with pytest.raises(Compacted):
            client.table("kept").get("old", at=first)
    done = admin.run("members", "repair", 3, "kept")
    assert done.out == b"kept: node 3 is equal to nodes 1, 2; nothing was changed\n"
    with client_of(nodes[2]) as client:
        assert client.table("kept").get("old", at=first).value == b"1"


@pytest.mark.parametrize("table", ["orders", os.fsdecode(b"caf\xe9")], ids=["text", "bytes"])
def test_healthy_node_is_refused_and_the_remedy_repairs(
    nodes: list[Daemon], admin: User, table: str
) -> None:
    spoil(nodes, table, {3: WRONG})
    make_leader(nodes, 3, table)
    refused = admin.run("members", "repair", 1, table)
    assert failure(refused)[0] == FAILED
    assert values(nodes, table) == [RIGHT, RIGHT, WRONG]
    done = admin.shell(refused.err.split("`")[1])
    assert b": node 3 has a new snapshot, equal to nodes 1, 2;" in done.out, done
    assert values(nodes, table) == [RIGHT] * 3


def test_nothing_is_replaced_without_a_majority(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "split", {2: WRONG, 3: b"paid: 8234"})
    refused = admin.run("members", "repair", 2, "split")
    assert (refused.code, "inspect the data" in refused.err) == (FAILED, True)
    assert values(nodes, "split") == [RIGHT, WRONG, b"paid: 8234"]
    spoil(nodes, "lonely", {2: WRONG})
    assert nodes[2].stop() == 0
    try:
        code, problem = failure(admin.run("members", "repair", 2, "lonely"))
        assert code == NO_RESPONSE
        assert "node 3 did not take part in the comparison: start" in problem
        assert admin.run("members", "repair", 3, "lonely").code == NO_RESPONSE
    finally:
        nodes[2].start()
    assert values(nodes, "lonely") == [RIGHT, WRONG, RIGHT]


def test_repair_survives_a_killed_source(nodes: list[Daemon], tmp_path: Path) -> None:
    try:
        with held_repair(nodes, User(tmp_path, variables_of(nodes[2])), "orphan") as command:
            nodes[0].kill_9()
        done = ended(command)
    finally:
        nodes[0].start()
    assert done.out.startswith(b"orphan: node 2 has a new snapshot, equal to node 3;"), done
    assert values(nodes, "orphan") == [RIGHT] * 3


@pytest.mark.parametrize("entry", [1, 2])
def test_repair_of_a_killed_node_can_be_repeated(
    nodes: list[Daemon], tmp_path: Path, entry: int
) -> None:
    admin, table = User(tmp_path, variables_of(nodes[entry - 1])), f"killed-{entry}"
    with held_repair(nodes, admin, table) as command:
        nodes[1].kill_9()
        done = ended(command)
    nodes[1].start()
    assert done.code == NO_RESPONSE
    assert "Run the command again" in done.err
    assert "write" not in done.err
    assert repaired(admin, 2, table) == (True, [1, 3])


def test_finished_repair_survives_a_kill(nodes: list[Daemon]) -> None:
    # The second repair follows a checkpoint closely, so the next one is not due yet.
    tables = ["durable-1", "durable-2"]
    for table in tables:
        spoil(nodes, table, {2: WRONG})
    with client_of(nodes[0]) as client:
        for table in tables:
            assert client.membership.repair(2, table).is_replaced
        nodes[1].kill_9()
    nodes[1].start()
    assert [values(nodes, table) for table in tables] == [[RIGHT] * 3] * 2


def test_mirror_gets_the_repaired_value(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "mirrored", {2: WRONG})
    with client_of(nodes[1]) as client, client.table("mirrored").mirror() as mirror:
        assert mirror[key_of("mirrored")] == WRONG
        assert repaired(admin, 2, "mirrored") == (True, [1, 3])
        wait_until(lambda: mirror[key_of("mirrored")] == RIGHT, "the repaired value")
        client.table("mirrored").put("later", "1")
        wait_until(lambda: b"later" in mirror, "the next write")


def following(node: Daemon, table: str) -> tuple[str, ...]:
    """Return the flags of a follower cluster that knows only *node*."""
    return (
        f"--replication.leader-address=localhost:{node.port}",
        f"--replication.ca-filename={node.certificate.certificate_path}",
        f"--replication.tables={table}",
    )


def follower_of(node: Daemon, table: str, directory: Path) -> Daemon:
    """Return a follower cluster of one node, not yet started."""
    return make_nodes(directory, 1, *following(node, table))[0]


def wait_for_value(nodes: list[Daemon], table: str, value: bytes) -> None:
    def has_arrived() -> bool:
        with suppress(RegattaError, KeyError):
            return values(nodes, table) == [value] * len(nodes)
        return False

    wait_until(has_arrived, "the replication")


def test_follower_renews_a_wrong_copy(nodes: list[Daemon], admin: User, tmp_path: Path) -> None:
    spoil(nodes, "spread", {2: WRONG})
    with running([follower := follower_of(nodes[1], "spread", tmp_path)]):
        wait_for_value([follower], "spread", WRONG)
        assert repaired(admin, 2, "spread") == (True, [1, 3])
        there = User(tmp_path, variables_of(follower))
        assert there.run("replication", "hold", "spread").code == SUCCESS
        done = there.run("tables", "delete", "spread", "--yes")
        assert done.code == SUCCESS, done.err
        wait_for_value([follower], "spread", RIGHT)


def test_outvoted_replica_is_not_copied(nodes: list[Daemon], admin: User, tmp_path: Path) -> None:
    spoil(nodes, "source", {2: WRONG})
    assert admin.run("members", "repair", 1, "source").code == FAILED
    follower = follower_of(nodes[1], "source", tmp_path)
    refusal = "the replica of table source on node 2 differs from that of nodes 1, 3"
    with client_of(nodes[1]) as client:
        wait_until(lambda: "table source" in " ".join(client.status().errors), "the report")
        with pytest.raises(Unavailable, match=refusal):
            client.table("source").rollback(to=1)
        with pytest.raises(Unavailable, match=refusal):
            client.backup(tmp_path / "backup", tables=["source"])
        follower.launch()
        try:
            wait_until(lambda: refusal in follower.stderr, "the refusal of the copy")
            assert repaired(admin, 2, "source") == (True, [1, 3])
            client.backup(tmp_path / "backup", tables=["source"])
            wait_for_value([follower], "source", RIGHT)
        finally:
            follower.kill_9()


def test_error_names_the_tables_before_and_after(nodes: list[Daemon], admin: User) -> None:
    spoil(nodes, "first", {})
    done = admin.run("members", "repair", 2, "first", "missing", "last", "-o", "json")
    assert done.code == NOT_FOUND
    assert "Finished: first. Not tried: last." in " ".join(done.err.split())


def test_repair_continues_after_an_interruption(nodes: list[Daemon], admin: User) -> None:
    with held_repair(nodes, admin, "slow") as command:
        command.send_signal(signal.SIGINT)
        assert "Run the command again" in ended(command).err
        late = admin.run("members", "repair", 2, "slow", "--timeout=1s")
        assert failure(late) == (NO_RESPONSE, "the repair of slow has not ended within --timeout")
        assert "Run the command again" in late.err
    wait_until(lambda: "repaired table slow" in nodes[1].stderr, "the repair")
    assert values(nodes, "slow") == [RIGHT] * 3


def test_follower_cluster_is_repaired(nodes: list[Daemon], tmp_path: Path) -> None:
    followers = make_nodes(tmp_path, 3, *following(nodes[0], "followed"), short_elections=False)
    spoil(nodes, "followed", {})
    with running(followers):
        wait_for_value(followers, "followed", RIGHT)
        change_files(followers[1], "followed", RIGHT, WRONG)
        admin = User(tmp_path, variables_of(followers[0]))
        with being_written(nodes[0], "followed"):
            assert repaired(admin, 2, "followed") == (True, [1, 3])
        assert values(followers, "followed") == [RIGHT] * 3
        with client_of(nodes[0]) as client:
            client.table("followed").put(key_of("followed"), "later")
        wait_for_value(followers, "followed", b"later")


def test_bad_operands_are_refused(admin: User) -> None:
    assert admin.run("members", "repair", 2, "missing").code == NOT_FOUND
    assert admin.run("members", "repair", 2, "").code == WRONG_USAGE
    assert failure(admin.run("members", "repair", 9, "missing")) == (
        FAILED,
        "node 9 is not a member of this cluster",
    )


def test_single_node_is_refused(user: User, table: str) -> None:
    code, problem = failure(user.run("members", "repair", 1, table, "--token=sesame"))
    assert code == FAILED
    assert problem.startswith("node 1 is the only member, so there is no other replica")
    assert user.run("get", table, "a").out == b"1"
