"""Events that replace a table or drop its history, and failures of nodes."""

from collections.abc import Callable
from dataclasses import replace

import grpc

from regatta.pb.maintenance_pb2 import RestoreMessage
from regatta.pb.regatta_pb2 import HistoryChange, ResetRequest
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.history_model import reads, rollbacks, writes
from tests.faults.history_model.nodes import Node
from tests.faults.history_model.reference import ALL_KEYS, END, Version, pair_of, selected
from tests.faults.history_model.run import CLOCK_ERROR_MS, KEYS, Run, expect_equal, now_ms
from tests.faults.history_model.watches import check_late_watch, open_watchers

PAGE_VALUE_BYTES = 1_500_000  # two fill a page of a range


def write_some(run: Run, count: int, check: Callable[[Run], None] | None = None) -> None:
    for _ in range(count):
        run.draw.choice((writes.put, writes.delete, writes.increment, writes.transact))(run)
        run.settle()
        if check:
            check(run)


def any_leader(run: Run) -> Node:
    return run.draw.choice(run.leaders)


# Replaced tables.


def restore(run: Run) -> None:
    """Take a backup, write, and restore the backup."""
    node = run.leaders[0]
    chunks = node.read("Maintenance/Backup", table=run.table)
    saved = [pair_of(version) for version in selected(run.reference.state, ALL_KEYS)]
    write_some(run, 3)
    messages = [RestoreMessage(info={"table": run.table})]
    messages += (RestoreMessage(chunk=chunk) for chunk in chunks)
    revision = node.stub("Maintenance/Restore")(iter(messages), timeout=TIMEOUT_S).index
    pairs = run.current()
    contents = [[(p.key, p.value, p.deadline_ms) for p in one] for one in (pairs, saved)]
    expect_equal(*contents, "the restored table")
    step = run.reference.draft(revision, HistoryChange.TABLE_RESTORED)
    step.after = {
        p.key: Version(p.key, p.value, p.create_revision, p.mod_revision, p.deadline_ms)
        for p in pairs
    }
    run.append(step)
    run.note_replacement(run.newest)
    run.seen["table: restore"] += 1


def reset(run: Run) -> None:
    """Empty the table through the Maintenance service, which ends its watches."""
    run.protected.append(run.current_revision())
    run.write("Maintenance/Reset", node := run.leaders[0], operation=ResetRequest.CLUSTER)
    listed = node.read("History/Changes", table=run.table, limit=1)
    revision = listed.changes[0].revision if listed.changes else listed.oldest_revision
    step = run.reference.draft(revision, HistoryChange.TABLE_EMPTIED)
    step.delete(ALL_KEYS)
    run.append(step)
    run.note_replacement(run.newest)
    run.seen["table: reset"] += 1


def delete_table(run: Run) -> None:
    """Delete the table, read its past, and then undelete it or create it again."""
    node, synced = run.leaders[0], run.newest
    if node.has_small_budget:  # the deleted table could vanish at any time
        return
    run.close_watchers()
    node.call("Tables/Delete", name=run.name)
    all_nodes, run.all_nodes = run.all_nodes, run.leaders  # a follower cluster keeps the table
    for one in run.nodes:
        wait_until(lambda one=one: is_deleted(run, one), f"the deletion on {one}")
    revision = node.read("History/Status", name=run.name).tables[0].revision
    step = run.reference.draft(revision, HistoryChange.TABLE_DELETED)
    step.delete(ALL_KEYS)
    run.append(step)
    for check in reads.check_range, reads.check_changes, reads.check_diff, reads.check_floor:
        check(run)
        run.seen["read: deleted table"] += 1
    if run.chance(0.7):
        undelete(run, revision)
    else:
        node.call("Tables/Create", name=run.name)
        run.reference.steps.append(run.reference.draft(run.current_revision()))
    run.all_nodes = all_nodes
    run.note_replacement(synced)
    run.check_state()


def is_deleted(run: Run, node: Node) -> bool:
    return bool(node.read("History/Status", name=run.name).tables[0].deleted_time_ms)


def undelete(run: Run, deleted: int) -> None:
    response = any_leader(run).call("Tables/Undelete", name=run.name)
    plan = rollbacks.plan_of(run, ALL_KEYS, deleted, deleted - 1)
    assert response.key_count == len(plan.differences)
    # The revisions in which the keys were staged are those of an empty table.
    run.reference.steps.append(run.reference.draft(response.revision - 1))
    step = run.reference.draft(response.revision, HistoryChange.TABLE_ROLLED_BACK)
    earlier = run.reference.at(deleted - 1).after
    step.after = {one.key: replace(earlier[one.key]) for one in plan.differences}
    run.append(step)
    run.seen["table: undelete"] += bool(plan.differences)


# Dropped history.


def compact(run: Run) -> None:
    node = any_leader(run)
    revision = run.any_moment(node, time_share=0).revision
    revision = min(revision, run.any_moment(node, time_share=0).revision)
    for one in run.nodes:
        one.floor_max, one.log_floor = max(one.floor_max, revision), max(one.log_floor, revision)
    response = node.read("Tables/Compact", name=run.name, revision=revision)
    run.seen["trimmed: compaction"] += revision > node.floor
    run.settle()
    assert revision <= response.oldest_revision <= node.floor
    assert all(one.floor >= revision for one in run.nodes), f"not compacted to {revision}"


def set_retention(run: Run, expected_ms: int | None, **option: int) -> None:
    """Set the retention, and wait until it is *expected_ms* on all nodes; None is the default."""
    any_leader(run).read("Tables/SetRetention", name=run.name, **option)

    def is_set(node: Node) -> bool:
        status = run.status(node)
        return expected_ms == (None if status.is_default else status.retention_ms)

    wait_until(lambda: all(map(is_set, run.nodes)), f"the retention {option}")


