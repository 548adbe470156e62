"""One run: a cluster, its clients, faults, and then the questions whether all was well."""

import math
import threading
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from testing.nodes import hash_of
from testing.nodes import make_nodes
from testing.nodes import set_members
from testing.program import ProgramError
from testing.waiting import wait_until
from tests.nemesis.clients import TABLE
from tests.nemesis.clients import Client
from tests.nemesis.contest import Contest
from tests.nemesis.faults import Scene
from tests.nemesis.faults import on_small_disk
from tests.nemesis.faults import rage
from tests.nemesis.fighter import TABLE as LOCKS
from tests.nemesis.linearizable import is_linearizable
from tests.nemesis.network import Network
from tests.nemesis.pulse import Pulse
from tests.nemesis.watchers import Audience
from tests.nemesis.watchers import Bundler
from tests.nemesis.watchers import Watcher

KEYS = tuple(b"key %d" % number for number in range(6))
PATIENCE_S = 60.0  # of the checker, for each key
PAUSE_S = 0.5  # what is shorter is not told


@dataclass
class Verdict:
    """What came of a run."""

    faults: list[str] = field(default_factory=list)  # with the pause of writes that each made
    outcomes: Counter[str] = field(default_factory=Counter)
    problems: list[str] = field(default_factory=list)
    longest_pause_s: float = 0.0  # in which no node took writes
    contest: str = ""  # the longest pauses of locks
    logs: dict[int, str] = field(default_factory=dict)

    def text(self) -> str:
        """Return all of it in a few lines."""
        counts = ", ".join(f"{name} {count}" for name, count in sorted(self.outcomes.items()))
        return (
            f"{'; '.join(self.faults)}\n{counts}\nlongest pause {self.longest_pause_s:.1f} s; "
            f"{self.contest}\n" + "\n".join(self.problems)
        )

    def note_pauses(self, pulse: Pulse, faults: dict[float, str]) -> None:
        """Say how long no node took writes in the time of each fault, which began when it says."""
        for (begin_s, what), end_s in zip(faults.items(), [*faults, math.inf][1:], strict=True):
            pause_s = pulse.longest_pause_s("write", begin_s, end_s)
            self.longest_pause_s = max(self.longest_pause_s, pause_s)
            self.faults.append(f"{what} ({pause_s:.1f} s)" if pause_s > PAUSE_S else what)


@contextmanager
def on_stage(directory: Path, make_scene: type[Scene], seed: int, *flags: str) -> Iterator[Scene]:
    """Give a cluster of three that is yet to be started; in the end, kill all nodes that came."""
    first = make_nodes(directory, 3, *flags)
    nodes = dict(enumerate(first, 1))  # others may take their places
    network = Network({number: node.raft_port for number, node in nodes.items()})
    set_members(first, network.port)
    with on_small_disk(nodes[3]):
        scene = make_scene(nodes, network, seed)
        try:
            yield scene
        finally:
            for node in scene.all.values():
                node.kill_9()
            network.close()


def run(directory: Path, seconds: float, seed: int, clients: int = 8) -> Verdict:
    """Let clients use a cluster of three while it is treated badly."""
    verdict = Verdict()
    with on_stage(directory, Scene, seed, "--raft.compare-interval=1s") as scene:
        crew = [Client(100 * seed + number, scene.nodes, KEYS) for number in range(clients)]
        pulse = Pulse(scene.nodes, TABLE)
        audience = Audience(scene.nodes, seed, [one.written for one in (*crew, pulse)])
        lock_pulse, contest = Pulse(scene.nodes, LOCKS.encode()), Contest(scene.nodes, seed)
        try:
            start(scene)
            with audience.watching(), in_use([*crew, pulse, lock_pulse]), contest.fighting():
                mistreat(scene, seconds)
            wait_until(lambda: len(set(map(hash_of, scene.nodes.values()))) == 1, "equal hashes")
        except TimeoutError as error:
            verdict.problems.append(f"no {error}")
        except ProgramError as error:
            verdict.problems.append(str(error).partition("\n")[0])
        verdict.note_pauses(pulse, scene.done)
        verdict.logs = {number: node.stderr for number, node in scene.all.items()}
    lines = "\n".join(verdict.logs.values()).splitlines()
    verdict.problems += [line for line in lines if "is not the same on all nodes" in line]
    judge(crew, audience, verdict)
    judge_contest(contest, lock_pulse, verdict)
    return verdict


def run_locks(directory: Path, seconds: float, seed: int) -> Verdict:
    """Let programs fight for locks alone, which needs less of the machine."""
    verdict = Verdict()
    with on_stage(directory, Scene, seed) as scene:
        pulse, contest = Pulse(scene.nodes, LOCKS.encode()), Contest(scene.nodes, seed)
        try:
            start(scene)
            with in_use([pulse]), contest.fighting():
                mistreat(scene, seconds)
        except (TimeoutError, ProgramError) as error:
            verdict.problems.append(str(error).partition("\n")[0])
        verdict.note_pauses(pulse, scene.done)
        verdict.logs = {number: node.stderr for number, node in scene.all.items()}
    judge_contest(contest, pulse, verdict)
    return verdict


def start(scene: Scene) -> None:
    """Start all nodes, and wait for them."""
    for node in scene.nodes.values():
        node.launch()
    for node in scene.nodes.values():
        node.wait_until_serving()


@contextmanager
def in_use(users: Sequence[Client | Pulse | Watcher | Bundler]) -> Iterator[None]:
    """Have clients write and read."""
    stop = threading.Event()
    threads = [threading.Thread(target=one.run, args=(stop,)) for one in users]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def mistreat(scene: Scene, seconds: float) -> None:
    """Do one bad thing after the other, and let all nodes serve again."""
    rage(scene, seconds)
    scene.network.heal()
    for node in scene.nodes.values():
        node.wait_until_serving()
    time.sleep(1.0)


def judge(crew: list[Client], audience: Audience, verdict: Verdict) -> None:
    """Hold what the clients saw to what may be."""
    for user in (*crew, *audience.watchers):
        verdict.outcomes += user.outcomes
    for client in crew:
        verdict.problems += client.faults
    verdict.problems += audience.judge()
    for key in KEYS:
        history = [one for client in crew for one in client.history[key]]
        if not is_linearizable(history, PATIENCE_S):
            verdict.problems.append(f"{key!r} is not linearizable, {len(history)} operations")


def judge_contest(contest: Contest, pulse: Pulse, verdict: Verdict) -> None:
    """Add how the fight for locks went."""
    verdict.outcomes += contest.outcomes
    verdict.contest = contest.text()
    verdict.problems += contest.judge(pulse)
