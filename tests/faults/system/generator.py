"""Turns a seed into a script, with tiny thresholds and a random subset of the operations."""

from collections.abc import Iterator, Sequence
from functools import cache
from itertools import chain, combinations_with_replacement
from random import Random
from types import SimpleNamespace
from typing import NamedTuple

from tests.faults.system.daemons.upgrades import with_upgrades
from tests.faults.system.machines import TOPIC
from tests.faults.system.operations import OPERATIONS
from tests.faults.system.operations.registry import ANYWHERE, FOLLOWER, TABLE, Actor
from tests.faults.system.script import SETTLE, Script, Step
from tests.faults.system.tree import CLUSTERS, ETCD_TABLE, LOCAL_TABLE


class Group(NamedTuple):
    operations: str
    backgrounds: list[str]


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
    "follower_chunk_bytes": (50, 200),
    "pending_swaps_max": (1,),
    "changed_ranges_max": (2,),
    "searched_entries_max": (8,),
    "watch_entries_bytes_max": (100,),
    "transfer_entries_bytes_max": (200,),
    "transfer_bytes_per_second": (300, 20_000),
    "compared_part_bytes": (200,),
    "backup_chunk_bytes": (50, 200),
    "backup_chunks_together": (1, 2),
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
# A read checks five pages or more. With the highest share, most reads end up in a thread.
MISS_SHARES = 0, 0, 0.02, 0.1, 0.4
# These steps often precede an operation that would otherwise have nothing to do.
PREPARATIONS = {
    "undelete": ["drop"],
    "release": ["hold", "put_many at=leader node=0"],
    "verify": ["backup"],
    "revert": ["copy_directories node=0", "put"],
    "refill": ["produce"],
    "promote_member": ["add_member learner=1"],
}
# The first operation of each pair is of little use without the second.
COMPANIONS = {"hold": "release", "rewind": "promote", "adopt": "lose_volume"}
# Operations that change the same state, and long ones that begin just before them. A narrow seed
# takes a few from one group. A wide seed takes any operations, and at most one of the long ones.
GROUPS = (
    Group("promote promote lose_volume lose_volume release drop kill partition", ["switchover"]),
    Group(
        "release release replace restore raise_revision replace_member partition",
        ["recopy waits=0", "recopy waits=0", "recopy waits=0", "backup", "mirror"],
    ),
    Group("restore revert revert recover promote drop undelete", ["backup", "backup", "watch"]),
    Group(
        "replace sync rollback restore migrate undelete reset etcd_lock",
        ["replace pause=2", "replace end=leave", "sync", "restore", "rollback"],
    ),
)
WIDE_PERIOD = 4  # one of this many seeds is wide, and takes about as long as the others together
REPEAT_PERIOD = 3  # in one of this many seeds, a long operation first runs once undisturbed
PAIRS_PER_SEED = 3  # of a wide one, so that any 4,108 consecutive seeds try each pair
SHARES = {Actor.APPLICATION: 1, Actor.OPERATOR: 3, Actor.FAULT: 3}  # in a seed's operations
PLAIN_ARGUMENTS = "at", "node", "ttl", "prefix", "table", "keep", "into", "one_table"
DELAYS_S = 0, 0.001, 0.002, 0.004, 0.007, 0.01, 0.02, 0.03, 0.05, 0.1, 0.5


class Style(NamedTuple):
    """The values from which a kind of seed picks one each. Most of them are probabilities."""

    step_count: Sequence[int]
    cluster_count: Sequence[int]  # unless an operation needs more
    node_count: Sequence[int]
    background: Sequence[float]  # precedes a step, unless an application takes it
    plain: Sequence[float]  # it never varies one of PLAIN_ARGUMENTS
    settling: Sequence[float]  # follows a step
    writing: Sequence[float] = (0,)  # precedes a step
    pause: Sequence[float] = 0, 0.03, 0.15  # follows a step
    overlap: Sequence[float] = 0.1, 0.4, 0.8  # a step overlaps the next one
    abandon: Sequence[float] = 0, 0.1, 0.25
    focus: Sequence[float] = 0, 0.5, 0.9  # a step acts on the same cluster as the previous one
    preparation: Sequence[float] = 0.4, 0.9


WIDE = Style((25, 50, 80, 120), (1, 2, 3, 3), (1, 1, 3), (0, 0.6), (0, 0.2), (0.03,))
NARROW = Style(
    *((10, 16), (1, 1, 1, 2, 3), (1,) * 9 + (3,), (0.9,), (0.7,), (0.2, 0.6)),
    writing=(0.4, 0.9),
    preparation=(0.9,),
    pause=(0, 0.05),
    overlap=(0.1, 0.1, 0.4, 0.8),
    focus=(0.9,),
)


