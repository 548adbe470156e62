"""A node survives power cuts: no acknowledged write is lost, and no file is damaged.

REGATTA_CUTS is the number of cut points (100 if unset), and REGATTA_CUT_SEED is the random seed.
Large counts are spread over several recordings, each of a daemon that is killed and restarted.
"""

import os
import random
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest

from testing.daemon import Certificate, Daemon
from testing.prerequisites import needs_tracing
from tests.faults.powercut.check import Expectation, check_found, check_node
from tests.faults.powercut.clients import tables_of
from tests.faults.powercut.cutting import Checks, lay_out, problem_in_child
from tests.faults.powercut.disk import Disk
from tests.faults.powercut.load import read_all
from tests.faults.powercut.recording import Recording, Replay, record
from tests.faults.powercut.rewinding import TABLE as REWOUND_TABLE, KnownPast
from tests.faults.powercut.trace import Call

pytestmark = needs_tracing

CUT_COUNT = int(os.environ.get("REGATTA_CUTS", "100"))
SEED = os.environ.get("REGATTA_CUT_SEED", "1")
CUTS_A_RECORDING = 200
CONTROL_CUT_COUNT = 40
DAEMON_CUT_COUNT = max(3, CUT_COUNT // 50)

# Each phase's share of the cut points. The remainder is spread uniformly over the recording.
SHARES = {
    "first start": 0.15,
    "later start": 0.1,
    "checkpoint": 0.2,
    "compaction": 0.15,
    "table replacement": 0.15,
    "append and apply": 0.1,
    "apply": 0.1,
}


# Checking one cut.


def problem_after_cut(root: Path, recording: Recording, expected: Expectation) -> str:
    """Start a node on the directories under *root*; return the error, or "" if all is well."""
    log_dir, data_dir = (
        root / path.parent.relative_to(recording.root)
        for path in (recording.log_path, recording.data_path)
    )
    return problem_in_child(check_node, log_dir, data_dir, expected)


# Making cuts.


@pytest.fixture(scope="module")
def recordings(tmp_path_factory: pytest.TempPathFactory) -> list[Recording]:
    """Recordings of daemons, each under a different load."""
    count = max(1, CUT_COUNT // CUTS_A_RECORDING)
    return [
        record(
            tmp_path_factory.mktemp("recording"),
            f"{SEED}/{number}",
            client_count=6,
            run_count=3,
            write_count=60 if count == 1 else 150,
        )
        for number in range(count)
    ]


def choose(recording: Recording, count: int, chance: random.Random) -> list[tuple[int, str]]:
    """Return the sorted positions and phases of *count* cuts; positions may repeat."""
    replay = Replay(recording)
    positions: dict[str, list[int]] = defaultdict(list)
    for position in replay.positions():
        positions[replay.phase].append(position)
    wanted = [phase for phase, share in SHARES.items() for _ in range(round(share * count))]
    everywhere = [(position, phase) for phase, found in positions.items() for position in found]
    chosen = [(chance.choice(positions[phase]), phase) for phase in wanted if positions[phase]]
    chosen += chance.choices(everywhere, k=count - len(chosen))
    return sorted(chosen)


@dataclass(slots=True)
class Outcome:
    """The results of the cuts."""

    phases: Counter[str] = field(default_factory=Counter)
    problems: list[str] = field(default_factory=list)


def cut_power(
    recording: Recording,
    cuts: list[tuple[int, str]],
    seed: str,
    scratch: Path,
    check: Callable[[Path, Recording, Expectation], str],
    disk: Disk | None = None,
) -> Outcome:
    """Make *cuts* in *recording*, and run *check* after each."""
    outcome = Outcome()
    replay = Replay(recording, disk)
    phases = defaultdict(list)
    for position, phase in cuts:
        phases[position].append(phase)

    with Checks() as checks:
        for position in replay.positions():
            for number, phase in enumerate(phases.get(position, ())):
                name = f"{phase}, seed {seed}, step {position}, cut {number}"
                chance = random.Random(name)
                root = Path(tempfile.mkdtemp(dir=scratch))
                node = root / "node"
                lay_out(replay.disk.after_cut(chance), node, chance)
                tables = tables_of(replay.clients)
                expected = Expectation(
                    replay.histories(), tables, dict(replay.fed), replay.remade, replay.past()
                )
                checks.add(name, root, partial(check, node, recording, expected))
                outcome.phases[phase] += 1
    outcome.problems = checks.problems
    return outcome


# Tests.


@pytest.mark.timeout(300 + CUT_COUNT)
@pytest.mark.long
def test_acknowledged_writes_survive_power_cuts(recordings: list[Recording], scratch: Path) -> None:
    phases: Counter[str] = Counter()
    problems: list[str] = []
    began_s = time.monotonic()
    for number, recording in enumerate(recordings):
        seed = f"{SEED}/{number}"
        cuts = choose(recording, CUT_COUNT // len(recordings), random.Random(seed))
        outcome = cut_power(recording, cuts, seed, scratch, problem_after_cut)
        phases += outcome.phases
        problems += outcome.problems
    took_s = time.monotonic() - began_s
    for phase, count in sorted(phases.items()):
        print(f"{phase}: {count} cuts")
    writes = sum(recording.acknowledged_count for recording in recordings)
    feeds = [recording.fed_count for recording in recordings]
    print(f"{len(recordings)} recordings with {writes} acknowledged writes, {sum(feeds)} feeds")
    print(f"{phases.total()} cuts in {took_s:.0f} s, {len(problems)} with problems")
    assert not problems, "\n".join(problems)
    assert all(feeds)


@pytest.mark.timeout(300 + CUT_COUNT)
@pytest.mark.parametrize("activity", ["has_live_copy", "is_trimming"])
@pytest.mark.long
def test_history_survives_power_cuts(
    recordings: list[Recording], scratch: Path, activity: str
) -> None:
    for number, recording in enumerate(recordings):
        replay, seed = Replay(recording), f"{SEED}/{number}"
        during = [
            (position, activity) for position in replay.positions() if getattr(replay, activity)
        ]
        cuts = sorted(random.Random(seed).choices(during, k=CUT_COUNT // 4 // len(recordings)))
        outcome = cut_power(recording, cuts, seed, scratch, problem_after_cut)
        print(f"{len(cuts)} cuts; {len(replay.past().states)} known revisions in the end")
        assert not outcome.problems, "\n".join(outcome.problems)


@pytest.mark.long
def test_daemon_starts_after_power_cuts(
    recordings: list[Recording], scratch: Path, tmp_path: Path
) -> None:
    certificate = Certificate.make(tmp_path)

    def problem_of_daemon(root: Path, recording: Recording, expected: Expectation) -> str:
        daemon = Daemon(root, certificate)
        try:
            daemon.start()
            check_found(read_all(daemon, expected.tables), expected.histories)
            assert daemon.stop() == 0, daemon.stderr
        except Exception as error:
            return f"{type(error).__name__}: {error}"
        finally:
            daemon.kill_9()
        return ""

    cuts = choose(recordings[0], DAEMON_CUT_COUNT, random.Random(SEED))
    outcome = cut_power(recordings[0], cuts, SEED, scratch, problem_of_daemon)
    print(f"{outcome.phases.total()} starts of the daemon, {len(outcome.problems)} with problems")
    assert not outcome.problems, "\n".join(outcome.problems)


def one_revision_earlier(past: KnownPast) -> None:
    past.states = [state._replace(revision=state.revision - 1) for state in past.states]


def without_trimming(past: KnownPast) -> None:
    past.floor_max = 0


@pytest.mark.parametrize(
    ("falsify", "message"),
    [(one_revision_earlier, "has other keys"), (without_trimming, "is lost")],
)
@pytest.mark.long
def test_wrong_and_missing_history_is_noticed(
    recordings: list[Recording], scratch: Path, falsify: Callable[[KnownPast], None], message: str
) -> None:
    def problem(root: Path, recording: Recording, expected: Expectation) -> str:
        expected.past.states = [
            state for state in expected.past.states if state.table == REWOUND_TABLE
        ]
        falsify(expected.past)
        return problem_after_cut(root, recording, expected)

    last = max(Replay(recordings[0]).positions())
    (found,) = cut_power(recordings[0], [(last, "end")], SEED, scratch, problem).problems
    assert message in found


class WithoutLogSyncs(Disk):
    """A disk on which the log is never synced."""

    def heeds(self, call: Call) -> bool:
        return call.path.parent.name != "raft"


@pytest.mark.long
def test_power_cuts_lose_writes_without_log_syncs(
    recordings: list[Recording], scratch: Path
) -> None:
    recording = recordings[0]
    cuts = choose(recording, CONTROL_CUT_COUNT, random.Random(SEED))
    disk = WithoutLogSyncs(recording.root)
    outcome = cut_power(recording, cuts, SEED, scratch, problem_after_cut, disk)
    print(f"{len(outcome.problems)} of {len(cuts)} cuts with problems, for example")
    print("\n".join(outcome.problems[:5]))
    assert len(outcome.problems) > CONTROL_CUT_COUNT / 4


class WithoutJournalSyncs(Disk):
    """A disk on which the journal is not synced; only the log's checkpoints are."""

    def heeds(self, call: Call) -> bool:
        return call.path.name != "journal"


@pytest.mark.long
def test_power_cuts_lose_writes_without_journal_syncs(
    recordings: list[Recording], scratch: Path
) -> None:
    recording = recordings[0]
    replay = Replay(recording)
    responded = [
        (position, replay.phase)
        for position in replay.positions()
        if recording.steps[position].call.data.startswith(b"answered")
    ]
    cuts = sorted(random.Random(SEED).choices(responded, k=2 * CONTROL_CUT_COUNT))
    disk = WithoutJournalSyncs(recording.root)
    outcome = cut_power(recording, cuts, SEED, scratch, problem_after_cut, disk)
    print(f"{len(outcome.problems)} of {len(cuts)} cuts with problems, for example")
    print("\n".join(outcome.problems[:5]))
    # Either acknowledged writes are missing, or the data is ahead of the log.
    losses = ("HistoryError: missing", "entries are applied")
    assert [problem for problem in outcome.problems if any(loss in problem for loss in losses)]


class WithoutDataSyncs(Disk):
    """A disk on which the data is not synced before its checkpoint is written."""

    def heeds(self, call: Call) -> bool:
        return not (call.path.name == "data.mdb" and call.path.parent.name != "raft")


class WithoutSyncsBehindTheJournal(Disk):
    """A disk on which the log's environment is not synced before its checkpoint is written."""

    def heeds(self, call: Call) -> bool:
        return not (call.path.name == "data.mdb" and call.path.parent.name == "raft")


class WithoutCheckpointSyncs(Disk):
    """A disk on which the checkpoint file is never synced."""

    def heeds(self, call: Call) -> bool:
        return call.path.name != "checkpoint"


@pytest.mark.parametrize(
    "make_disk", [WithoutDataSyncs, WithoutSyncsBehindTheJournal, WithoutCheckpointSyncs]
)
@pytest.mark.long
def test_checkpoints_fail_without_their_syncs(
    recordings: list[Recording], scratch: Path, make_disk: type[Disk]
) -> None:
    recording = recordings[0]
    replay = Replay(recording)
    positions = [(position, replay.phase) for position in replay.positions()]
    later = positions[len(positions) // 2 :]
    cuts = sorted(random.Random(SEED).choices(later, k=CONTROL_CUT_COUNT))
    disk = make_disk(recording.root)
    outcome = cut_power(recording, cuts, SEED, scratch, problem_after_cut, disk)
    print(f"{len(outcome.problems)} of {len(cuts)} cuts with problems, for example")
    print("\n".join(outcome.problems[:5]))
    assert len(outcome.problems) > CONTROL_CUT_COUNT / 4
