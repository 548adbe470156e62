"""Protects a table's present state from the trimmer, before a change that may have to be undone."""

import asyncio
import contextvars
from collections.abc import Hashable, Sequence
from contextlib import suppress
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import (
    Aborted,
    DataLoss,
    FailedPrecondition,
    InvalidArgument,
    Outcome,
    Reason,
    RegattaError,
)
from regatta.pb.members_pb2 import STAGING_PURPOSES
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._compression_reads import has_dictionary
from regatta.storage._undo_costs import batch_cost, ended_era_bytes, range_cost
from regatta.tables.engine.engine import Engine
from regatta.tables.history import undo_points
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.key_ranges import ALL_KEYS, Span
from regatta.tables.history.pinned_history import pinned_sizes
from regatta.tables.history.protected_eras import ProtectedEra, protected_eras
from regatta.tables.history.revisions import newest_revision
from regatta.tables.history.timeline import Timeline
from regatta.tables.history.undo_points import UndoPoint
from regatta.tables.history.write_search import SteppedRead, Steps

# The keys that a change writes or deletes: a range, or the encoded field `batch` of a Command.
ChangedKeys = KeySelection | bytes
WHOLE_TABLE = KeySelection(*ALL_KEYS)  # it is swapped, emptied or deleted
keys_per_step = 100


class Demand(NamedTuple):
    """The space that a new point needs, and that the existing ones take."""

    name: bytes
    byte_count: int
    pinned_bytes: dict[int, int]  # by table id


async def protect_undo(
    engine: Engine,
    client: Hashable,
    name: bytes,
    keys: ChangedKeys,
    author: bytes = b"",
    *,
    is_required: bool = True,
    dry_run: bool = False,
) -> bool:
    """Return whether the history can keep a table's state when *keys* change.

    If that *is_required*, all nodes keep the state for `undo_protection_s`, or else it raises
    FailedPrecondition with CANNOT_UNDO. A *dry_run* only checks. Call it just before the change.
    """

    def start(snapshot: ReadSnapshot) -> tuple[None, SteppedRead[int]]:
        steps = change_cost(snapshot, name, keys, len(author), engine.history.budget)
        return None, SteppedRead(steps)

    async with engine.reading(client) as reading:
        _, cost = await reading.begin(start)
    demand = await measure_demand(engine, client, name, cost.result)
    if is_required and not engine.peers.all_have(STAGING_PURPOSES):
        raise cannot_undo("not all nodes are upgraded")
    if is_required and not dry_run:
        # In a context of its own, the proposal does not count as an effect of the request.
        stored = store_point(engine, demand)
        await asyncio.create_task(stored, context=contextvars.Context())
        return True
    try:
        with engine.snapshot() as snapshot:
            points_with(engine, snapshot, demand)
    except FailedPrecondition:
        if is_required:
            raise
        return False
    return True


def listed_keys(keys: Sequence[bytes], selection: KeySelection) -> ChangedKeys:
    """Encode some keys of a range. Raises InvalidArgument."""
    if len(keys) > limits.undo_listed_keys_max:
        raise InvalidArgument(f"keys must have at most {limits.undo_listed_keys_max} entries")
    span = Span.of(selection.key, selection.range_end)
    if min(keys) < span.low or max(keys) >= span.high:
        raise InvalidArgument("keys must be in the range from key to range_end")
    return Command(batch=[{"key": key} for key in keys]).SerializeToString()


def change_cost(
    snapshot: ReadSnapshot, name: bytes, keys: ChangedKeys, author_size: int, bytes_max: int
) -> Steps[int]:
    """Add up the history that a change adds, until it exceeds *bytes_max*."""
    if (table := snapshot.find(name)) is None:
        return 0
    if isinstance(keys, bytes):
        return batch_cost(snapshot, table.table_id, keys, author_size)
    if keys == WHOLE_TABLE:
        return ended_era_bytes + table.byte_count
    key: bytes | None = keys.key
    end, total = Span.of(keys.key, keys.range_end).range_end, 0
    while key is not None and total <= bytes_max:
        size, key = range_cost(snapshot, table.table_id, key, end, author_size, keys_per_step)
        total += size
        yield
    return total


async def measure_demand(engine: Engine, client: Hashable, name: bytes, byte_count: int) -> Demand:
    """Return the demand of a change that adds *byte_count* to a table's history."""
    spare_bytes = engine.history.protectable_bytes - byte_count
    if spare_bytes < 0:
        return Demand(name, byte_count, {})
    with engine.snapshot() as snapshot:
        points = stored_points(engine, snapshot)

    def start(snapshot: ReadSnapshot) -> tuple[None, SteppedRead[dict[int, int]]]:
        return None, SteppedRead(pinned_sizes(snapshot, eras_of(snapshot, points), spare_bytes))

    async with engine.reading(client) as reading:
        _, pinned = await reading.begin(start)
    return Demand(name, byte_count, pinned.result)


def stored_points(engine: Engine, snapshot: ReadSnapshot) -> dict[bytes, list[UndoPoint]]:
    """Return the points in the catalogue that have not expired."""
    points = undo_points.read(snapshot.undo_points())
    return undo_points.by_name(points, engine.history.now_ms())


