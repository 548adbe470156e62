"""Compares rollbacks with the reference: their previews, their effects, and their conflicts."""

from dataclasses import replace
from typing import Any, NamedTuple

import grpc

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import Difference, HistoryChange, RollbackResponse
from testing.waiting import TIMEOUT_S
from tests.faults.history_model import writes
from tests.faults.history_model.nodes import OPERATIONS_MAX, Node, request_of
from tests.faults.history_model.reference import ALL_KEYS, END, Keys
from tests.faults.history_model.run import Moment, Run, expect_equal, now_ms

LISTED_MAX, LISTED_BYTES = 100, 2**20
CONCURRENT_WRITES_MAX = 20
Concurrent = list[tuple[list[RequestOp], Any]]  # transactions, and their responses


class Plan(NamedTuple):
    """What a rollback changes."""

    differences: list[Difference]
    expired: int
    kept_ttls: int  # of keys whose earlier expiry time has passed

    @property
    def is_staged(self) -> bool:
        return sum(1 + is_replaced(one) for one in self.differences) > OPERATIONS_MAX


def is_replaced(difference: Difference) -> bool:
    """Return whether a key with a TTL is created again, so that its present owner loses it."""
    before, after = difference.before, difference.after
    has_ttls = bool(before.deadline_ms and after.deadline_ms)
    return has_ttls and before.create_revision != after.create_revision


def plan_of(run: Run, keys: Keys, revision: int, to_revision: int) -> Plan:
    differences, expired, kept_ttls = [], 0, 0
    long_ms = now_ms() + writes.HOUR_MS
    for one in run.reference.differences(revision, to_revision, keys, ttls_after_ms=long_ms):
        if 0 < one.after.deadline_ms < long_ms:  # a short TTL, which has ended
            if one.before.deadline_ms:
                kept_ttls += 1
                one.after.deadline_ms = one.before.deadline_ms
            else:
                expired += 1
                one.ClearField("after")
        if one.HasField("before") or one.HasField("after"):
            differences.append(one)
    return Plan(differences, expired, kept_ttls)


def checked_plan(run: Run, keys: Keys, to: Moment, response: RollbackResponse) -> Plan:
    """Compare the summary in a response with the reference, and return the reference's plan."""
    plan = plan_of(run, keys, response.revision, run.revision_of(to, response.to_revision))
    sides = [(one.HasField("before"), one.HasField("after")) for one in plan.differences]
    counts = [sides.count(one) for one in ((False, True), (True, True), (True, False))]
    found = [response.created, response.changed, response.deleted, response.expired]
    expect_equal(found, [*counts, plan.expired], ("the counts of a rollback", keys, to))
    listed = len(response.differences) if response.ByteSize() >= LISTED_BYTES else LISTED_MAX
    expect_equal(response.differences, plan.differences[:listed], ("Rollback", keys, to))
    assert response.is_staged == plan.is_staged
    return plan


def apply(run: Run, plan: Plan, revision: int) -> None:
    """Add a rollback to the reference."""
    kind = HistoryChange.TABLE_ROLLED_BACK if plan.is_staged else HistoryChange.PUT
    step = run.reference.draft(revision, kind)
    if plan.is_staged:  # renewals no longer reach the former table
        step.after = {key: replace(version) for key, version in step.after.items()}
    for one in plan.differences:
        if is_replaced(one) or not one.HasField("after"):
            step.delete(Keys(one.key))
    for one in plan.differences:
        if one.HasField("after"):
            step.put(one.key, one.after.value, one.after.deadline_ms)
    run.append(step)
    run.seen[f"rollback: {'staged' if plan.is_staged else 'transaction'}"] += 1
    run.seen["rollback: expired key"] += plan.expired > 0
    run.seen["rollback: kept TTL"] += plan.kept_ttls > 0
    run.seen["rollback: replaced key"] += any(map(is_replaced, plan.differences))
    run.seen["rollback: over 1,000 keys"] += len(plan.differences) > 1000


def deciders(run: Run, node: Node) -> list[Node]:
    """Return the nodes whose history may serve a rollback that is sent to *node*."""
    return run.leaders if node.is_follower else [node]


