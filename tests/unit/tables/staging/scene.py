"""A table that has every kind of state, and a way to interrupt an operation on it."""

import asyncio
from contextvars import ContextVar
from typing import NamedTuple

from regatta.base import clock
from regatta.base.errors import RegattaError
from regatta.pb.mvcc_pb2 import Command, KeyValue, StoredKeyValue
from regatta.pb.regatta_pb2 import RollbackRequest
from regatta.server.api.history import HistoryService
from regatta.storage import TableState, leases
from tests.unit.cluster.replica.nodes import TABLE, put, write
from tests.unit.storage.key_spaces import etcd_put, grant, stored_pairs
from tests.unit.tables.history.scenes import caller, newest

HOUR_MS = 3_600_000
KEYS = [b"k/%02d" % number for number in range(8, 24)]
LOCKS = [b"k/0lock/a", b"k/0lock/b"]
is_gated = ContextVar("is_gated", default=False)


class Observed(NamedTuple):
    table: TableState
    records: dict[bytes, StoredKeyValue]  # including those of leases
    positions: list

    @property
    def leases(self):
        return {
            key: record for key, record in self.records.items() if key.startswith(leases.PREFIX)
        }

    @property
    def keys(self):
        return {
            key: record for key, record in self.records.items() if not key.startswith(leases.PREFIX)
        }


def observe(engine):
    """Return the table as clients see it, or None."""
    with engine.snapshot() as snapshot:
        if (table := snapshot.find(TABLE)) is None:
            return None
        records = {pair.key: pair for pair in stored_pairs(snapshot, table.table_id)}
        assert table.key_count == len(records)
        return Observed(table, records, snapshot.positions(table.group))


def now_ms():
    return int(clock.unix_time() * 1000)


def expiring(key, value, deadline_ms):
    return Command(kv=KeyValue(key=key, value=value, deadline_ms=deadline_ms))


def delete(key, range_end=None):
    return Command(type=Command.DELETE, kv=KeyValue(key=key), range_end=range_end)


def expire(time_ms):
    return Command(type=Command.EXPIRE, time_ms=time_ms + 1)


async def fill(engine):
    """Create the table, and return its revision."""
    later_ms = now_ms() + 10 * HOUR_MS
    await write(
        engine,
        *(grant(lease, later_ms) for lease in (0xA, 0xB)),
        Command(type=Command.SEQUENCE, source={"topic": "former", "next": 5, "skipped": 1}),
        etcd_put(LOCKS[0], lease=0xA),
        etcd_put(LOCKS[1], lease=0xB),
        etcd_put(b"k/0leased", lease=0xA),
        expiring(b"k/0ttl", b"good", later_ms),
        *(put(key, value) for value in (b"first", b"good") for key in [*KEYS, b"other"]),
    )
    await engine.tables.set_retention(TABLE, 5 * HOUR_MS)
    await engine.tables.set_quota(TABLE, 1 << 20, 1000)
    return newest(engine)


async def spoil(engine):
    """Make the mistakes that a rollback undoes."""
    await write(
        engine,
        grant(0xC, now_ms() + 10 * HOUR_MS),
        delete(b"k/0leased"),
        expiring(b"k/0ttl", b"good", now_ms() + HOUR_MS),
        *(put(key, b"bad") for key in [*KEYS, b"k/0new"]),
    )


async def roll_back(engine, revision, prefix=b"k/", **fields):
    request = RollbackRequest(table=TABLE, key=prefix, range_end=prefix + b"\xff", **fields)
    request.to_revision = revision
    return await HistoryService(engine).rollback(request, caller())


def contents(records):
    return {
        key: (record.value, record.lease, record.deadline_ms) for key, record in records.items()
    }


def check_like_writes(before, after):
    """Check that keys have the revisions and versions that writing the differences gives them."""
    old, new = contents(before.keys), contents(after.keys)
    for key, record in after.keys.items():
        if old.get(key) == new[key]:
            assert record == before.records[key]
        elif previous := before.records.get(key):
            assert record.mod_revision > previous.mod_revision
            if not (record.deadline_ms and record.create_revision == record.mod_revision):
                assert record.create_revision == previous.create_revision
                assert record.version == (previous.version and previous.version + 1)
        else:
            assert record.create_revision == record.mod_revision
            assert record.version == bool(after.table.meta.key_space.changed)
        if old.get(key) != new[key]:
            assert record.mod_revision == after.table.local_revision


async def outcome_of(work):
    """Return the result of a coroutine, or its error."""
    try:
        return await work
    except RegattaError as error:
        return error


class Paused:
    """Runs an operation, and holds its proposals from the first one for which *pauses* is true."""

    def __init__(self, engine, work, pauses):
        self._engine, self._propose, self._pauses = engine, engine.propose, pauses
        self._passed, self._reached, self._released = [], asyncio.Event(), asyncio.Event()
        engine.propose = self._gate
        self._task = asyncio.create_task(self._run(work))

    async def _run(self, work):
        is_gated.set(True)
        try:
            return await outcome_of(work)
        finally:
            self._reached.set()

    def _gate(self, replica, command, **options):
        async def later():
            await self._released.wait()
            return await self._propose(replica, command, **options)

        if is_gated.get() and (self._reached.is_set() or self._pauses(Command.FromString(command))):
            self._reached.set()
            return asyncio.ensure_future(later())
        self._passed.append(self._propose(replica, command, **options))
        return self._passed[-1]

    async def reach(self):
        """Return whether the operation has paused, rather than ended."""
        await self._reached.wait()
        await asyncio.gather(*self._passed, return_exceptions=True)
        return not self._task.done()

    async def finish(self):
        self._released.set()
        try:
            return await self._task
        finally:
            self._engine.propose = self._propose
