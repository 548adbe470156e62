"""Turns a seed into a script, with tiny thresholds and a random subset of the operations."""

from collections.abc import Iterator, Sequence
from functools import cache
from itertools import chain, combinations_with_replacement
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
    "copy_bytes_per_second": (1_000, 20_000),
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
# Half of the time, these steps precede an operation that would otherwise have nothing to do.
PREPARATIONS = {
    "undelete": ["drop"],
    "release": ["hold", "put at=leader node=0"],
    "verify": ["backup"],
    "refill": ["produce"],
    "promote_member": ["add_member learner=1"],
}
# The first operation of each pair is of little use without the second.
COMPANIONS = {"hold": "release", "rewind": "promote", "adopt": "lose_volume"}
# Some seeds begin one of these long operations wherever the operator is about to act.
BACKGROUNDS = (
    *["recopy"] * 4,
    "backup",
    "backup",
    "replace",
    "sync",
    "restore",
    "rollback",
    "mirror",
)
# Most seeds take their operations from one group whose members change the same state.
GROUPS = {
    "roles": "switchover promote adopt lose_volume hold drop create kill partition lose_responses",
    "copies": "hold recopy backup replace raise_revision replace_member partition watch mirror",
    "lost disks": "backup restore revert recover promote drop undelete restart watch mirror",
    "staging": "replace sync rollback restore migrate undelete reset etcd_put etcd_lock etcd_watch",
}
PAIRS_PER_SEED = 2  # so that any 1,502 consecutive seeds try each pair of 77 operations
SHARES = {Actor.APPLICATION: 1, Actor.OPERATOR: 3, Actor.FAULT: 3}  # in a seed's operations
# Each seed picks how often a step overlaps the next one, is abandoned, is followed by a pause, and
# acts on the same cluster as the previous one.
CHANCES = (0.1, 0.4, 0.8), (0, 0.1, 0.25), (0, 0.03, 0.15), (0, 0.5, 0.9)
DELAYS_S = 0, 0.001, 0.002, 0.004, 0.007, 0.01, 0.02, 0.03, 0.05, 0.1, 0.5


def generate(
    seed: int, release: str = "", required: Sequence[str] = (), omitted: Sequence[str] = ()
) -> Script:
    draw = Random(seed)
    group = draw.choice(list(GROUPS.values())).split() * (draw.random() < 0.6)
    chosen = ["put", *required, *(name for name in group if draw.random() < 0.6)]
    chosen += random_operations(draw, draw.choice((0, 1, 3) if group else (3, 5, 8, 14, 30)))
    chosen += ["backup"] * (draw.random() < 0.15)  # it checks the other operations
    chosen += [COMPANIONS[name] for name in chosen if name in COMPANIONS]
    chosen = list(dict.fromkeys(chosen + ["upgrade"] * bool(release)))
    pairs = pairs_for(seed)
    setup = choose_setup(draw, {OPERATIONS[name].needs for name in chain(chosen, *pairs)})
    limits = {name: draw.choice(values) for name, values in LIMITS.items() if draw.random() < 0.5}
    flags = {name: value for one in FLAGS if draw.random() < 0.4 for name, value in one.items()}
    backgrounds = [name for name in BACKGROUNDS if name in group or not group] or [""]
    background = draw.choice(backgrounds) * (draw.random() < 0.5)
    if background == "recopy":  # a snapshot transfer needs several nodes, chunks and moments
        setup["region" if "region" in setup else "hub"] = 3
        limits |= {name: LIMITS[name][0] for name in ("page_bytes_max", "copy_bytes_per_second")}
    steps = StepChooser(draw, chosen, setup, background).steps(pairs)
    setup = {
        name: value for name, value in {"seed": seed, **setup, "release": release}.items() if value
    }
    return with_upgrades(
        Script(setup, limits, flags, tuple(one for one in steps if one.name not in omitted))
    )


def usual_operations() -> list[str]:
    return [name for name, one in OPERATIONS.items() if one.needs != "release"]


def random_operations(draw: Random, count: int) -> list[str]:
    names = usual_operations()
    weights = [SHARES[OPERATIONS[name].actor] * max(OPERATIONS[name].weight, 1) for name in names]
    return draw.choices(names, weights, k=count)


