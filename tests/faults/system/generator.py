"""Turns a seed into a script, with tiny thresholds and a random subset of the operations."""

from collections.abc import Sequence
from random import Random

from tests.faults.system.daemons.upgrades import with_upgrades
from tests.faults.system.machines import TOPIC
from tests.faults.system.operations import OPERATIONS
from tests.faults.system.operations.registry import TABLE, Actor
from tests.faults.system.script import SETTLE, Script, Step
from tests.faults.system.tree import CLUSTERS, ETCD_TABLE, LOCAL_TABLE

# Each applies to half of the seeds, so that twenty keys take the paths of a million.
LIMITS = {
    "replacement_changes_max": (1, 4),
    "staging_step_keys": (1, 3),
    "swap_revisions_reserved": (30, 100),
    "delete_step_pairs_max": (3,),
    "touch_step_pairs_max": (3,),
    "expiry_step_pairs_max": (2,),
    "deleted_keys_max": (2,),
    "page_bytes_max": (200,),
    "slice_pairs_max": (3,),
    "scan_visits_max": (4,),
    "history_page_bytes": (100,),
    "history_trim_records_max": (2,),
    "follower_batch_bytes": (1, 200),
    "follower_piece_bytes": (50, 200),
    "pending_swaps_max": (1,),
    "changed_ranges_max": (2,),
    "searched_entries_max": (8,),
    "watch_entries_bytes_max": (100,),
    "copy_entries_bytes_max": (200,),
    "copy_bytes_per_second": (2_000, 20_000),
    "compared_part_bytes": (200,),
    "backup_piece_bytes": (50, 200),
    "backup_pieces_together": (1, 2),
    "restore_command_bytes": (100,),
    "log_recent_bytes_max": (200,),
    "undo_protection_s": (5.0,),
}
FLAGS = (
    {"txn.max-operations": 8},
    {"raft.log-kept-bytes": 1, "raft.snapshot-entries": 8, "raft.compaction-overhead": 4},
    {"history.max-bytes": 2000},
    {"history.retention": "2s"},
    {"raft.compare-interval": "5s"},
)
# The first operation of each pair is of little use without the second.
COMPANIONS = {
    "undelete": "drop",
    "release": "hold",
    "hold": "release",
    "verify": "backup",
    "rewind": "promote",
    "adopt": "lose_volume",
    "refill": "produce",
    "promote_member": "add_member",
}
DELAYS_S = 0, 0.001, 0.002, 0.004, 0.007, 0.01, 0.02, 0.03, 0.05, 0.1, 0.5


def generate(
    seed: int, release: str = "", required: Sequence[str] = (), omitted: Sequence[str] = ()
) -> Script:
    draw = Random(seed)
    names = [name for name, one in OPERATIONS.items() if one.needs != "release"]
    weights = [2 if OPERATIONS[name].actor is Actor.OPERATOR else 1 for name in names]
    chosen = ["put", *required, *draw.choices(names, weights, k=draw.choice((4, 6, 9, 14, 30)))]
    chosen += [COMPANIONS[name] for name in chosen if name in COMPANIONS] + ["upgrade"] * bool(
        release
    )
    chosen = [name for name in chosen if name not in omitted]
    setup = choose_setup(draw, {OPERATIONS[name].needs for name in chosen})
    script = Script(
        setup={
            name: value
            for name, value in {"seed": seed, **setup, "release": release}.items()
            if value
        },
        limits={
            name: draw.choice(values) for name, values in LIMITS.items() if draw.random() < 0.5
        },
        flags={
            name: value for group in FLAGS if draw.random() < 0.4 for name, value in group.items()
        },
        steps=choose_steps(draw, list(dict.fromkeys(chosen)), setup),
    )
    return with_upgrades(script)


def choose_setup(draw: Random, needs: set[str]) -> dict:
    clusters = CLUSTERS[: draw.choice((2, 3, 3) if "region" in needs else (1, 2, 3))]
    return {
        **{name: draw.choice((1, 1, 3)) for name in clusters},
        "fallback": draw.randrange(2),
        "standalone": int(draw.random() < 0.25),
        "etcd": int("etcd" in needs),
        "local": draw.choice(clusters) * (draw.random() < 0.3),
        "kafka": draw.choice(clusters) * ("kafka" in needs),
        "delayed": clusters[-1] * (len(clusters) > 1 and draw.random() < 0.05),
    }


def choose_steps(draw: Random, names: list[str], setup: dict) -> tuple[Step, ...]:
    main = ETCD_TABLE if setup["etcd"] else "t"
    tables = [
        *[main] * 4,
        *["u"] * draw.randrange(2),
        *[LOCAL_TABLE] * bool(setup["local"]),
        *[TOPIC] * bool(setup["kafka"]),
    ]
    weights = [OPERATIONS[name].weight * draw.choice((1, 1, 3)) for name in names]
    overlap, abandon, pause = (
        draw.choice(shares) for shares in ((0.1, 0.4, 0.8), (0, 0.1, 0.25), (0, 0.05, 0.2))
    )
    steps = [Step("put_many", {"table": main, "keys": "a0-b9"}), SETTLE][
        : draw.choice((0, 1, 2, 2))
    ]
    for name in draw.choices(names, weights, k=draw.choice((20, 50, 100))):
        operation = OPERATIONS[name]
        drawn = {
            key: draw.choice(tables if values is TABLE else values)
            for key, values in operation.choices.items()
        }
        arguments = {
            key: value for key, value in drawn.items() if value != operation.choices[key][0]
        }
        if draw.random() < (0.7 if "s" in drawn and name != "wait" else overlap):
            arguments["next"] = draw.choice(DELAYS_S)
        if operation.can_be_abandoned and draw.random() < abandon:
            arguments["abandon"] = draw.choice(DELAYS_S[2:])
        steps.append(Step(name, arguments))
        steps += [Step("wait")] * (draw.random() < pause) + [SETTLE] * (draw.random() < 0.04)
    return tuple(steps)
