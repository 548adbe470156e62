"""Turns a seed into a script, with tiny thresholds and a random subset of the operations."""

from collections.abc import Sequence
from random import Random

from tests.faults.system.daemons.upgrades import with_upgrades
from tests.faults.system.machines import TOPIC
from tests.faults.system.operations import OPERATIONS
from tests.faults.system.operations.registry import ANYWHERE, FOLLOWER, TABLE, Actor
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
SHARES = {Actor.APPLICATION: 1, Actor.OPERATOR: 3, Actor.FAULT: 3}  # in a seed's operations
# Each seed picks how often a step overlaps the next one, is abandoned, is followed by a pause, and
# acts on the same cluster as the previous one.
CHANCES = (0.1, 0.4, 0.8), (0, 0.1, 0.25), (0, 0.03, 0.15), (0, 0.5, 0.9)
DELAYS_S = 0, 0.001, 0.002, 0.004, 0.007, 0.01, 0.02, 0.03, 0.05, 0.1, 0.5


def generate(
    seed: int, release: str = "", required: Sequence[str] = (), omitted: Sequence[str] = ()
) -> Script:
    draw = Random(seed)
    names = [name for name, one in OPERATIONS.items() if one.needs != "release"]
    weights = [SHARES[OPERATIONS[name].actor] * max(OPERATIONS[name].weight, 1) for name in names]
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
    others = {"u": draw.randrange(2), LOCAL_TABLE: setup["local"], TOPIC: setup["kafka"]}
    tables = [main] * 4 + [name for name, is_used in others.items() if is_used]
    weights = [OPERATIONS[name].weight * draw.choice((1, 1, 3)) for name in names]
    overlap, abandon, pause, focus = map(draw.choice, CHANCES)
    steps = [Step("put_many", {"table": main, "keys": "a0-b9"}), SETTLE]
    del steps[draw.choice((0, 1, 2, 2)) :]
    at = "leader"
    for name in draw.choices(names, weights, k=draw.choice((25, 60, 100, 150))):
        choices = OPERATIONS[name].choices
        drawn = {key: draw.choice(tables if one is TABLE else one) for key, one in choices.items()}
        if (
            choices["at"] in (ANYWHERE, FOLLOWER)
            and OPERATIONS[name].actor is not Actor.APPLICATION
        ):
            stays = draw.random() < focus and not (at == "leader" and choices["at"] is FOLLOWER)
            at = drawn["at"] = at if stays else drawn["at"]
        arguments = {key: value for key, value in drawn.items() if value != choices[key][0]}
        if draw.random() < (0.7 if "s" in drawn and name != "wait" else overlap):
            arguments["next"] = draw.choice(DELAYS_S)
        if OPERATIONS[name].can_be_abandoned and draw.random() < abandon:
            arguments["abandon"] = draw.choice(DELAYS_S[2:])
        steps.append(Step(name, arguments))
        steps += [Step("wait")] * (draw.random() < pause) + [SETTLE] * (draw.random() < 0.03)
    return tuple(steps)
