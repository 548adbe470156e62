"""Watches that resume on another node, which may be lagging or rebuilding its tables."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress

import grpc
import pytest

from regatta.pb.regatta_pb2 import ResetRequest, ResetResponse
from testing.daemon import KV, Daemon, unary
from testing.network import Line, Network
from testing.nodes import make_nodes, running, set_members
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.tables import Table
from tests.integration.daemon.watch_checker import Follower, judge
from tests.integration.daemon.watches import Watch
from tests.integration.daemon.write_log import EVERYTHING, Change, Log, Written

pytestmark = pytest.mark.long
FAR_S = 0.5  # longer than the other nodes take to apply a change


@pytest.fixture(scope="module")
def network() -> Iterator[Network]:
    network = Network({})
    yield network
    network.close()


@pytest.fixture(scope="module")
def nodes(network: Network, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Daemon]]:
    nodes = make_nodes(tmp_path_factory.mktemp("cluster"), 3)
    for number, node in enumerate(nodes, 1):
        network.add(number, node.raft_port)
    set_members(nodes, network.port)
    with running(nodes):
        yield nodes


@pytest.fixture
def channels(nodes: list[Daemon], network: Network) -> Iterator[list[grpc.Channel]]:
    """Channels to all nodes; any partition is healed after the test."""
    channels = [node.channel() for node in nodes]
    yield channels
    network.heal()
    for channel in channels:
        channel.close()


def cut_off(network: Network, node: int) -> None:
    network.do(Line.block, *(pair for pair in network.lines if node in pair))


def behind(table: Table) -> int:
    """Return the ID of a node that does not lead the table."""
    return table.put(b"first").header.raft_leader_id % 3 + 1


def test_lagging_node_does_not_resend_old_changes(
    channels: list[grpc.Channel], network: Network
) -> None:
    """The node waits until it has applied the revision that the client resumes from."""
    table = Table(KV(channels[0]), b"continued")
    node = behind(table)
    table = Table(KV(channels[node % 3]), table.name)
    with Watch(channels[node % 3], table.name) as watch:
        watch.next()
        table.put(b"both")
        cut_off(network, node)
        known = table.put(b"known").header.revision
        watch.until(known)
    with (
        Watch(channels[node - 1], table.name, since_revision=known) as watch,
        Watch(channels[node - 1], table.name, since_revision=known, timeout=TIMEOUT_S) as other,
    ):
        last = table.put(b"last").header.revision
        time.sleep(FAR_S)
        network.heal()
        for one in (watch, other):
            assert one.next().revision == known
            assert one.changes(last) == [(last, b"last", b"")]


def test_progress_reports_lag(channels: list[grpc.Channel], network: Network) -> None:
    table = Table(KV(channels[0]), b"aged")
    node = behind(table)
    table = Table(KV(channels[node % 3]), table.name)
    fields = {"progress_interval_ms": 100}
    with (
        Watch(channels[node - 1], table.name, **fields) as watch,
        Watch(channels[node - 1], table.name, **fields, timeout=TIMEOUT_S) as other,
    ):
        for one in (watch, other):
            while not one.next().HasField("lag_ms"):
                pass
        cut_off(network, node)
        revision = table.put(b"unknown there").header.revision
        written_s = time.monotonic()
        while time.monotonic() < written_s + 3.0:
            responses = [one.next() for one in (watch, other)]
            assert not any(response.changes for response in responses)
        # The node has been stale for at least this long.
        known_s = time.monotonic() - written_s
        responses = [one.next() for one in (watch, other)]
        assert min(response.lag_ms for response in responses) >= 1000 * known_s
        network.heal()
        for one in (watch, other):
            assert one.changes(revision) == [(revision, b"unknown there", b"")]
            while not (response := one.next()).HasField("lag_ms") or response.lag_ms > 1000:
                pass


def test_watch_started_on_partitioned_node_reports_full_lag(
    channels: list[grpc.Channel], network: Network
) -> None:
    table = Table(KV(channels[0]), b"stale")
    node = behind(table)
    with Watch(channels[node - 1], table.name, linearizable=True) as watch:
        watch.next()
    cut_off(network, node)
    Table(KV(channels[node % 3]), table.name).put(b"unknown there")
    written_s = time.monotonic()
    time.sleep(4 * FAR_S)  # longer than the node waits for the leader
    for timeout in (None, TIMEOUT_S):
        known_s = time.monotonic() - written_s
        fields = {"progress_interval_ms": 100, "timeout": timeout}
        with Watch(channels[node - 1], table.name, **fields) as watch:
            watch.next()
            assert watch.next().lag_ms >= 1000 * known_s


def test_partitioned_node_rejects_newer_token_instead_of_sending_state(
    channels: list[grpc.Channel], network: Network
) -> None:
    table = Table(KV(channels[0]), b"refused")
    node = behind(table)
    cut_off(network, node)
    Table(KV(channels[node % 3]), table.name).put(b"unknown there")
    with Watch(channels[node % 3], table.name, linearizable=True) as watch:
        fields = {"resume_token": watch.next().resume_token, "state": True}
    with (
        Watch(channels[node - 1], table.name, **fields) as watch,
        Watch(channels[node - 1], table.name, **fields, linearizable=True) as other,
    ):
        assert [one.first_error()[0] for one in (watch, other)] == ["UNAVAILABLE"] * 2


def test_watchers_lose_no_change_while_node_rebuilds_tables(channels: list[grpc.Channel]) -> None:
    """Watchers continue on the same node or on the next one."""
    table, written = Table(KV(channels[0]), b"copied"), Written()

    def put(key: bytes, value: bytes) -> None:
        written.note(table.put(key, value).header.revision, Change(key, value))

    for number in range(50):
        put(b"%d" % number, bytes(10_000))
    watchers = (
        Follower("one", EVERYTHING, since_revision=1),
        Follower("other", EVERYTHING, state=True),
    )
    reset = unary(channels[1], "regatta.v1.Maintenance", "Reset", ResetResponse)
    with ExitStack() as stack:
        calls = [
            stack.enter_context(watching(watcher, channels[1], table, 0)) for watcher in watchers
        ]
        for watcher, watch in zip(watchers, calls, strict=True):
            watcher.take(watch.next())
        asked = reset.future(ResetRequest(), timeout=TIMEOUT_S)
        for number in range(20):
            put(b"%d" % number, b"%d" % number)
        asked.result()
        put(b"last", b"")
        for other, watch in zip(watchers, calls, strict=True):
            follow(other, watch, written.newest)
    for one in watchers:
        while one.end < written.newest:
            with watching(one, channels[2], table, written.newest) as watch:
                follow(one, watch, written.newest)
    assert judge(Log([written]), watchers) == []


def watching(one: Follower, channel: grpc.Channel, table: Table, newest: int) -> Watch:
    """Start the next watch for a watcher."""
    fields = one.next_request(newest).ListFields()
    return Watch(channel, table.name, **{field.name: value for field, value in fields})


def follow(one: Follower, watch: Watch, last: int) -> None:
    """Read from a watch until revision *last*, or until the watch ends."""
    with suppress(grpc.RpcError):
        while one.end < last:
            one.take(watch.next())