@cache
def all_pairs() -> list[tuple[str, str]]:
    pairs = list(combinations_with_replacement(usual_operations(), 2))
    return Random(0).sample(pairs, len(pairs))


def pairs_for(seed: int) -> list[tuple[str, str]]:
    """Return the pairs whose turn it is. Chance alone would not bring rare operations together."""
    pairs = all_pairs()
    return [pairs[(seed * PAIRS_PER_SEED + one) % len(pairs)] for one in range(PAIRS_PER_SEED)]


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


class StepChooser:
    def __init__(self, draw: Random, names: list[str], setup: dict, background: str) -> None:
        self._draw, self._names, self._background = draw, names, background
        others = {"u": draw.randrange(2), LOCAL_TABLE: setup["local"], TOPIC: setup["kafka"]}
        self._tables = [ETCD_TABLE if setup["etcd"] else "t"] * 4 + list(filter(others.get, others))
        self._overlap, self._abandon, self._pause, self._focus = map(draw.choice, CHANCES)
        self._at = "leader"

    def steps(self, pairs: list[tuple[str, str]]) -> Iterator[Step]:
        draw = self._draw
        filling = Step("put_many", {"table": self._tables[0], "keys": "a0-b9"})
        yield from (filling, SETTLE)[: draw.choice((0, 1, 2, 2, 2, 2))]
        weights = [OPERATIONS[name].weight * draw.choice((1, 1, 3)) for name in self._names]
        names = draw.choices(self._names, weights, k=draw.choice((20, 40, 70, 110)))
        parts = [list(self._steps_for(name)) for name in names]
        for pair in pairs:
            parts.insert(draw.randint(len(parts) // 2, len(parts)), list(self._meeting(*pair)))
        yield from chain(*parts)

    def _steps_for(self, name: str) -> Iterator[Step]:
        arguments = self._arguments(name, self._place(name))
        place = {key: arguments[key] for key in ("at", "table") if key in arguments}
        for first in map(Step.parse, PREPARATIONS.get(name, []) * self._chance(0.5)):
            yield step_of(first.name, self._arguments(first.name, place | first.arguments))
        if self._background and OPERATIONS[name].actor is Actor.OPERATOR and self._chance(0.6):
            yield self._timed(self._background, self._arguments(self._background, place), 1)
        lasts = "s" in arguments and name != "wait"
        yield self._timed(name, arguments, 0.7 if lasts else self._overlap)
        yield from [Step("wait")] * self._chance(self._pause) + [SETTLE] * self._chance(0.03)

    def _meeting(self, one: str, other: str) -> Iterator[Step]:
        """Let two operations follow and overlap each other, in both orders and on one table."""
        for name, overlaps in (one, 0), (other, 0), (one, 1), (other, 1), (one, 0):
            arguments = self._arguments(name, {"table": self._tables[0]} | self._place(name))
            yield step_of(name, arguments | ({"next": 0} if overlaps else {}))

    def _chance(self, share: float) -> bool:
        return self._draw.random() < share

    def _place(self, name: str) -> dict:
        places = OPERATIONS[name].choices["at"]
        if places not in (ANYWHERE, FOLLOWER) or OPERATIONS[name].actor is Actor.APPLICATION:
            return {}
        if not self._chance(self._focus) or (self._at == "leader" and places is FOLLOWER):
            self._at = self._draw.choice(places)
        return {"at": self._at}

    def _arguments(self, name: str, given: dict) -> dict:
        return {
            key: given.get(key, self._draw.choice(self._tables if values is TABLE else values))
            for key, values in OPERATIONS[name].choices.items()
        }

    def _timed(self, name: str, arguments: dict, overlap: float) -> Step:
        if self._chance(overlap):
            arguments["next"] = self._draw.choice(DELAYS_S)
        if OPERATIONS[name].can_be_abandoned and self._chance(self._abandon):
            arguments["abandon"] = self._draw.choice(DELAYS_S[2:])
        return step_of(name, arguments)


def step_of(name: str, arguments: dict) -> Step:
    defaults = {key: values[0] for key, values in OPERATIONS[name].choices.items()}
    return Step(name, {key: one for key, one in arguments.items() if one != defaults.get(key)})