def roll_back(run: Run, keys: Keys | None = None, to: Moment | None = None) -> None:
    """Preview a rollback, and apply it, sometimes after another write."""
    node, keys = run.any_node(), keys or run.any_keys()
    may_write, to = to is None, to or run.any_moment(node)
    fields = {**keys._asdict(), **to.fields("to_")}
    preview = None
    with run.unless_compacted(deciders(run, node), to):
        preview = node.read("History/Rollback", table=run.table, dry_run=True, **fields)
    if preview is None:
        return
    assert preview.header.revision == 0
    assert preview.revision >= run.newest
    checked_plan(run, keys, to, preview)
    if may_write and run.chance(0.3):
        writes.put(run)
        run.settle()
        fields = {**keys._asdict(), **(to := Moment(preview.to_revision)).fields("to_")}
    later = run.reference.between(preview.revision, run.newest)
    has_conflict = any(keys.has(key) for step in later for key in step.written_keys())
    with run.unless_compacted(deciders(run, node), to, Moment(preview.revision)):
        try:
            response = run.write(
                "History/Rollback", node, unchanged_since=preview.revision, **fields
            )
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.ABORTED or not has_conflict:
                raise
            run.seen["rollback: changed after the preview"] += 1
            return
        assert not has_conflict, f"{keys} were rolled back although they had changed"
        finish(run, keys, to, response, [])
        run.seen["follower: rollback"] += node.is_follower


def finish(
    run: Run, keys: Keys, to: Moment, response: RollbackResponse, concurrent: Concurrent
) -> list[int]:
    """Add a rollback and the writes around it to the reference.

    Returns the revisions of the writes between its comparison and its effect.
    """
    synced, revision = run.newest, response.header.revision
    earlier = [one for one in concurrent if not revision or one[1].header.revision < revision]
    append_all(run, earlier)
    plan = checked_plan(run, keys, to, response)
    assert bool(revision) == bool(plan.differences)
    if not revision:
        return []
    during = run.reference.between(response.revision, revision)
    # A transaction compares only the keys that it writes.
    is_guarded = keys.has if plan.is_staged else {one.key for one in plan.differences}.__contains__
    overwritten = [key for step in during for key in step.written_keys() if is_guarded(key)]
    assert not overwritten, f"a rollback of {keys} overwrote concurrent writes of {overwritten}"
    apply(run, plan, revision)
    append_all(run, concurrent[len(earlier) :])
    if plan.is_staged:
        run.note_replacement(synced)
    run.check_state()
    return [step.revision for step in during]


def append_all(run: Run, concurrent: Concurrent) -> None:
    for operations, response in concurrent:
        run.append(writes.step_of(run, operations, response))


def roll_back_under_writes(run: Run) -> None:
    """Roll a range back while transactions write the keys outside it, or any keys."""
    if run.is_off or run.all_nodes[0].has_small_budget:
        return
    to = Moment(run.newest)
    writes.put_many(run) if run.chance(0.8) else writes.put(run, b"c")
    run.settle()
    node, keys, is_inside = run.draw.choice(run.leaders), Keys(b"a/", END), run.chance(0.5)
    request = request_of("History/Rollback", table=run.table, **keys._asdict(), **to.fields("to_"))
    draws = [any_concurrent(run, is_inside) for _ in range(CONCURRENT_WRITES_MAX)]
    is_staged = plan_of(run, keys, run.newest, to.revision).is_staged
    pending = node.stub("History/Rollback").future(request, timeout=TIMEOUT_S)
    concurrent: Concurrent = []
    while draws and not pending.done():
        operations = draws.pop()
        concurrent.append((operations, node.call("KV/Txn", table=run.table, success=operations)))
    if is_inside and pending.code() == grpc.StatusCode.ABORTED:
        append_all(run, concurrent)
        run.check_state()
        run.seen["rollback: staged, aborted by a write"] += is_staged
    elif finish(run, keys, to, pending.result(), concurrent):
        run.seen["rollback: staged, beside writes"] += pending.result().is_staged


def any_concurrent(run: Run, is_inside: bool) -> list[RequestOp]:
    """Return a write of the keys before "a/", or sometimes of another key if *is_inside*."""
    key = run.any_key() if is_inside and run.chance(0.6) else run.draw.choice((b"a", b"a\0"))
    if key < b"a/" and run.chance(0.3):
        return [RequestOp(request_delete_range={"key": key, "range_end": b"a/"})]
    return writes.put_operations(**writes.any_put(run, key))


def undo_large_delete(run: Run) -> None:
    """Write many keys, delete them, and sometimes bring them back and delete them again."""
    writes.put_bulk(run, run.draw.choice((1100, 2100)))
    full = Moment(run.reference.steps[-1].revision)
    writes.delete_bulk(run)
    if run.chance(0.6):
        roll_back(run, run.draw.choice((writes.BULK, ALL_KEYS)), full)
        writes.delete_bulk(run)


def undo_expiry(run: Run) -> None:
    """Return to keys whose TTL has ended, one of which has a new TTL."""
    written = writes.expire(run)
    key = written.written_keys()[0]
    writes.commit(run, writes.put_operations(key=key, value=b"7", ttl_ms=writes.any_ttl_ms(run)))
    run.settle()
    roll_back(run, ALL_KEYS, Moment(written.revision))