def keep_history_again(run: Run) -> None:
    set_retention(run, None, use_default=True)
    run.settle()
    run.is_off = run.is_trimming = False
    for node in run.nodes:  # a step of trimming may still be queued
        node.floor_max = run.newest


def shorten_retention(run: Run) -> None:
    """Let the older changes reach the end of their retention."""
    floor = max(node.floor for node in run.nodes)
    steps = [step for step in run.reference.between(floor, run.newest) if step.time_ms]
    if not steps:
        return
    due = run.draw.choice(steps[: len(steps) // 2 + 1])
    retention_ms = max(now_ms() - due.time_ms, 200)
    run.is_trimming = True
    set_retention(run, retention_ms, retention_ms=retention_ms)

    def has_trimmed(node: Node) -> bool:
        reads.check_floor(run)
        oldest = run.status(node).oldest_revision
        kept = [run.reference.at(one).revision for one in run.protected if one >= oldest]
        # A follower cluster has its own times for the revisions at which it copied the table.
        return oldest >= min([due.revision, *kept]) or bool(node.gaps)

    for node in run.nodes:
        wait_until(lambda node=node: has_trimmed(node), f"{node} trimming to {due.revision}")
        age_ms = now_ms() - run.reference.at(node.floor).time_ms
        is_due = age_ms >= retention_ms - CLOCK_ERROR_MS
        assert is_due or node.gaps or node.has_small_budget, f"{node} has trimmed too early"
    keep_history_again(run)
    run.seen["trimmed: retention"] += 1


def switch_off(run: Run) -> None:
    run.close_watchers()
    run.is_off = True
    set_retention(run, 0, off=True)
    wait_until(lambda: not any(run.status(node).bytes for node in run.nodes), "an empty history")
    run.settle()


def write_without_history(run: Run) -> None:
    """Watch with the history off. Events still have their create_revision and expiry time."""
    switch_off(run)
    open_watchers(run)
    write_some(run, 10, reads.check_floor)
    for _ in range(3):
        check_late_watch(run, ALL_KEYS)
    assert all(node.floor >= run.reference.steps[-1].revision for node in run.nodes)
    keep_history_again(run)
    run.seen["trimmed: history off"] += 1


def scan_under_writes(run: Run) -> None:
    """Read one revision in pages, with the history off. It stays held for a minute afterwards."""
    writes.put_many(run)
    switch_off(run)
    node, query = run.any_node(), ALL_KEYS._asdict()
    pages = [node.read("KV/Range", table=run.table, limit=7, hold=True, **query)]
    revision = pages[0].revision
    while pages[-1].more:
        write_some(run, 3)
        rest = {"key": pages[-1].kvs[-1].key + b"\0", "range_end": END, "revision": revision}
        limit = 7 if len(pages) < 5 else 0
        pages.append(node.read("KV/Range", table=run.table, limit=limit, hold=True, **rest))
    reads.check_pages(pages, run.reference.at(revision).after, query, "a paged read")
    run.seen["scan: held pages"] += len(pages) > 1


def stream_under_writes(run: Run) -> None:
    """Read an IterateRange of several pages while the table is written."""
    for number in range(6):
        value = run.draw.randbytes(PAGE_VALUE_BYTES)
        writes.commit(run, writes.put_operations(key=b"b/large/%d" % number, value=value))
    run.settle()
    pages, query = [], ALL_KEYS._asdict()
    for page in run.any_node().call("KV/IterateRange", table=run.table, **query):
        pages.append(page)
        for key in KEYS[-3:]:
            writes.put(run, key)
    [revision] = {page.revision for page in pages}
    reads.check_pages(pages, run.reference.at(revision).after, query, "a streamed read")
    run.seen["scan: streamed pages"] += len(pages) > 1


# Failures.


def stop(run: Run, node: Node) -> None:
    run.close_watchers()
    node.daemon.kill_9() if run.chance(0.6) else node.daemon.stop()


def restart(run: Run) -> None:
    stop(run, node := run.any_node())
    node.start()
    run.seen["node: restart"] += 1


def outlast_log(run: Run, node: Node) -> None:
    """Stop a node, and start it when the others no longer have the entries that it lacks."""
    synced = run.newest
    stop(run, node)
    run.settle()
    # A follower cluster keeps its former table, which later renewals of its keys would miss.
    for key in sorted({*KEYS} & {*run.reference.state}):
        writes.commit(run, writes.put_operations(key=key, value=b"0"))
        run.settle()
    while any(has_log_after(run, one, synced) for one in run.leaders):
        write_some(run, 10)
    node.start()
    run.newest = run.current_revision()
    run.wait_for(node)


def has_log_after(run: Run, node: Node, revision: int) -> bool:
    stream = node.call("Watch/Watch", table=run.table, since_revision=revision + 5)
    try:
        return run.newest < revision + 5 or bool(next(stream))
    except grpc.RpcError as error:
        return bool(error.code() != grpc.StatusCode.OUT_OF_RANGE)
    finally:
        stream.cancel()


def transfer_snapshot(run: Run) -> None:
    node = any_leader(run)
    count = node.daemon.stderr.count("installed snapshot")
    outlast_log(run, node)
    wait_until(lambda: node.daemon.stderr.count("installed snapshot") > count, "a snapshot")
    node.floor_max = node.log_floor = run.current_revision()
    run.seen["node: snapshot transfer"] += 1


def copy_to_follower(run: Run) -> None:
    node, synced = run.all_nodes[-1], run.newest
    outlast_log(run, node)
    run.note_copy(node, synced)
    run.seen["follower: outlasted log"] += 1
