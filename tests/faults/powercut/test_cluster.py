"""A cluster survives power cuts: any two of its three nodes have all acknowledged writes.

Either all nodes lose power at once, or one does while another is paused. REGATTA_CUTS is the number
of cuts, at most 1,000 (20 if unset), and REGATTA_CUT_SEED is the random seed.
"""

import os
import random
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple

import grpc
import pytest

from regatta.cluster.peer.runs import own_name
from regatta.pb.regatta_pb2 import RangeRequest
from testing.daemon import KV, Certificate, Daemon
from testing.nodes import set_members
from testing.prerequisites import needs_tracing
from tests.faults.powercut.check import check_found
from tests.faults.powercut.cluster_check import check_cluster
from tests.faults.powercut.cluster_load import HONEST, NODES, TABLES
from tests.faults.powercut.cluster_recording import ClusterRecording, ClusterReplay, record_cluster
from tests.faults.powercut.cutting import Checks, lay_out, problem_in_child
from tests.integration.daemon.history import History

pytestmark = needs_tracing

CUT_COUNT = min(1000, int(os.environ.get("REGATTA_CUTS", "20")))
SEED = os.environ.get("REGATTA_CUT_SEED", "1")
CUTS_A_RECORDING = 250
CONTROL_CUT_COUNT = 10  # per round
CONTROL_ROUNDS_MAX = 10
DAEMON_CUT_COUNT = max(1, CUT_COUNT // 50)
CALL_S = 20.0

# Checks the nodes in a directory, given their start order and the client histories; returns errors.
Check = Callable[[Path, tuple[int, ...], list[History]], str]


class Cut(NamedTuple):
    """A position in a recording, the restart order of the nodes, and the nodes that lose power."""

    position: int
    order: tuple[int, ...]
    powerless: tuple[int, ...]

    @property
    def kind(self) -> str:
        """A description of the cut."""
        return "all at once" if self.powerless == NODES else "one while another stands still"


def choose(
    recording: ClusterRecording, count: int, chance: random.Random, *, after_responses: bool = False
) -> list[Cut]:
    """Return *count* sorted cuts; with *after_responses*, only directly after responses."""
    replay = ClusterReplay(recording)
    moments = []
    for position in replay.positions():
        if not after_responses or recording.steps[position].call.data.startswith(b"answered"):
            moments.append((position, replay.paused, set(filter(replay.is_syncing, NODES))))
    cuts = []
    for position, paused, syncing in sorted(chance.choices(moments, k=count), key=itemgetter(0)):
        # Start the nodes with unsynced writes first, so that no other node can mask a loss.
        order = sorted(chance.sample(NODES, len(NODES)), key=lambda node: node not in syncing)
        powerless = NODES
        if paused and chance.random() < 0.7:
            order = [paused, *[node for node in order if node != paused]]
            powerless = (order[1],)
        cuts.append(Cut(position, tuple(order), powerless))
    return cuts


def cut_power(
    recording: ClusterRecording, cuts: list[Cut], scratch: Path, check: Check
) -> list[str]:
    """Make *cuts* in *recording*, and return the errors that *check* finds after them."""
    replay = ClusterReplay(recording)
    waiting = list(reversed(cuts))
    with Checks() as checks:
        for position in replay.positions():
            while waiting and waiting[-1].position == position:
                cut = waiting.pop()
                name = f"{cut.kind}, seed {recording.seed}, {cut}, {len(waiting)} left"
                chance = random.Random(name)
                root = Path(tempfile.mkdtemp(dir=scratch))
                for node, disk in replay.disks.items():
                    left = disk.after_cut(chance, None if node in cut.powerless else 1.0)
                    lay_out(left, root / str(node), chance)
                checks.add(name, root, partial(check, root, cut.order, replay.histories()))
    return checks.problems


def problem_of_nodes(
    root: Path, order: tuple[int, ...], histories: list[History], timeout_s: float = 40.0
) -> str:
    """Start the nodes in a process, without their ports."""
    return problem_in_child(check_cluster, root, order, TABLES, histories, timeout_s)


def recordings_of(folder: Path, count: int, *, hasty: bool = False) -> list[ClusterRecording]:
    """Record *count* clusters, each under a different load."""
    found = []
    for number in range(count):
        directory = folder / str(number)
        directory.mkdir()
        write_count = 40 if count == 1 else 150
        seed = f"{SEED}/{number}"
        found.append(
            record_cluster(directory, seed, client_count=6, write_count=write_count, hasty=hasty)
        )
    return found


@pytest.fixture(scope="module")
def recordings(tmp_path_factory: pytest.TempPathFactory) -> list[ClusterRecording]:
    """Recordings of unmodified clusters."""
    count = max(1, CUT_COUNT // CUTS_A_RECORDING)
    return recordings_of(tmp_path_factory.mktemp("clusters"), count)


@pytest.mark.timeout(300 + 2 * CUT_COUNT)
@pytest.mark.long
def test_acknowledged_writes_survive_power_cuts_of_clusters(
    recordings: list[ClusterRecording], scratch: Path
) -> None:
    began_s = time.monotonic()
    problems, kinds = [], Counter[str]()
    for recording in recordings:
        cuts = choose(recording, CUT_COUNT // len(recordings), random.Random(recording.seed))
        problems += cut_power(recording, cuts, scratch, problem_of_nodes)
        kinds.update(cut.kind for cut in cuts)
    took_s = time.monotonic() - began_s
    reported = ", ".join(f"{count} {kind}" for kind, count in kinds.items())
    print(f"{reported}: {len(problems)} with problems, in {took_s:.0f} s")
    assert not problems, "\n".join(problems)


@pytest.mark.timeout(300 + 30 * DAEMON_CUT_COUNT)
@pytest.mark.long
def test_cluster_of_daemons_starts_after_power_cuts(
    recordings: list[ClusterRecording], scratch: Path, tmp_path: Path
) -> None:
    certificate = Certificate.make(tmp_path)

    def problem_of_daemons(root: Path, order: tuple[int, ...], histories: list[History]) -> str:
        nodes = [Daemon(root / str(node), certificate) for node in NODES]
        set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
        for node in nodes:
            forget_places(node.directory / "raft" / own_name)
        try:
            for node in order[:2]:
                nodes[node - 1].launch()
            for node in order[:2]:
                nodes[node - 1].wait_until_serving()
            check_found(read_all(nodes[order[0] - 1]), histories)
            nodes[order[2] - 1].start()
            assert read_all(nodes[order[2] - 1]) == read_all(nodes[order[1] - 1])
        except Exception as error:
            return f"{type(error).__name__}: {error}"
        finally:
            for other in nodes:
                other.kill_9()
        return ""

    cuts = choose(recordings[0], DAEMON_CUT_COUNT, random.Random(SEED))
    problems = cut_power(recordings[0], cuts, scratch, problem_of_daemons)
    assert not problems, "\n".join(problems)


def forget_places(runs: Path) -> None:
    """Remove the file identities from *runs*, so that recreated files pass as the originals."""
    if runs.exists():
        lines = runs.read_bytes().splitlines(keepends=True)
        runs.write_bytes(b"".join(line for line in lines if not line.startswith(b"file ")))


def read_all(node: Daemon) -> dict[bytes, bytes]:
    """Return the contents of all existing tables, read linearizably."""
    found: dict[bytes, bytes] = {}
    with node.channel() as channel:
        for table in TABLES:
            everything = RangeRequest(table=table, key=b"\0", range_end=b"\0", linearizable=True)
            try:
                response = KV(channel).range(everything, timeout=CALL_S)
            except grpc.RpcError as error:
                if error.code() is not grpc.StatusCode.NOT_FOUND:
                    raise
                continue  # the cut preceded its creation; otherwise its writes count as lost
            assert not response.more
            found |= {pair.key: pair.value for pair in response.kvs}
    return found


@pytest.mark.long
def test_followers_that_acknowledge_before_sync_lose_writes(tmp_path: Path, scratch: Path) -> None:
    (recording,) = recordings_of(tmp_path, 1, hasty=True)
    # Some of these clusters never elect a leader, or never converge.
    check, chance = partial(problem_of_nodes, timeout_s=10.0), random.Random(SEED)
    # A cut loses a write only if its response has overtaken the mutants' writes. The share of such
    # responses depends on the machine's load.
    for _ in range(CONTROL_ROUNDS_MAX):
        cuts = [
            cut._replace(order=(*set(NODES) - {HONEST}, HONEST), powerless=NODES)
            for cut in choose(recording, CONTROL_CUT_COUNT, chance, after_responses=True)
        ]
        problems = cut_power(recording, cuts, scratch, check)
        print(f"{len(problems)} of {len(cuts)} cuts with problems, for example")
        print("\n".join(problems[:3]))
        if any("HistoryError: missing" in problem for problem in problems):
            return
    pytest.fail("no cut has lost an acknowledged write")
