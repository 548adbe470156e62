"""Watches end when the node stops, or when the table is replaced or deleted."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import grpc
import pytest

from regatta.pb import regatta_pb2 as pb
from testing.daemon import KV, Certificate, Daemon, unary
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.backup_commands import run
from tests.integration.daemon.overrides import override_limits
from tests.integration.daemon.tables import Table
from tests.integration.daemon.watches import Watch, reported
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long
REPLACED = "OUT_OF_RANGE", "the table was restored or reset"


@pytest.fixture
def channel(daemon: Daemon) -> Iterator[grpc.Channel]:
    with daemon.channel() as channel:
        yield channel


@pytest.fixture
def table(channel: grpc.Channel) -> Table:
    table = Table(KV(channel), b"table")
    table.put(b"old")
    return table


@pytest.mark.parametrize("workers", [0, 1])
def test_shutdown_ends_many_watches_promptly(
    tmp_path: Path, certificate: Certificate, workers: int
) -> None:
    """Watches get every change until then; some have a deadline, and some no progress timer."""
    node = Node(tmp_path, certificate, "--api.drain=5s", f"--api.workers={workers}")
    override_limits(node, stop_grace_s=3600)  # a stop that waits for the watches times out
    with node, ExitStack() as stack:
        node.wait_for_workers(workers)
        channels = [stack.enter_context(node.channel()) for _ in range(4)]
        table = Table(KV(channels[0]), b"table")
        table.put(b"key")
        watches = [
            stack.enter_context(
                Watch(
                    *(channels[number % 4], table.name),
                    key=b"key" if number % 2 else b"",
                    progress_interval_ms=100 * (number % 3),
                    timeout=60 if number % 5 == 0 else None,
                )
            )
            for number in range(200)
        ]
        for watch in watches:
            watch.next()
        node.process.terminate()
        last = table.put(b"key", b"late").header.revision
        for watch in watches:
            assert watch.changes(last) == [(last, b"key", b"late")]
        assert {watch.end() for watch in watches} == {("UNAVAILABLE", "the server is stopping")}
        assert node.wait_for_end() == 0


def test_deleting_table_ends_its_watches(channel: grpc.Channel, table: Table) -> None:
    with (
        Watch(channel, table.name) as watch,
        Watch(channel, table.name, state=True, timeout=TIMEOUT_S) as other,
    ):
        known = watch.next()
        other.next()
        delete = unary(channel, "regatta.v1.Tables", "Delete", pb.DeleteTableResponse)
        delete(pb.DeleteTableRequest(name="table"), timeout=TIMEOUT_S)
        assert (watch.end()[0], other.end()[0]) == ("NOT_FOUND", "NOT_FOUND")
    for _ in range(3):
        table.put(b"new")
    fields = {"since_revision": known.revision, "incarnation": known.incarnation}
    with Watch(channel, table.name, **fields) as watch:
        code, text = watch.first_error()
        assert (code, text.partition(":")[0]) == REPLACED


def empty(node: Daemon, _: Path) -> None:
    """Reset all tables."""
    with node.channel() as channel:
        call = unary(channel, "regatta.v1.Maintenance", "Reset", pb.ResetResponse)
        call(pb.ResetRequest(operation=pb.ResetRequest.CLUSTER), timeout=TIMEOUT_S)


def restore(node: Daemon, directory: Path) -> None:
    """Restore the table from the earlier backup."""
    code, said = run("restore", node, directory)
    assert code == 0, said


@pytest.mark.parametrize(("replace", "left"), [(empty, {}), (restore, {b"old": b""})])
def test_state_is_sent_again_after_table_is_replaced(
    daemon: Daemon,
    channel: grpc.Channel,
    table: Table,
    tmp_path: Path,
    replace: Callable[[Daemon, Path], None],
    left: dict[bytes, bytes],
) -> None:
    """Watchers that did not request the state get an error saying that the table was replaced."""
    run("backup", daemon, tmp_path / "backup")
    table.put(b"gone")
    with ExitStack() as stack:
        with_state, without = (
            [
                stack.enter_context(Watch(channel, table.name, state=state, timeout=timeout))
                for timeout in (None, 50)
            ]
            for state in (True, False)
        )
        [known, _] = [watch.next() for watch in without]
        for watch in with_state:
            while not watch.next().state_end:
                pass
        replace(daemon, tmp_path / "backup")
        last = table.put(b"new").header.revision
        for watch in without:
            code, text = watch.end()
            assert (code, text.partition(":")[0]) == REPLACED
        for watch in with_state:
            pairs: dict[bytes, bytes | None] = {b"gone": b"", b"old": b""}
            incarnation = known.incarnation
            for response in watch.until(last):
                if response.state_begin:
                    pairs, incarnation = {}, response.incarnation
                pairs.update((pair.key, pair.value) for pair in response.pairs)
                pairs.update(reported(change)[1:] for change in response.changes)
            assert pairs == {**left, b"new": b""}
            assert incarnation != known.incarnation
