"""Runs random operations, each followed by random checks, until everything has happened."""

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import grpc

from tests.faults.history_model import incidents, reads, rollbacks, watches, writes
from tests.faults.history_model.nodes import Node
from tests.faults.history_model.run import Run

CHECKS = (
    *[reads.check_range] * 6,
    *[reads.check_transaction, reads.check_changes, reads.check_diff] * 2,
    *(reads.check_floor, watches.check_late_watch),
)
CHECKS_PER_STEP = 6
EXTRA_STEPS_MAX = 2000  # for the outcomes that have not happened by chance


@dataclass(frozen=True)
class Action:
    """An operation, how often it is in each round, and the outcomes that a run must see."""

    operation: Callable[[Run], object]
    count: int
    outcomes: tuple[str, ...] = ()


def named(group: str, *names: str) -> tuple[str, ...]:
    return tuple(f"{group}: {name}" for name in names)


def watched(*kinds: str) -> tuple[str, ...]:
    return named("watch", *(f"{when}, {kind}" for when in ("live", "late") for kind in kinds))


PATHS = [f"{keys}, {path}" for keys in ("key", "range") for path in ("native", "Python")]
CHECKED = (
    *named("read", *PATHS, "key, former table", "range, former table", "IterateRange", "time"),
    *named("read", "count", "filter", "transaction, success", "transaction, failure"),
    *named("changes", "key, paged", "range, paged", "PUT", "DELETE"),
    *named("diff", "key", "range", "paged"),
    *named("refused", "compacted", "future"),
    *watched("prev_kv", "expiry time"),
)
ROLLBACKS = named("rollback", "transaction", "changed after the preview")
BASIC = (
    Action(writes.put, 20, ("write: put", *CHECKED)),
    Action(writes.delete, 12, named("write", "delete key", "delete range")),
    Action(writes.transact, 20, named("write", "one key several times", "created and deleted")),
    Action(writes.increment, 5, ("write: increment",)),
    Action(writes.renew, 4, ("write: renewal",)),
    Action(writes.add_ttl, 4, ("write: added TTL", "changes: TTL_ADDED")),
    Action(writes.put_many, 2),
    Action(writes.put_split, 1, ("watch: resumed within a revision",)),
    Action(writes.empty, 1, ("write: empty", "changes: TABLE_EMPTIED")),
    Action(rollbacks.roll_back, 8, ROLLBACKS),
    Action(incidents.restore, 1, ("table: restore", "changes: TABLE_RESTORED")),
    Action(incidents.compact, 2, ("trimmed: compaction",)),
)
# These may lose their history at any time if the budget is small.
NEED_ROOM = (
    Action(
        rollbacks.roll_back_under_writes,
        3,
        (
            *named("rollback", "staged", "staged, beside writes", "staged, aborted by a write"),
            "changes: TABLE_ROLLED_BACK",
        ),
    ),
    Action(
        incidents.delete_table,
        1,
        ("table: undelete", "read: deleted table", "changes: TABLE_DELETED"),
    ),
    Action(incidents.reset, 1, ("table: reset",)),
)
# These wait in real time, or take long.
SLOW = (
    Action(writes.expire, 1, ("write: expiry", "changes: EXPIRE", *watched("expired"))),
    Action(rollbacks.undo_expiry, 1, named("rollback", "expired key", "kept TTL", "replaced key")),
    Action(
        rollbacks.undo_large_delete,
        1,
        ("write: delete large range", "rollback: over 1,000 keys", *watched("every_key", "range")),
    ),
    Action(incidents.shorten_retention, 1, ("trimmed: retention",)),
    Action(incidents.write_without_history, 1, ("trimmed: history off", *watched("history off"))),
    Action(incidents.restart, 1, ("node: restart",)),
)
FOLLOWER = named("follower", "read", "changes", "diff", "watch", "rollback", "copy")
ACTIONS = {
    "quick": (*BASIC, *NEED_ROOM),
    "single": (*BASIC, *NEED_ROOM, *SLOW),
    "small-budget": (*BASIC, *SLOW, Action(writes.put_wide, 12, ("trimmed: budget",))),
    "cluster": (
        *(*BASIC, *NEED_ROOM, *SLOW),
        Action(writes.put, 1, FOLLOWER),
        Action(incidents.transfer_snapshot, 1, ("node: snapshot transfer",)),
        Action(incidents.copy_to_follower, 1, ("follower: outlasted log",)),
    ),
}
# These come last, since they leave a hold and large values behind.
SCANS = (
    Action(incidents.scan_under_writes, 1, ("scan: held pages",)),
    Action(incidents.stream_under_writes, 1, ("scan: streamed pages",)),
)


class Mismatch(Exception):
    """A node has disagreed with the reference."""


def missing(run: Run, actions: tuple[Action, ...]) -> list[str]:
    return [one for action in actions for one in action.outcomes if not run.seen[one]]


def schedule(run: Run, actions: tuple[Action, ...], rounds: int) -> Iterator[Action]:
    """Yield the actions of each round in random order, and then those with missing outcomes."""
    deck = [action for action in actions for _ in range(action.count)]
    for _ in range(rounds):
        yield from run.draw.sample(deck, len(deck))
    for _ in range(EXTRA_STEPS_MAX // 5):
        if not (due := [action for action in actions if missing(run, (action,))]):
            return
        yield run.draw.choice(due)
        yield from run.draw.choices(BASIC[:5], k=4)


def play(nodes: list[Node], setup: str, seed: int, rounds: int) -> Counter[str]:
    """Run the actions of a setup on a new table, and return what has happened. Raises Mismatch."""
    run, actions = Run(nodes, seed), ACTIONS[setup]
    scans = SCANS if setup in ("single", "cluster") else SCANS[:1]
    number, doing = 0, ""
    try:
        for number, action in enumerate(schedule(run, actions, rounds), 1):  # noqa: B007
            watches.open_watchers(run)
            checks = run.draw.choices(CHECKS, k=CHECKS_PER_STEP)
            for operation in action.operation, Run.settle, *checks:
                doing = f"{action.operation.__name__}, {operation.__name__}"
                operation(run)
        for action in scans:
            doing = action.operation.__name__
            action.operation(run)
    except (AssertionError, TimeoutError, grpc.RpcError) as error:
        reason = error.details() if isinstance(error, grpc.RpcError) else error
        raise Mismatch(f"{setup}, seed {seed}, step {number} ({doing}): {reason}") from error
    finally:
        run.close_watchers()
    assert not (left := missing(run, (*actions, *scans))), f"never happened: {left}"
    return +run.seen
