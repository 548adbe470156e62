"""After permanent loss of the majority, a surviving node starts a new cluster from its data."""

import itertools
import re
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import grpc
import pytest

from regatta.cluster.members.recovery import force_new_cluster, run_machine
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from regatta.raft import (
    ChangeKind,
    ConfChange,
    ConfState,
    Entry,
    encode_conf_change,
    encode_conf_state,
)
from regatta.storage import RaftLog, ReadSnapshot, StateMachine, TableState
from regatta.storage.opening import Stores, open_stores
from regatta_client import Client, OutOfRange
from testing.daemon import KV, Certificate, Daemon
from testing.nodes import hash_of, make_joining_node, make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.filling import fill
from tests.integration.daemon.members import WITHOUT_CHECKPOINTS, is_known
from tests.integration.daemon.node_calls import keys, put

pytestmark = pytest.mark.long
# Runs the command, and kills itself after the given step.
DYING = """
import importlib, os, signal, sys
from regatta.cli.main import main
module = importlib.import_module(sys.argv[1])
step = getattr(module, sys.argv[2])
def last_step(*arguments, **named):
    step(*arguments, **named)
    os.kill(os.getpid(), signal.SIGKILL)
setattr(module, sys.argv[2], last_step)
main(sys.argv[3:])
"""
# A node that sends one chunk of a snapshot, and the next one only days later.
STINGY = """
import sys
from regatta.base import limits
limits.transfer_bytes_per_second = 1.0
from regatta.cli.main import main
sys.exit(main())
"""
# Retain the catalogue's whole log, but almost none of a table's log.
FEW_OF_TABLES = (
    "--raft.log-kept-bytes=100000",
    "--raft.snapshot-entries=100",
    "--raft.compaction-overhead=10",
)
TABLES = (b"one", b"two", b"three")
NEW = "--raft.cluster-id=2"
Written = dict[tuple[bytes, bytes], bytes]


class StingyDaemon(Daemon):
    """A node whose outgoing snapshot transfers never finish."""

    def command(self) -> list[str]:
        """Return the command line."""
        return [sys.executable, "-c", STINGY, *super().command()[3:]]


class HastyDaemon(Daemon):
    """A node whose newest tables exist only in its logs."""

    def command(self) -> list[str]:
        """Return the command line."""
        return [sys.executable, "-c", WITHOUT_CHECKPOINTS, *super().command()[3:]]


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Daemon]]:
    """Three running nodes."""
    nodes = make_nodes(tmp_path, 3)
    try:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_serving()
        yield nodes
    finally:
        for node in nodes:
            node.kill_9()


def write_until_killed(node: Daemon, written: Written, some: threading.Event) -> None:
    """Put keys, and record the acknowledged writes."""
    with node.channel() as channel:
        stub = KV(channel)
        for number in range(1_000_000):
            table, key = TABLES[number % 3], b"%06d" % (number % 300)
            value = b"%d" % number
            try:
                stub.put(PutRequest(table=table, key=key, value=value), timeout=10)
            except grpc.RpcError:
                written.pop((table, key), None)  # it may have taken effect
                return
            written[table, key] = value
            if number == 600:
                some.set()


def lose_most(nodes: list[Daemon]) -> Written:
    """Kill all nodes during writes to the first one; return the acknowledged writes."""
    written: Written = {}
    some = threading.Event()
    writer = threading.Thread(target=write_until_killed, args=(nodes[0], written, some))
    writer.start()
    assert some.wait(TIMEOUT_S)
    for node in nodes:
        node.process.send_signal(signal.SIGKILL)
    for node in nodes:
        node.wait_for_end()
    writer.join()
    return written


def recover(
    node: Daemon, *flags: str, program: tuple[str, ...] = ("-m", "regatta")
) -> subprocess.CompletedProcess[str]:
    """Run `regatta recover` with the flags of a node."""
    command = node.command()
    given = command[command.index("--dev-mode") + 1 :]
    return subprocess.run(
        [sys.executable, *program, "recover", *given, *flags],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )


