"""A quota rejects exactly the writes that would take a table beyond it."""

import asyncio
import random

import pytest

from regatta.base.errors import InvalidArgument, NotFound, ResourceExhausted
from regatta.pb.mvcc_pb2 import Command, KeyValue, RequestOp
from regatta.pb.regatta_pb2 import QuotasRequest, RollbackRequest, SetQuotaRequest
from regatta.server.api.history import HistoryService
from regatta.server.api.tables import TablesService
from tests.unit.cluster.replica.nodes import TABLE, apply_batch, pairs, propose, put, write
from tests.unit.storage import key_spaces
from tests.unit.tables.history.scenes import caller, newest
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.replacement.staged import Staged, replace, rows


async def set_quota(engine, **fields):
    request = SetQuotaRequest(**{"name": TABLE.decode()} | fields)
    return (await TablesService(engine).set_quota(request, caller())).quota


def txn(writes: dict[bytes, bytes | None]) -> Command:
    operations = [
        RequestOp(request_delete_range={"key": key})
        if value is None
        else RequestOp(request_put={"key": key, "value": value})
        for key, value in writes.items()
    ]
    return Command(type=Command.TXN, txn={"success": operations})


@on_engine
async def test_concurrent_writes_to_two_tables_match_a_model(engine):
    draw, quotas = random.Random(1), {TABLE: 4, b"other": 6}
    models, expected, proposed = {name: {} for name in quotas}, [], []
    for name, quota in quotas.items():
        await engine.tables.for_write(name)
        await engine.tables.set_quota(name, 0, quota)
    for number in range(400):
        name = draw.choice(list(quotas))
        writes = {
            b"%d" % draw.randrange(10): draw.choice([b"%d" % number, b"", None])
            for _ in range(draw.randint(1, 3))
        }
        after = {key: value for key, value in (models[name] | writes).items() if value is not None}
        expected.append(f"quota of {quotas[name]} keys" if len(after) > quotas[name] else "")
        models[name] = models[name] if expected[-1] else after
        proposed.append(propose(engine, engine.tables.intact[name], txn(writes)))
    results = await asyncio.gather(*proposed, return_exceptions=True)
    for words, result in zip(expected, results, strict=True):
        assert isinstance(result, ResourceExhausted) == bool(words)
        assert words in str(result)
    assert 50 < expected.count("") < 350
    assert {name: pairs(engine, name) for name in quotas} == models


@pytest.mark.parametrize(
    "command",
    [
        put(b"new"),
        txn({b"000": b"changed", b"new": b""}),
        Command(type=Command.INCREMENT, kv=KeyValue(key=b"new"), by=1),
        Command(type=Command.INCREMENT_WITH_TTL, kv=KeyValue(key=b"new", deadline_ms=2**50), by=1),
        key_spaces.etcd_put(b"new"),
        key_spaces.grant(1, 2**50),
    ],
    ids=lambda command: Command.CommandType.Name(command.type),
)
@pytest.mark.parametrize("resource", ["bytes", "keys"])
@pytest.mark.quick_cases(2)
@on_engine
async def test_each_kind_of_write_is_limited(engine, command, resource):
    await replace(engine, rows(3))
    used = getattr(await set_quota(engine, max_keys=0), resource)
    await set_quota(engine, **{f"max_{resource}": used})
    with pytest.raises(ResourceExhausted, match=f"quota of {used} {resource}, and nothing"):
        await write(engine, command)
    assert pairs(engine) == rows(3)
    await set_quota(engine, **{f"max_{resource}": 0})
    await write(engine, command)


@on_engine
async def test_table_above_its_quota_may_shrink_and_renew(engine):
    await replace(engine, rows(5, b"a long value"))
    await set_quota(engine, max_bytes=1, max_keys=1)
    add_ttl = Command(type=Command.ADD_TTL, kv=KeyValue(key=b"002", deadline_ms=2**50))
    await write(engine, put(b"000", b"short"), txn({b"001": None, b"new": b""}), add_ttl)
    await write(engine, Command(type=Command.DELETE, kv=KeyValue(key=b"003")))
    await replace(engine, rows(3))
    assert pairs(engine) == rows(3)


@on_engine
async def test_rejected_kafka_batch_keeps_its_position(engine):
    await write(engine, put(b"a"))
    await set_quota(engine, max_keys=2)
    batch = Command(type=Command.SEQUENCE, sequence=[put(b"b"), put(b"c")])
    batch.source.topic, batch.source.next = "topic", 2
    with pytest.raises(ResourceExhausted):
        await apply_batch(engine, TABLE, batch.SerializeToString())
    assert (engine.positions(TABLE), list(pairs(engine))) == ([], [b"a"])
    await set_quota(engine, max_keys=3)
    await apply_batch(engine, TABLE, batch.SerializeToString())
    assert [position.next for position in engine.positions(TABLE)] == [2]


@on_engine
async def test_staged_table_has_the_same_quota(engine, swaps):
    await replace(engine, rows(3))
    await set_quota(engine, max_keys=4)
    with pytest.raises(ResourceExhausted):
        await Staged(engine).write(rows(5))
    staged = await Staged(engine).write(rows(4, b"new"))
    await set_quota(engine, max_keys=3)
    with pytest.raises(ResourceExhausted):
        await staged.commit()
    assert pairs(engine) == rows(3)
    assert (await set_quota(engine, max_keys=4)).keys == 3
    await staged.commit()
    assert (await set_quota(engine, max_bytes=0)).max_keys == 4


@on_engine
async def test_copy_cannot_grow_without_bounds(engine):
    await replace(engine, rows(3))
    await set_quota(engine, max_keys=4)
    staged = await Staged(engine).write({}, copy={})
    await staged.write(rows(8))
    with pytest.raises(ResourceExhausted):
        await staged.write(rows(9))
    await staged.write(dict.fromkeys(rows(4)))
    await staged.commit(max_deleted=1)
    assert len(pairs(engine)) == 4


@pytest.mark.parametrize("operations_max", [1, 100])
@on_engine
async def test_rollback_is_limited(engine, operations_max):
    await replace(engine, rows(5))
    request = RollbackRequest(table=TABLE, to_revision=newest(engine))
    await replace(engine, rows(3))
    await set_quota(engine, max_keys=4)
    engine.txn_operations_max = operations_max
    with pytest.raises(ResourceExhausted):
        await HistoryService(engine).rollback(request, caller())
    assert pairs(engine) == rows(3)


@on_engine
async def test_options_are_set_independently(engine):
    await write(engine, put(b"a"))
    await write(engine, put(b"a"), table=b"unlimited")
    await set_quota(engine, max_bytes=1000)
    await engine.tables.set_retention(TABLE, 5000)
    await set_quota(engine, max_keys=2**32 - 1)
    with engine.snapshot() as snapshot:
        assert snapshot.find(TABLE).meta.options == (5000, 1000, 2**32 - 1)
    listed = (await TablesService(engine).quotas(QuotasRequest(), caller())).quotas
    assert [(one.name, one.max_bytes, one.keys) for one in listed] == [("table", 1000, 1)]


@on_engine
async def test_invalid_quota_is_rejected(engine):
    for fields in {}, {"max_keys": 2**32}, {"max_bytes": 2**63}, {"name": "", "max_keys": 1}:
        with pytest.raises(InvalidArgument):
            await set_quota(engine, **fields)
    with pytest.raises(NotFound):
        await set_quota(engine, max_keys=1)
