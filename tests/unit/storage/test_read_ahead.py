"""Cursors read ahead and writes prefetch, in a table whose pages are scattered over the file."""

from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from regatta.pb.mvcc_pb2 import Command, Compare, KeyValue, RequestOp, Txn
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._page_cache import thread_miss_count
from testing.page_cache import cached_share, evict_or_skip, simulated_misses
from testing.waiting import wait_until
from tests.unit.storage.storage import Applier, delete, keep_no_history, running

FILE_BYTES = 4 << 20


class Table:
    """A table that was written in random order."""

    def __init__(self, machine: StateMachine, file: Path, value_bytes: int) -> None:
        self.applier, self.file, self.value_bytes = Applier(machine), file, value_bytes
        self.keys = [b"key%06d" % number for number in range(FILE_BYTES // value_bytes)]
        self.write()

    def write(self, batch_keys: int = 1 << 20) -> None:
        keys = Random(1).sample(self.keys, len(self.keys))
        pairs = [KeyValue(key=key, value=self.value_of(key)) for key in keys]
        parts = (pairs[first : first + batch_keys] for first in range(0, len(pairs), batch_keys))
        self.applier.apply(*(Command(type=Command.PUT_BATCH, batch=part) for part in parts))

    def value_of(self, key: bytes) -> bytes:
        return key.ljust(self.value_bytes)

    def scan(self, revision: int = 0, **fields: object) -> tuple[list[tuple[bytes, bytes]], int]:
        with ReadSnapshot(self.applier.machine.environment) as snapshot:
            request = RangeRequest(key=b"\0", range_end=b"\0", **fields)
            scan, found, count = (
                snapshot.scan(self.applier.state().table_id, request, revision=revision),
                [],
                0,
            )
            while not scan.exhausted:
                scan.finish_page()
                page, page_count, *_ = scan.take_page()
                found += [(pair.key, pair.value) for pair in RangeResponse.FromString(page).kvs]
                count += page_count
        return found, count

    def wait_for_share(self, share: float) -> None:
        wait_until(lambda: cached_share(self.file) > share, lambda: f"{cached_share(self.file)}")


@pytest.fixture
def table(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Table]:
    with running(StateMachine, tmp_path / "data") as machine:
        keep_no_history(machine)
        made = Table(machine, tmp_path / "data" / "data.mdb", request.param)
        evict_or_skip(made.file)
        with simulated_misses(1e-9):  # otherwise a thread turns cold at the next tick of the clock
            yield made


sizes = pytest.mark.parametrize("table", [500, 7000], indirect=True)


@sizes
def test_scan_requests_the_pages_of_later_keys(table: Table) -> None:
    miss_count, limit = thread_miss_count(), len(table.keys) // 5
    found, _ = table.scan(limit=limit)
    assert found == [(key, table.value_of(key)) for key in table.keys[:limit]]
    assert thread_miss_count() > miss_count
    table.wait_for_share(0.35)
    assert table.scan()[0] == [(key, table.value_of(key)) for key in table.keys]


@sizes
def test_short_scan_requests_few_pages(table: Table) -> None:
    assert len(table.scan(limit=10)[0]) == 10
    assert cached_share(table.file) < 0.15


@pytest.mark.parametrize("table", [7000], indirect=True)
def test_count_leaves_large_values_on_the_disk(table: Table) -> None:
    assert table.scan(count_only=True)[1] == len(table.keys)
    assert cached_share(table.file) < 0.15


@sizes
def test_data_thread_prefetches_the_keys_of_a_command(table: Table) -> None:
    # The comparison fails, so only the prefetch reads the keys of the puts.
    puts = [
        RequestOp(request_put=RequestOp.Put(key=key, value=bytes(50))) for key in table.keys[::2]
    ]
    txn = Txn(compare=[Compare(key=b"missing")], success=puts)
    with simulated_misses(0):  # a simulation would keep the prefetch from waiting for its pages
        ((code, failed, _),) = table.applier.apply(Command(type=Command.TXN, txn=txn))
    assert (code, failed) == (0, True)
    table.wait_for_share(0.35)


@pytest.mark.parametrize("table", [500], indirect=True)
def test_range_delete_requests_the_pages_of_later_keys(table: Table) -> None:
    count = len(table.keys) // 5
    table.applier.apply(delete(table.keys[0], table.keys[count]))
    table.wait_for_share(0.35)
    assert list(table.applier.pairs()) == table.keys[count:]


@pytest.mark.parametrize("table", [100_000], indirect=True)
def test_emptying_a_table_reads_only_the_heads_of_large_values(table: Table) -> None:
    table.applier.apply(delete(b"\0", b"\0"))
    wait_until(lambda: table.applier.machine.environment.state().entry_count == 0)
    assert cached_share(table.file) < 0.3


@pytest.mark.parametrize("value_bytes", [500, 7000])
def test_scan_of_the_past_requests_the_neighbours_of_its_undo_records(
    tmp_path: Path, value_bytes: int
) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        table = Table(machine, tmp_path / "data" / "data.mdb", value_bytes)
        revision = table.applier.state().applied_index
        table.write(batch_keys=20)
        evict_or_skip(table.file)
        with simulated_misses(1e-9):
            found, _ = table.scan(
                revision, limit=len(table.keys) // 8 if value_bytes > 500 else 200
            )
        assert found == [(key, table.value_of(key)) for key in table.keys[: len(found)]]
        table.wait_for_share(0.2)