def members(node: Daemon, *words: str) -> str:
    """Run `regatta members` against a node."""
    flags = [
        f"--address=https://localhost:{node.port}",
        f"--ca={node.certificate.certificate_path}",
    ]
    done = subprocess.run(
        [sys.executable, "-m", "regatta", "members", *words, *flags],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def check_all_there(node: Daemon, written: Written) -> None:
    with node.channel() as channel:
        stub = KV(channel)
        for (table, key), value in written.items():
            request = RangeRequest(table=table, key=key, linearizable=True)
            (pair,) = stub.range(request, timeout=TIMEOUT_S).kvs
            assert pair.value == value


def new_node(place: Path, number: int, known: Daemon) -> Daemon:
    """Return a new node that joins the running node *known*."""
    place.mkdir()
    node = Daemon(place, known.certificate)
    node.flags = (
        *(f"--raft.node-id={number}", NEW),
        f"--raft.initial-members=1=127.0.0.1:{known.raft_port}",
    )
    return node


def test_survivor_forms_new_cluster_and_new_nodes_join(nodes: list[Daemon], tmp_path: Path) -> None:
    written = lose_most(nodes)
    survivor, former, lost = nodes
    shutil.rmtree(lost.directory)
    done = recover(survivor, "--force-new-cluster", NEW)
    assert done.returncode == 0, done.stderr
    assert "LOST" in done.stdout
    assert "two" in done.stdout
    survivor.flags = (NEW, f"--raft.initial-members=1=127.0.0.1:{survivor.raft_port}")
    survivor.start()
    check_all_there(survivor, written)
    added = [new_node(tmp_path / f"new-{number}", number, survivor) for number in (4, 5)]
    try:
        for number, node in zip((4, 5), added, strict=True):
            members(survivor, "add", str(number), f"127.0.0.1:{node.raft_port}")
            node.launch()
        for node in added:
            node.wait_until_serving()
        assert "all tables have applied the change" in members(survivor, "list", "--wait")
        with added[1].channel() as channel:
            for table in TABLES[0], b"created later":
                request = PutRequest(table=table, key=b"later", value=b"later")
                assert 10**13 < KV(channel).put(request, timeout=TIMEOUT_S).header.revision < 10**14
        wait_until(lambda: len({hash_of(node) for node in (survivor, *added)}) == 1, "equal hashes")
        # As in any cluster, two of the three nodes continue without the survivor.
        survivor.kill_9()
        check_all_there(added[0], written | {(TABLES[0], b"later"): b"later"})
        survivor.start()
        # A node of the former cluster returns.
        former.launch()
        former.wait_for_line("rejected by node 1: expected cluster 2, got 1")
        survivor.wait_for_line("expected cluster 2, got 1")
        assert re.search("rejected a connection from .*: expected cluster 2", survivor.stderr)
        assert "node 2" not in members(survivor, "list")
    finally:
        for node in added:
            node.kill_9()


STEPS = (
    ("regatta.cli.subcommands.recover", "mark"),
    ("regatta.cli.subcommands.recover", "move"),
    ("regatta.cluster.members.recovery", "apply_logs"),
    ("regatta.cluster.members.recovery", "raise_revisions"),
    ("regatta.cluster.members.recovery", "replace_members"),
    ("regatta.cluster.members.recovery", "force_new_cluster"),
)


def test_rerun_completes_recovery_after_crash_at_any_step(
    nodes: list[Daemon], tmp_path: Path
) -> None:
    node, saved = nodes[0], tmp_path / "saved"
    assert "another Regatta node is running on" in recover(node, "--force-new-cluster", NEW).stderr
    written = lose_most(nodes)
    shutil.copytree(node.directory, saved)
    old_flags = node.flags
    new_flags = (NEW, f"--raft.initial-members=1=127.0.0.1:{node.raft_port}")
    for step in STEPS:
        shutil.rmtree(node.directory)
        shutil.copytree(saved, node.directory)
        node.flags = old_flags
        dying = recover(node, "--force-new-cluster", NEW, program=("-c", DYING, *step))
        assert dying.returncode == -signal.SIGKILL, dying.stderr
        # Until recovery completes, the node starts in neither the old cluster nor the new one.
        for flags in (old_flags, new_flags):
            node.flags = flags
            node.launch()
            assert node.wait_for_end() == 1, step
        node.flags = old_flags
        done = recover(node, "--force-new-cluster", NEW)
        assert done.returncode == 0, done.stderr
        node.flags = new_flags
        node.start()
        check_all_there(node, written)
        node.kill_9()


def test_recovery_is_rejected_with_live_majority_or_invalid_flags(nodes: list[Daemon]) -> None:
    node, nowhere = nodes[0], nodes[0].directory / "nowhere"
    node.kill_9()
    done = recover(node, "--force-new-cluster", NEW)
    assert done.returncode == 1
    assert "nodes 2, 3 are reachable: a majority of nodes 1, 2, 3 is up" in done.stderr
    for flags, code in ((), 0), (("--force-new-cluster", NEW), 1):
        done = recover(node, "--dry-run", *flags)
        assert (done.returncode, "1, 2, 3 is up" in done.stderr) == (code, True)
    for flags, expected in (
        ((NEW,), "recovery requires --force-new-cluster"),
        (("--force-new-cluster",), "--raft.cluster-id must be given"),
        (("--force-new-cluster", "--raft.cluster-id=1"), "cluster ID 1 is not new"),
        (("--force-new-cluster", NEW, "--raft.node-id=7"), "no data of node 7 found"),
        (("--dry-run", f"--raft.wal-dir={nowhere}"), "no Raft log found in"),
    ):
        done = recover(node, *flags)
        assert (done.returncode, expected in done.stderr) == (2, True), done.stderr
    assert not nowhere.exists()
    assert "(the catalogue)" in recover(node, "--dry-run").stdout
    # Nothing was changed, so the node rejoins the cluster.
    node.start()
    wait_until(lambda: len({hash_of(node) for node in nodes}) == 1, "equal hashes")


def test_pending_membership_change_of_old_cluster_is_ignored(
    tmp_path: Path, certificate: Certificate
) -> None:
    """The change is in the log, but this node cannot know whether it was committed."""
    daemon = Daemon(tmp_path, certificate)
    with daemon:
        with daemon.channel() as channel:
            KV(channel).put(
                PutRequest(table=TABLES[0], key=b"before", value=b"1"), timeout=TIMEOUT_S
            )
        daemon.stop()
        stores = open_stores(tmp_path / "raft", tmp_path / "state-machine-1-1")
        try:
            append_change(stores)
            before = tables_of(stores)
            force_new_cluster(stores, 1)
            after = tables_of(stores)
            assert {one.membership for one in after} == {encode_conf_state(ConfState((1,)))}
            for old, new in zip(before, after, strict=True):
                assert new.applied_index == old.applied_index + 1
                assert (new.incarnation != old.incarnation) == bool(new.name)
        finally:
            stores.close()
        daemon.start()
        with daemon.channel() as channel:
            KV(channel).put(
                PutRequest(table=TABLES[0], key=b"after", value=b"1"), timeout=TIMEOUT_S
            )
        check_all_there(daemon, {(TABLES[0], b"before"): b"1", (TABLES[0], b"after"): b"1"})


def test_only_voter_of_the_catalogue_recovers_tables_that_have_more_voters(
    tmp_path: Path, certificate: Certificate
) -> None:
    """Earlier versions left that state if they crashed just after a removal."""
    daemon = Daemon(tmp_path, certificate)
    with daemon:
        put(daemon, b"before")
        daemon.stop()
        refused = recover(daemon, "--force-new-cluster", NEW)
        assert refused.returncode == 2
        assert "Node 1 has this data" in refused.stdout
        assert "node 1 is already the only voter" in refused.stderr
        stores = open_stores(tmp_path / "raft", tmp_path / "state-machine-1-1")
        try:
            append_change(stores)
            table = next(one for one in tables_of(stores) if one.name)
            machine = StateMachine(stores.data, -1)
            machine.close()
            membership = encode_conf_state(ConfState((1, 2)))
            machine.set_membership(
                table.group, membership, table.applied_index + 1, table.applied_term
            )
            run_machine(machine)
            stores.data.checkpoint()
        finally:
            stores.close()
        done = recover(daemon, "--force-new-cluster", NEW)
        assert done.returncode == 0, done.stderr
        assert "from a cluster with nodes 2" in done.stdout
        daemon.flags = (*daemon.flags, NEW)
        daemon.start()
        put(daemon, b"after")
        assert keys(daemon, linearizable=True) == [b"after", b"before"]


def test_voter_that_was_added_since_the_last_checkpoint_counts(tmp_path: Path) -> None:
    [first] = nodes = make_nodes(tmp_path, 1)
    first.executable = (sys.executable, "-c", WITHOUT_CHECKPOINTS)
    with running(nodes):
        put(first, b"before")
        wait_until(lambda: is_known(nodes), "the member to be registered")
        nodes.append(second := make_joining_node(nodes, 2))
        second.launch()
        members(first, "add", "2", f"127.0.0.1:{second.raft_port}", "--wait")
        first.kill_9()
        assert "nodes 2 are reachable" in recover(first, "--force-new-cluster", NEW).stderr
        second.kill_9()
        done = recover(first, "--force-new-cluster", NEW)
        assert done.returncode == 0, done.stderr
        first.flags = (*first.flags, NEW)
        first.start()
        put(first, b"after")
        assert keys(first, linearizable=True) == [b"after", b"before"]


def tables_of(stores: Stores) -> list[TableState]:
    with ReadSnapshot(stores.data) as snapshot:
        return snapshot.groups()


def append_change(stores: Stores) -> None:
    """Append an entry that adds a node to each log."""
    kind, change = encode_conf_change(ConfChange(((ChangeKind.ADD_NODE, 2),)))
    log = RaftLog(stores.log, -1)
    for group, state in log.states().items():
        entry = Entry(state.term, log.last_index(group) + 1, kind, change)
        log.group(group, state).append([entry])
    log.close()
    log.run()
    RaftLog(stores.log, -1).replay()


def is_compacted(node: Daemon, table: str) -> bool:
    """Write more to a table, and return whether the node has compacted its first log entries."""
    with Client(
        f"localhost:{node.port}", ca=node.certificate.certificate_path, timeout_s=TIMEOUT_S
    ) as db:
        db.table(table).put("more", bytes(100_000))
        try:
            with db.table(table).watch(since=2):
                return False
        except OutOfRange:
            return True


@pytest.mark.parametrize("is_new", [True, False], ids=["new member", "tables created while down"])
def test_table_with_incomplete_snapshot_is_never_lost_silently(
    tmp_path: Path, is_new: bool
) -> None:
    nodes = make_nodes(tmp_path, 2 if is_new else 3, *FEW_OF_TABLES)
    for node in nodes[:2]:
        node.__class__ = StingyDaemon
    try:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_serving()
        if is_new:
            nodes.append(make_joining_node(nodes, 3, *FEW_OF_TABLES))
        new = nodes[2]
        new.kill_9()
        fill(nodes[0], 1000, 2000, tables=6)
        for node, number in itertools.product(nodes[:2], range(6)):
            wait_until(partial(is_compacted, node, f"table {number}"), "log compaction")
        new.launch()
        if is_new:
            wait_until(lambda: is_known(nodes[:2]), "all members to be registered")
            members(nodes[0], "add", "3", f"127.0.0.1:{new.raft_port}")
        for group in range(10001, 10007):
            new.wait_for_line(f"copying group {group} from another node")
        for node in nodes:
            node.kill_9()
        done = recover(new, "--force-new-cluster", NEW)
        assert done.returncode == 1
        assert "node 3 has not yet received these tables: " in done.stderr
        missing = done.stderr.splitlines()[0].rpartition(": ")[2].split(", ")
        done = recover(new, "--force-new-cluster", NEW, "--accept-missing-tables")
        assert done.returncode == 0, done.stderr
        new.flags = ("--raft.node-id=3", NEW)
        new.start()
        table = missing[-1].encode()
        with new.channel() as channel:
            stub = KV(channel)
            everything = RangeRequest(table=table, key=b"\0", range_end=b"\0", count_only=True)
            assert stub.range(everything, timeout=TIMEOUT_S).count == 0
            stub.put(PutRequest(table=table, key=b"key", value=b"new"), timeout=TIMEOUT_S)
        check_all_there(new, {(table, b"key"): b"new"})
    finally:
        for node in nodes:
            node.kill_9()


def test_dry_run_lists_tables_that_exist_only_in_logs(
    tmp_path: Path, certificate: Certificate
) -> None:
    with HastyDaemon(tmp_path, certificate) as daemon:
        with daemon.channel() as channel:
            for table in TABLES:
                KV(channel).put(PutRequest(table=table, key=b"key", value=b"1"), timeout=TIMEOUT_S)
        daemon.kill_9()
        before = recover(daemon, "--dry-run").stdout
        assert [line.split()[:2] for line in before.splitlines()[4:7]] == [
            ["one", "2"],
            ["three", "2"],
            ["two", "2"],
        ]
        # Nothing has changed.
        assert recover(daemon, "--dry-run").stdout == before
        daemon.start()
        check_all_there(daemon, {(table, b"key"): b"1" for table in TABLES})
