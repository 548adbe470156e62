"""Renewals are batched only while many arrive independently."""

from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import Code
from regatta.cluster.replica import renewals
from regatta.cluster.replica.renewals import RenewalBatcher, stream_count_min
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import TouchRequest
from testing import virtual_time
from testing.h2peer import Peer, frame, peer, request_headers
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in, write


class Table:
    """A replica and its batcher."""

    def __init__(self) -> None:
        self.proposed: list[int] = []
        self.scheduled: list[Table] = []
        self.batcher = RenewalBatcher(self.scheduled.append)

    def renew(self, count: int, gap_s: float) -> list[int]:
        """Send *count* renewals, and return the numbers of those that are held."""
        held = []
        for number in range(count):
            virtual_time.advance(gap_s)
            if self.batcher.hold(self, number):
                held.append(number)
        return held


@pytest.fixture
def table(frozen_time: None) -> Table:
    return Table()


def test_infrequent_renewals_are_not_held(table: Table) -> None:
    assert table.renew(1000, limits.renewal_hold_s_max) == []
    assert table.renew(stream_count_min - 2, 0.001) == []


def test_frequent_renewals_are_proposed_together_in_order(table: Table) -> None:
    async def run() -> None:
        held = table.renew(100, 0.0005)
        assert (len(held), table.proposed) == (101 - stream_count_min, [])
        await wait_until_async(lambda: table.proposed)
        assert (table.proposed, table.scheduled) == (held, [table])
        assert table.renew(1, 0.0005)

    virtual_time.run(run())


def test_batching_pauses_when_clients_wait_for_responses(table: Table) -> None:
    async def run() -> None:
        assert len(table.renew(stream_count_min, 0.0005)) == 1
        virtual_time.advance(limits.renewal_hold_s_max)
        table.batcher.release()
        assert table.renew(int(renewals.pause_s / 0.0005) - 1, 0.0005) == []
        assert table.renew(2, 0.0005)

    virtual_time.run(run())


def touch(made: Peer, ttl_ms: int, *headers: tuple[bytes, bytes]) -> None:
    request = TouchRequest(table=TABLE, key=b"key", ttl_ms=ttl_ms).SerializeToString()
    for _ in range(2 * stream_count_min):
        made.send(frame(request), request_headers(b"/regatta.v1.KV/Touch", *headers))
    made.exchange()


@pytest.mark.parametrize("is_deleted", [False, True])
def test_node_responds_to_held_renewals(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_deleted: bool
) -> None:
    monkeypatch.setattr(limits, "renewal_hold_s_max", 3600 if is_deleted else 0.05)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await engine.tables.for_write(TABLE)
            pair = KeyValue(key=b"key", deadline_ms=engine.time_ms() + 60_000)
            await write(engine, Command(kv=pair))
            proposed = engine.tables.intact[TABLE].proposed
            with peer(engine.handler()) as made:
                touch(made, limits.renewal_held_ttl_ms_min - 1)
                touch(made, 60_000, (b"grpc-timeout", b"499m"))
                assert len(proposed) == 4 * stream_count_min
                touch(made, 60_000)
                assert len(proposed) == 5 * stream_count_min - 1
                if is_deleted:
                    await engine.tables.delete(TABLE)
                await wait_until_async(lambda: not engine.status.pending[0])
                made.exchange()
                held = list(made.responses.values())[5 * stream_count_min :]
                assert {one.status for one in held} == {Code.UNAVAILABLE if is_deleted else Code.OK}

    virtual_time.run(run())