def generate(
    seed: int, release: str = "", required: Sequence[str] = (), omitted: Sequence[str] = ()
) -> Script:
    draw, pairs = Random(seed), pairs_for(seed)
    style = WIDE if pairs else NARROW
    group = draw.choice(GROUPS)
    if pairs:
        backgrounds = [draw.choice(group.backgrounds)]
        chosen = ["put", *random_operations(draw, draw.choice((3, 5, 8, 14, 30)))]
        chosen += [COMPANIONS[name] for name in chosen if name in COMPANIONS]
    else:
        backgrounds = group.backgrounds
        chosen = draw.sample(group.operations.split(), 2)
        chosen += random_operations(draw, draw.randrange(2))
    chosen = [*required, *chosen, *["backup"] * (draw.random() < 0.15)]  # it checks the others
    chosen = list(dict.fromkeys(chosen + ["upgrade"] * bool(release)))
    used = {*chain(chosen, *pairs), *(Step.parse(background).name for background in backgrounds)}
    setup = choose_setup(draw, style, {OPERATIONS[name].needs for name in used})
    limits = {name: draw.choice(values) for name, values in LIMITS.items() if draw.random() < 0.5}
    flags = {name: value for flag in FLAGS if draw.random() < 0.4 for name, value in flag.items()}
    if "recopy" in used:  # it needs several nodes, chunks and moments
        setup["region" if "region" in setup else "hub"] = 3
        limits |= {
            name: LIMITS[name][0] for name in ("page_bytes_max", "transfer_bytes_per_second")
        }
    if "recover" in chosen:  # it needs a node to lose
        setup[draw.choice([name for name in CLUSTERS if name in setup])] = 3
    repeats = not pairs and seed % REPEAT_PERIOD == 0
    steps = StepChooser(draw, style, chosen, setup, backgrounds, repeats).steps(pairs)
    setup = {
        "seed": seed,
        **setup,
        "misses": Random(f"{seed}").choice(MISS_SHARES),
        "release": release,
    }
    setup = {name: value for name, value in setup.items() if value}
    return with_upgrades(
        Script(setup, limits, flags, tuple(step for step in steps if step.name not in omitted))
    )


def usual_operations() -> list[str]:
    return [name for name, operation in OPERATIONS.items() if operation.needs != "release"]


def random_operations(draw: Random, count: int) -> list[str]:
    names = usual_operations()
    weights = [SHARES[OPERATIONS[name].actor] * max(OPERATIONS[name].weight, 1) for name in names]
    return draw.choices(names, weights, k=count)


@cache
def all_pairs() -> list[tuple[str, str]]:
    pairs = list(combinations_with_replacement(usual_operations(), 2))
    return Random(0).sample(pairs, len(pairs))


def pairs_for(seed: int) -> list[tuple[str, str]]:
    """Return the pairs of a wide seed. Chance alone would not bring rare operations together."""
    pairs, (turn, rest) = all_pairs(), divmod(seed, WIDE_PERIOD)
    indexes = range(turn * PAIRS_PER_SEED, (turn + 1) * PAIRS_PER_SEED)
    return [] if rest else [pairs[index % len(pairs)] for index in indexes]


def choose_setup(draw: Random, style: Style, needs: set[str]) -> dict:
    clusters = CLUSTERS[: max(draw.choice(style.cluster_count), 2 * ("region" in needs))]
    return {
        **{name: draw.choice(style.node_count) for name in clusters},
        "fallback": draw.randrange(2),
        "standalone": int(draw.random() < 0.25),
        "etcd": int("etcd" in needs),
        "local": draw.choice(clusters) * (draw.random() < 0.3),
        "kafka": draw.choice(clusters) * ("kafka" in needs),
        "delayed": clusters[-1] * (len(clusters) > 1 and draw.random() < 0.05),
    }


