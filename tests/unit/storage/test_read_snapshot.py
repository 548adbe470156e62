"""Read snapshots: reader slots, closing, time slices, and the pages that snapshots retain."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from regatta.base.errors import ResourceExhausted, StartError
from regatta.pb.mvcc_pb2 import Command, Compare, RequestOp, Txn
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import BatchReader, FreedPages, HashScan, ReadSnapshot, ReadTxn, StateMachine
from regatta.storage._env import Environment
from testing.waiting import wait_until
from tests.unit.storage.storage import Applier, checkpointing, put, running

ALL = RangeRequest(key=b"\0", range_end=b"\0")
PAIR_COUNT = 5000


@pytest.fixture
def applier(tmp_path: Path) -> Iterator[Applier]:
    with running(StateMachine, tmp_path / "data") as machine:
        yield Applier(machine)


@pytest.fixture
def filled(applier: Applier) -> Applier:
    applier.apply(*[put(b"%05d" % number, b"value" * 20) for number in range(PAIR_COUNT)])
    return applier


def take_all(environment: Environment) -> list[ReadSnapshot]:
    """Occupy every reader slot."""
    taken: list[ReadSnapshot] = []
    with suppress(ResourceExhausted):
        while True:
            taken.append(ReadSnapshot(environment))
    assert len(taken) > 4000
    return taken


def test_checkpoint_succeeds_without_free_reader_slots(tmp_path: Path) -> None:
    path = tmp_path / "data"
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        for _ in range(2):
            with checkpointing(machine) as checkpointer:
                taken = take_all(machine.environment)
                for number in range(3):
                    applier.apply(put(b"key", b"%d" % number))
                    checkpointer.ask(at_once=True)
                    wait_until(lambda: checkpointer.durable == machine.committed)
                assert checkpointer.failure == ""
                assert machine.environment.free_page_count() >= 0
                with pytest.raises(ResourceExhausted, match="too many concurrent reads"):
                    machine.environment.state()
                with pytest.raises(StartError):
                    BatchReader(machine.environment)
            taken.clear()
            machine.environment.state()
    # The same holds after a restart, before the first checkpoint.
    with running(StateMachine, path) as machine:
        taken = take_all(machine.environment)
        machine.environment.checkpoint()
        taken.clear()


def test_closed_snapshot_raises_snapshot_expired(filled: Applier) -> None:
    snapshot = ReadSnapshot(filled.machine.environment)
    table = filled.state().table_id
    scan = snapshot.scan(table, ALL)
    assert not scan.step()
    snapshot.close()
    snapshot.close()
    for use in (
        scan.step,
        scan.finish_page,
        snapshot.groups,
        snapshot.hash,
        lambda: snapshot.find(b"table"),
        lambda: snapshot.positions(10001),
        lambda: snapshot.scan(table, ALL),
        lambda: snapshot.transact(table, b""),
    ):
        with pytest.raises(ResourceExhausted, match="snapshot expired"):
            use()


def test_snapshot_closes_at_end_of_with_block(filled: Applier) -> None:
    before = filled.machine.environment.state().reader_count
    with ReadSnapshot(filled.machine.environment) as snapshot:
        assert filled.machine.environment.state().reader_count == before + 1
    assert filled.machine.environment.state().reader_count == before
    with pytest.raises(ResourceExhausted):
        snapshot.groups()


def test_sliced_scans_match_unsliced_results(filled: Applier) -> None:
    table = filled.state().table_id
    snapshot = ReadSnapshot(filled.machine.environment)
    hashed = HashScan(snapshot)
    slices = sum(iter(lambda: not hashed.work(0), False))
    assert slices > 3
    assert hashed.result() == snapshot.hash()

    scan = snapshot.scan(table, RangeRequest(key=b"\0", range_end=b"\0", count_only=True))
    slices = sum(iter(lambda: not scan.work(0), False))
    assert slices >= PAIR_COUNT // 1000
    assert scan.take_page() == (b"", PAIR_COUNT, False)


@pytest.mark.parametrize("value", [b"value" * 20, b"another"])
def test_sliced_transaction_matches_unsliced_result(filled: Applier, value: bytes) -> None:
    table = filled.state().table_id
    snapshot = ReadSnapshot(filled.machine.environment)
    ranges = [
        RequestOp.Range(key=b"\0", range_end=b"\0"),
        RequestOp.Range(key=b"00010", range_end=b"00020", keys_only=True),
        RequestOp.Range(key=b"missing"),
        RequestOp.Range(key=b"\0", range_end=b"\0", limit=7),
        RequestOp.Range(key=b"\0", range_end=b"\0", count_only=True),
    ]
    operations = [RequestOp(request_range=key_range) for key_range in ranges]
    compares = [Compare(key=b"%05d" % number, value=value) for number in range(10)]
    message = Txn(compare=compares, success=operations, failure=operations[1:]).SerializeToString()
    sliced = ReadTxn(snapshot, table, message)
    slices = sum(iter(lambda: not sliced.work(0), False))
    assert slices > 10
    whole = snapshot.transact(table, message)
    assert sliced.result() == whole
    assert whole[:2] == (0, value == b"another")


@pytest.mark.long
def test_freed_pages_counts_pages_retained_by_snapshot(filled: Applier) -> None:
    environment = filled.machine.environment
    freed = FreedPages(environment)
    before, live, page_bytes = freed.measure()
    snapshot = ReadSnapshot(environment)
    file_pages = environment.state().page_count
    assert freed.measure() == (before, live, page_bytes)
    for round_number in range(10):
        puts = [put(b"%05d" % i, b"%05d" % round_number * 20) for i in range(PAIR_COUNT)]
        # One entry, since each further transaction would free some pages again.
        filled.apply(Command(type=Command.SEQUENCE, sequence=puts))
    after, live_after, _ = freed.measure()
    # Every page of the table was rewritten ten times, and the file grew accordingly.
    assert live <= live_after < 2 * live
    assert 9 * live < after - before < 12 * live
    assert environment.state().page_count - file_pages > 8 * live
    snapshot.close()
    # Pages freed before begin() are not counted.
    environment.checkpoint()
    filled.apply(put(b"key"))
    freed.begin()
    assert freed.measure()[0] == after
