"""Random writes of keys, which go to the cluster and to the reference."""

from itertools import groupby
from typing import Any

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import HistoryChange
from tests.faults.history_model.nodes import OPERATIONS_MAX
from tests.faults.history_model.reads import any_comparison, holds
from tests.faults.history_model.reference import ALL_KEYS, LISTED_KEYS_MAX, Keys, Step, selected
from tests.faults.history_model.run import BULK, KEYS, Moment, Run
from tests.faults.history_model.watches import Watcher, check_late_watch

HOUR_MS = 3_600_000
WIDE_VALUE_BYTES = 40_000  # a few use up a small budget
SPLIT_VALUE_BYTES = 400_000  # three exceed a response of a watch


def any_ttl_ms(run: Run) -> int:
    """Return a TTL that outlasts the run."""
    return run.draw.randrange(10 * HOUR_MS, 20 * HOUR_MS)


def any_put(run: Run, key: bytes) -> dict[str, Any]:
    ttl = run.draw.choice(({}, {}, {"ttl_ms": any_ttl_ms(run)}, {"keep_ttl": True}))
    return {"key": key, "value": run.any_value(), **ttl}


def deadline_of(run: Run, key: bytes) -> int:
    """Return the expiry time that the cluster has chosen for a key."""
    [pair] = run.current(Keys(key))
    assert pair.deadline_ms, f"{key!r} has no TTL"
    return int(pair.deadline_ms)


def put(run: Run, key: bytes = b"") -> None:
    fields = any_put(run, key := key or run.any_key())
    step = run.reference.draft(run.write("KV/Put", **fields).header.revision)
    deadline_ms = deadline_of(run, key) if "ttl_ms" in fields else 0
    step.put(key, fields["value"], None if "keep_ttl" in fields else deadline_ms)
    run.append(step)
    run.seen["write: put"] += 1


def delete(run: Run, keys: Keys | None = None) -> None:
    index = run.draw.randrange(len(KEYS) - 6)
    few = Keys(*sorted(KEYS)[index : index + 7 : 6])
    keys = keys or (few if run.chance(0.3) else Keys(run.any_key()))
    # With prev_kv, even a delete of all keys removes them one by one.
    prev_kv = run.chance(0.2)
    response = run.write("KV/DeleteRange", prev_kv=prev_kv, **keys._asdict())
    empties = keys == ALL_KEYS and not prev_kv
    kind = HistoryChange.TABLE_EMPTIED if empties else HistoryChange.PUT
    step = run.reference.draft(response.header.revision, kind)
    step.delete(keys)
    run.append(step)
    count = len(step.written_keys())
    size = "large range" if count > LISTED_KEYS_MAX else "range" if keys.range_end else "key"
    run.seen["write: empty" if empties else f"write: delete {size}"] += count > 0


def empty(run: Run) -> None:
    delete(run, ALL_KEYS)


def increment(run: Run) -> None:
    key, by = run.any_key(), run.draw.randrange(-1, 3)
    old = run.reference.state.get(key)
    if old and len(old.value) >= WIDE_VALUE_BYTES:
        return
    ttl_ms = run.draw.choice((0, any_ttl_ms(run)))
    response = run.write("KV/Increment", key=key, by=by, ttl_ms=ttl_ms)
    step = run.reference.draft(response.header.revision)
    adds_ttl = ttl_ms and not (old and old.deadline_ms)
    value = b"%d" % (by + (int(old.value) if old else 0))
    step.put(key, value, deadline_of(run, key) if adds_ttl else None)
    run.append(step)
    run.seen["write: increment"] += 1


def renew(run: Run) -> None:
    """Extend TTLs, which is not a change of the keys."""
    keys = run.draw.choice((Keys(run.any_key()), Keys(b"a", b"b"), Keys(b"c", b"f")))
    run.write("KV/Touch", ttl_ms=any_ttl_ms(run), **keys._asdict())
    for version, pair in zip(selected(run.reference.state, keys), run.current(keys), strict=True):
        assert pair.deadline_ms >= version.deadline_ms > 0 or pair.deadline_ms == 0
        run.seen["write: renewal"] += pair.deadline_ms > version.deadline_ms
        version.deadline_ms = version.deadline_ms and pair.deadline_ms


def add_ttl(run: Run) -> None:
    """Add a TTL to the keys that have none, and renew the others."""
    key = run.any_key()
    keys = Keys(key, key + b"/3" if run.chance(0.3) else b"")
    response = run.write("KV/Touch", add_ttl_ms=5 * HOUR_MS, **keys._asdict())
    step = run.reference.draft(response.header.revision, HistoryChange.TTL_ADDED)
    for version, pair in zip(selected(step.before, keys), run.current(keys), strict=True):
        if version.deadline_ms:
            version.deadline_ms = max(version.deadline_ms, pair.deadline_ms)
        else:
            step.add_ttl(version.key, pair.deadline_ms)
    run.append(step)
    run.seen["write: added TTL"] += bool(step.operations)


def any_operations(run: Run) -> list[RequestOp]:
    """Return operations on only a few keys, so that they often change one key several times."""
    keys = sorted({run.any_key() for _ in range(2)})
    operations = []
    for _ in range(run.draw.randint(1, 4)):
        key = run.draw.choice(keys)
        if run.chance(0.6):
            operations += put_operations(**any_put(run, key))
        else:
            range_end = key + b"/3" if run.chance(0.3) else b""
            operations.append(RequestOp(request_delete_range={"key": key, "range_end": range_end}))
    return operations