def eras_of(snapshot: ReadSnapshot, points: dict[bytes, list[UndoPoint]]) -> list[ProtectedEra]:
    """Return the protected eras of all tables."""
    eras = []
    for name, some in points.items():
        with suppress(DataLoss):  # a damaged table must not affect the others
            eras += protected_eras(Timeline(snapshot, name), some)
    return eras


async def store_point(engine: Engine, demand: Demand) -> None:
    """Add a point to the catalogue's record. Raises FailedPrecondition."""
    try:
        async with asyncio.timeout(limits.undo_store_s_max), engine.history.protecting:
            while True:
                await engine.tables.refresh()
                with engine.snapshot() as snapshot:
                    points = points_with(engine, snapshot, demand)
                    command = undo_points.replace_command(snapshot.undo_points(), points)
                with suppress(Aborted):  # another node has changed the record
                    await engine.change(engine.tables.catalogue, command)
                    return
    except TimeoutError:
        raise cannot_undo("the other nodes did not respond in time") from None
    except RegattaError as error:
        raise as_cannot_undo(error) from None


async def store_heard_points(engine: Engine) -> None:
    """Add the leader cluster's points to the catalogue, to outlast a restart. Never ends."""
    history = engine.history
    while True:
        await history.has_heard_points.wait()
        with suppress(RegattaError, TimeoutError):  # another node may have been first
            with engine.snapshot() as snapshot:
                record = snapshot.undo_points()
            stored = undo_points.read(record)
            points = undo_points.merged(stored, history.heard_points, history.now_ms())
            if set(points) <= set(stored):
                history.has_heard_points.clear()
                continue
            if engine.peers.all_have(STAGING_PURPOSES):
                command = undo_points.replace_command(record, points)
                async with asyncio.timeout(limits.undo_store_s_max):
                    await engine.change(engine.tables.catalogue, command)
        await asyncio.sleep(limits.follower_beat_s)


def points_with(engine: Engine, snapshot: ReadSnapshot, demand: Demand) -> list[UndoPoint]:
    """Return all points, with one for a table's next change. Raises FailedPrecondition."""
    history, table = engine.history, snapshot.find(demand.name)
    points = stored_points(engine, snapshot)
    if table is not None:
        if history.is_off(table):
            raise cannot_undo("the table's history is off")
        if not history.budget:
            raise cannot_undo("the disk has no space for history")
        own = points.setdefault(demand.name, [])
        add_point(own, table, demand.byte_count, history.now_ms())
        if (
            len(own) > limits.undo_points_per_table_max
            or sum(map(len, points.values())) > limits.undo_points_max
        ):
            raise cannot_undo("too many recent changes are protected")
        check_budget(snapshot, eras_of(snapshot, points), demand, history.protectable_bytes)
    return [point for some in points.values() for point in some]


def add_point(points: list[UndoPoint], table: TableState, byte_count: int, now_ms: int) -> None:
    """Add a point to those of a table. Frequent changes share one, which keeps later revisions."""
    needed_ms = now_ms + int(1000 * limits.undo_protection_s)
    grace_ms = int(1000 * limits.undo_grace_s)
    if (
        len(points) >= limits.undo_points_per_table_max // 2
        and points[-1].revision >= table.era.floor
        and points[-1].until_ms >= needed_ms + grace_ms // 2
    ):
        points[-1] = points[-1]._replace(byte_count=points[-1].byte_count + byte_count)
    else:
        revision = max(newest_revision(table), table.era.revision)
        points.append(UndoPoint(table.name, revision, needed_ms + grace_ms, byte_count))


def check_budget(
    snapshot: ReadSnapshot, eras: list[ProtectedEra], demand: Demand, bytes_max: int
) -> None:
    """Raise FailedPrecondition unless all eras fit. They include the new point."""
    if demand.byte_count > bytes_max:
        raise cannot_undo("the old values need more space than --history.max-bytes allows")
    needed = 0
    for era in eras:
        next_bytes = demand.byte_count if era.points[0].name == demand.name else 0
        own_bytes = era.needed_bytes(demand.pinned_bytes.get(era.table_id, 0), next_bytes)
        # Other nodes may not compress the era.
        is_smaller = era.promised_bytes > own_bytes and has_dictionary(snapshot, era.table_id)
        needed += era.promised_bytes if is_smaller else own_bytes
    if needed > bytes_max:
        raise cannot_undo("other recent changes have reserved too much of --history.max-bytes")


def cannot_undo(problem: str) -> FailedPrecondition:
    """Return the error for a state that cannot be protected."""
    return FailedPrecondition(
        f"an undo cannot be guaranteed, and nothing was changed: {problem}. Make the change "
        "without protection, after a backup if necessary",
        reason=Reason.CANNOT_UNDO,
        outcome=Outcome.NOT_APPLIED,
        metadata={"problem": problem},
    )


def as_cannot_undo(error: RegattaError) -> RegattaError:
    """Return the error for a protection that has failed, although the change may be possible."""
    return error if error.reason == Reason.CANNOT_UNDO else cannot_undo(str(error))