class StepChooser:
    def __init__(
        self,
        draw: Random,
        style: Style,
        names: list[str],
        setup: dict,
        backgrounds: list[str],
        repeats: bool,
    ) -> None:
        self._repeats = repeats
        self._draw, self._names, self._backgrounds = draw, names, backgrounds
        self._style = SimpleNamespace(**{k: draw.choice(v) for k, v in style._asdict().items()})
        others = {"u": draw.randrange(2), LOCAL_TABLE: setup["local"], TOPIC: setup["kafka"]}
        self._tables = [ETCD_TABLE if setup["etcd"] else "t"] * 4 + list(filter(others.get, others))
        self._plain = {name for name in PLAIN_ARGUMENTS if self._chance(self._style.plain)}
        self._absent = [name for name in CLUSTERS if name not in setup]
        self._large_clusters = [name for name in CLUSTERS if setup.get(name) == 3]
        self._at = "leader"

    def steps(self, pairs: list[tuple[str, str]]) -> Iterator[Step]:
        draw = self._draw
        filling = Step("put_many", {"table": self._tables[0], "keys": "a0-b9"})
        yield from (filling, SETTLE)[: draw.choice((0, 1, 2, 2, 2, 2))]
        weights = [OPERATIONS[name].weight if pairs else 1 for name in self._names]
        weights = [weight * draw.choice((1, 1, 3)) for weight in weights]
        names = draw.choices(self._names, weights, k=self._style.step_count)
        parts = [list(self._steps_for(name)) for name in names]
        for pair in pairs:
            parts.insert(draw.randint(len(parts) // 2, len(parts)), list(self._meeting(*pair)))
        yield from chain(*parts)

    def _steps_for(self, name: str) -> Iterator[Step]:
        arguments = self._arguments(name, self._place(name))
        place = {key: arguments[key] for key in ("at", "table") if key in arguments}
        if self._chance(self._style.writing):
            write = self._draw.choice(("put", "put_many"))
            yield step_of(write, self._arguments(write, {"at": "leader"}))
        for first in map(
            Step.parse, PREPARATIONS.get(name, []) * self._chance(self._style.preparation)
        ):
            yield step_of(first.name, self._arguments(first.name, place | first.arguments))
        if OPERATIONS[name].actor is not Actor.APPLICATION and self._chance(self._style.background):
            first = Step.parse(self._draw.choice(self._backgrounds))
            given = place | first.arguments
            if OPERATIONS[first.name].choices["at"] is FOLLOWER:
                given["at"] = FOLLOWER[0]
            given = self._arguments(first.name, given)
            yield from [step_of(first.name, given)] * self._repeats
            yield self._timed(first.name, given, 0.5)
        lasts = "s" in arguments and name != "wait"
        yield self._timed(name, arguments, 0.7 if lasts else self._style.overlap)
        yield from [Step("wait")] * self._chance(self._style.pause)
        yield from [SETTLE] * self._chance(self._style.settling)

    def _meeting(self, one: str, other: str) -> Iterator[Step]:
        """Let two operations follow and overlap each other, in both orders and on one table."""
        for name, overlaps in (one, 0), (other, 0), (one, 1), (other, 1), (one, 0):
            arguments = self._arguments(name, {"table": self._tables[0]} | self._place(name))
            yield step_of(name, arguments | ({"next": 0} if overlaps else {}))

    def _chance(self, share: float) -> bool:
        return self._draw.random() < share

    def _place(self, name: str) -> dict:
        places = OPERATIONS[name].choices["at"]
        if name == "recopy":
            return {"at": self._draw.choice(self._large_clusters or places)}
        if places not in (ANYWHERE, FOLLOWER) or OPERATIONS[name].actor is Actor.APPLICATION:
            return {}
        if "at" in self._plain:
            return {"at": places[0]}
        if not self._chance(self._style.focus) or (self._at == "leader" and places is FOLLOWER):
            self._at = self._draw.choice([place for place in places if place not in self._absent])
        return {"at": self._at}

    def _arguments(self, name: str, given: dict) -> dict:
        chosen = {}
        for key, values in OPERATIONS[name].choices.items():
            usual = self._tables if values is TABLE else values
            chosen[key] = given.get(
                key, usual[0] if key in self._plain else self._draw.choice(usual)
            )
        return chosen

    def _timed(self, name: str, arguments: dict, overlap: float) -> Step:
        if self._chance(overlap):
            arguments["next"] = self._draw.choice(DELAYS_S)
        if OPERATIONS[name].can_be_abandoned and self._chance(self._style.abandon):
            arguments["abandon"] = self._draw.choice(DELAYS_S[2:])
        return step_of(name, arguments)


def step_of(name: str, arguments: dict) -> Step:
    defaults = {key: values[0] for key, values in OPERATIONS[name].choices.items()}
    return Step(
        name,
        {key: argument for key, argument in arguments.items() if argument != defaults.get(key)},
    )