def put_operations(**fields: Any) -> list[RequestOp]:
    """Return a put; if it has a TTL, then also a read that reveals its expiry time."""
    reads = [RequestOp(request_range={"key": fields["key"]})] if "ttl_ms" in fields else []
    return [RequestOp(request_put=fields), *reads]


def step_of(run: Run, operations: list[RequestOp], response: Any) -> Step:
    """Return the step of a transaction that has run *operations*."""
    step = run.reference.draft(response.header.revision)
    for index, operation in enumerate(operations):
        if operation.HasField("request_put"):
            one, deadline_ms = operation.request_put, 0
            if one.ttl_ms:
                deadline_ms = response.responses[index + 1].response_range.kvs[0].deadline_ms
            step.put(one.key, one.value, None if one.keep_ttl else deadline_ms)
        elif operation.HasField("request_delete_range"):
            one = operation.request_delete_range
            step.delete(Keys(one.key, one.range_end))
    return step


def commit(run: Run, operations: list[RequestOp]) -> Step:
    """Run operations as a transaction without comparisons."""
    step = step_of(run, operations, run.write("KV/Txn", success=operations))
    run.append(step)
    return step


def transact(run: Run) -> None:
    state = run.reference.state
    comparison, success, failure = any_comparison(run, state), *map(any_operations, (run, run))
    response = run.write("KV/Txn", compare=[comparison], success=success, failure=failure)
    assert response.succeeded == holds(comparison, state)
    step = step_of(run, success if response.succeeded else failure, response)
    run.append(step)
    keys = step.written_keys()
    run.seen["write: one key several times"] += len(keys) > len({*keys})
    run.seen["write: created and deleted"] += bool({*keys} - {*step.before, *step.after})


def put_many(run: Run) -> None:
    """Change more keys than a transaction can roll back."""
    keys = run.draw.sample(KEYS, 30)
    for part in keys[:15], keys[15:]:
        commit(run, [RequestOp(request_put={"key": key, "value": run.any_value()}) for key in part])


def put_wide(run: Run) -> None:
    puts = [{"key": run.any_key(), "value": run.draw.randbytes(WIDE_VALUE_BYTES)} for _ in range(8)]
    commit(run, [RequestOp(request_put=one) for one in puts])


def put_split(run: Run) -> None:
    """Write a revision that a watcher gets in several responses. It leaves no large value."""
    operations = []
    for key in (run.any_key() for _ in range(5)):
        operations += put_operations(key=key, value=run.draw.randbytes(SPLIT_VALUE_BYTES))
        operations += put_operations(key=key, value=run.any_value(), keep_ttl=True)
    commit(run, operations)
    run.settle()
    check_late_watch(run, ALL_KEYS, keys_only=False)


def put_bulk(run: Run, count: int) -> None:
    """Write *count* keys in the range BULK."""
    for first in range(0, count, OPERATIONS_MAX):
        keys = (b"b/%04d" % number for number in range(first, first + OPERATIONS_MAX))
        commit(run, [RequestOp(request_put={"key": key, "value": b"1"}) for key in keys])
        if first % (10 * OPERATIONS_MAX) == 0:  # before a short log is compacted
            run.settle()


def delete_bulk(run: Run) -> None:
    """Delete so many keys that watchers get a range, or with every_key a list in parts."""
    run.settle()
    for every_key in {False, not run.is_off}:
        run.watchers.append(Watcher(run, run.any_node(), ALL_KEYS, run.newest, every_key=every_key))
    if run.chance(0.3):
        large = RequestOp(request_delete_range=BULK._asdict())
        again = put_operations(key=b"b/0007", value=b"2")
        commit(run, [*any_operations(run), large, *again, *any_operations(run)])
    else:
        delete(run, run.draw.choice((BULK, BULK, Keys(b"a/5", b"c/5"), ALL_KEYS)))
    run.settle()
    for every_key in {False, not run.is_off}:
        check_late_watch(run, ALL_KEYS, every_key=every_key)
    run.close_watchers()


def expire(run: Run) -> Step:
    """Write keys with a short TTL, and learn from a watch in which revisions they expire."""
    keys = sorted({run.any_key() for _ in range(3)})
    puts = [put_operations(key=key, value=run.any_value(), ttl_ms=20) for key in keys]
    written = commit(run, [operation for both in puts for operation in both])
    node, events = run.leaders[0], []
    stream = node.call("Watch/Watch", table=run.table, since_revision=written.revision)
    while len(events) < len(keys):
        events += next(stream).changes
    stream.cancel()
    assert sorted(event.deleted for event in events if event.expired) == keys
    for revision, group in groupby(events, lambda event: event.revision):
        step = run.reference.draft(revision, HistoryChange.EXPIRE)
        for event in group:
            step.delete(Keys(event.deleted))
        run.append(step)
    # After a restart or a pause, the cluster first renews the keys that were due meanwhile.
    for key in keys:
        with run.unless_compacted([node], Moment(written.revision)):
            [pair] = node.read("KV/Range", table=run.table, key=key, revision=written.revision).kvs
            assert pair.deadline_ms >= written.after[key].deadline_ms
            written.after[key].deadline_ms = pair.deadline_ms
    run.seen["write: expiry"] += 1
    return written
