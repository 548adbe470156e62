"""Every operation interrupts every other one, before each of its log entries.

Each has either its whole effect or none, and the stated precedence decides which.
"""

import asyncio
import shutil
from itertools import count, product

import pytest

from regatta.base.errors import Reason
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import TableState
from regatta.storage._history_reads import restoring_groups
from regatta.storage.table_meta import TableMeta
from regatta.tables.staging.policy import FATES, POLICIES, Purpose
from testing import virtual_time
from tests.unit.cluster.replica.nodes import engine_in
from tests.unit.tables.history.scenes import is_readable
from tests.unit.tables.staging.operations import OPERATIONS, FollowerCopy, Rollback, Undelete
from tests.unit.tables.staging.scene import Paused, fill, observe, outcome_of, spoil

# As in docs/importing.md, lowest first.
PRECEDENCE = [
    {Purpose.REPLACEMENT, Purpose.SYNC, Purpose.DRY_RUN},
    {Purpose.ROLLBACK, Purpose.UNDELETE},
    {Purpose.RESTORE, Purpose.REFILL, Purpose.FOLLOWER_COPY},
]
RANKS = {purpose: rank for rank, purposes in enumerate(PRECEDENCE) for purpose in purposes}
# A rollback's dry run writes no entry, so nothing can interrupt it.
PAIRS = [pair for pair in product(OPERATIONS, repeat=2) if "RollbackDryRun" not in pair[0]]


def test_every_purpose_has_a_policy_and_an_operation():
    assert set(Purpose) == set(POLICIES) == set(RANKS)
    assert dict(Command.Restore.Purpose.items()) == {"UNSTATED": 0, **Purpose.__members__}
    assert set(Purpose) <= {kind.purpose for kind, _ in OPERATIONS.values()}


def test_every_kind_of_table_state_has_a_fate():
    of_the_log = {"name", "group", "applied_index", "applied_term", "membership"}
    of_the_log |= {"first_index", "closed_index"}
    derived = {
        "table_id",
        "key_count",
        "byte_count",
        "logical_bytes",
        "stored_bytes",
        "has_dictionary",
        "is_size_estimated",
        "last_write",
        "inherited_write",
        "has_live_copy",
    }
    listed_otherwise = {"meta", "era", "hold"}
    stored = {*TableState._fields, *TableMeta._fields} - of_the_log - derived - listed_otherwise
    assert set(FATES) == stored | {"leases", "key_revisions", "kafka_positions", "history"}


def visible(observed):
    return observed and (observed.records, observed.table.meta.options, observed.positions)


def check_effect(operation, error, before, after):
    if error or operation.is_dry_run:
        assert visible(after) == visible(before), error
    else:
        operation.check(before, after)


def staged_slots(engine):
    with engine.snapshot() as snapshot:
        return [slot for _, slot in restoring_groups(snapshot)]


def stages(operation):
    return operation.purpose and (operation.is_large or not isinstance(operation, Rollback))


def check_precedence(first, second, first_error, second_error, *, has_begun):
    """*has_begun* says that *first* had a staged table when *second* began."""
    assert not (first_error and second_error), (first_error, second_error)
    if second.is_dry_run or (first.is_dry_run and not second.is_exclusive):
        assert not first_error
    if isinstance(first, FollowerCopy):
        assert bool(second_error) != second.is_exclusive or second.is_dry_run
    elif isinstance(first, Undelete) and not (has_begun and second.purpose in PRECEDENCE[0]):
        pass  # for the others, the table does not exist
    elif not (has_begun and stages(second)):
        assert not second_error
    elif RANKS[first.purpose] > RANKS[second.purpose] and not second.is_exclusive:
        reasons = Reason.OPERATION_IN_PROGRESS, *[Reason.TABLE_NOT_FOUND] * second.is_dry_run
        assert second_error.reason in reasons
    else:
        assert not second_error
        assert bool(first_error) != second.is_dry_run


async def interrupt(engine, names, entry):
    """Run a pair, and return False if the first operation has too few entries."""
    first, second = (kind(engine, is_large=large) for kind, large in map(OPERATIONS.get, names))
    good = await fill(engine)
    await first.remember()
    await second.remember()
    await spoil(engine)
    await first.prepare()
    start, entries = observe(engine), count()
    paused = Paused(engine, first.run(), lambda _: next(entries) == entry)
    if not await paused.reach():
        assert not await paused.finish()
        check_effect(first, None, start, observe(engine))
        return False
    assert visible(observe(engine)) == visible(start)
    has_begun = 0 in staged_slots(engine)
    second_error = await outcome_of(second.prepare())
    before = observe(engine)
    second_error = second_error or await outcome_of(second.run())
    between = observe(engine)
    check_effect(second, second_error, before, between)
    first_error = await paused.finish()
    check_effect(first, first_error, between, observe(engine))
    check_precedence(first, second, first_error, second_error, has_begun=has_begun)
    await asyncio.sleep(1)  # for cancellations
    assert 0 not in staged_slots(engine)
    assert is_readable(engine, good)
    return True


@pytest.mark.parametrize("names", PAIRS, ids=" by ".join)
@pytest.mark.quick_cases(3)
def test_interrupted_operation_has_its_whole_effect_or_none(tmp_path, names):
    async def run(entry):
        print("before entry", entry)
        async with engine_in(tmp_path / "node") as engine:
            return await interrupt(engine, names, entry)

    for entry in count():
        was_interrupted = virtual_time.run(run(entry))
        shutil.rmtree(tmp_path / "node")
        if not was_interrupted:
            break
    assert entry
