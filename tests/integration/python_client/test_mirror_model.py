"""After every update, a mirror equals a model of the table at the mirror's revision."""

import json
import random
import signal
import subprocess
import sys
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from regatta_client import DeadlineExceeded, Delete, DeleteRange, Get, Key, Put, Table, Unavailable
from testing.daemon import Certificate, Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client import mirror_observer
from tests.integration.python_client.mirror_observer import LABEL_BYTES, TABLE
from tests.integration.replication.clusters import Site, problem_of, sites, wait_until_equal

ONE_WAY = True
pytestmark = pytest.mark.long

KEYS = [f"key {number:03}" for number in range(150)]
SMALL = (0, 0, 0, 1000, 100_000)  # paddings of values
LARGE = (1000, 200_000)  # split a backlog into many responses, even if changes are omitted


class Model:
    """Writes random transactions, and keeps the table's contents after each."""

    def __init__(self, table: Table, seed: int) -> None:
        self.table, self.draw, self.step = table, random.Random(seed), 0
        self.revisions = [table.put("step", "0").revision]
        self.states = [{"step": "0"}]

    def write(self, count: int, paddings: tuple[int, ...] = SMALL) -> None:
        self.paddings = paddings
        for _ in range(count):
            state = dict(self.states[-1])
            self.commit([self.change(state) for _ in range(self.draw.randint(1, 6))], state)

    def finish(self) -> None:
        self.commit([Put("end", "")], self.states[-1] | {"end": ""})

    def change(self, state: dict[str, str]):
        key, kind = self.draw.choice(KEYS), self.draw.random()
        if kind < 0.65:
            state[key] = label = f"{self.step}.{self.draw.randrange(1000)}"
            return Put(key, label.ljust(LABEL_BYTES + self.draw.choice(self.paddings)))
        if kind < 0.98:
            state.pop(key, None)
            return Delete(key)
        for one in [one for one in state if one.startswith(key[:-1])]:
            del state[one]
        return DeleteRange(prefix=key[:-1])

    def commit(self, operations: list, state: dict[str, str]) -> None:
        """Apply a transaction exactly once, whichever node fails."""
        self.step += 1

        def attempt() -> int:
            with suppress(Unavailable, DeadlineExceeded):
                done = self.table.txn(
                    when=Key("step") == self.states[-1]["step"],
                    then=[*operations, Put("step", str(self.step))],
                    otherwise=Get("step"),
                )
                return done.revision if done.succeeded else done.results[0].pair.mod_revision
            return 0

        self.revisions.append(wait_until(attempt, "a transaction"))
        self.states.append(state | {"step": str(self.step)})

    def at(self, revision: int) -> dict[str, str]:
        return self.states[bisect_right(self.revisions, revision) - 1]

    def lose_after(self, revision: int) -> None:
        """Continue from an earlier state, above the lost revisions, as a promoted cluster does."""
        self.states.append(self.at(revision))
        self.revisions.append(self.revisions[-1] + 1000)


class Observer(subprocess.Popen):
    fork_count = 0

    def fork(self) -> None:
        self.fork_count += self.stdin.write(b"\n")

    @contextmanager
    def paused(self) -> Iterator[None]:
        self.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.send_signal(signal.SIGCONT)


@contextmanager
def observed(model: Model, directory: Path, *nodes: Daemon) -> Iterator[Observer]:
    """Run mirrors in this block, and check all their states. Yield their first process."""
    (place := directory / "states").mkdir()
    addresses = [f"localhost:{node.port}" for node in nodes]
    command = [sys.executable, mirror_observer.__file__, place]
    command += [nodes[0].certificate.certificate_path, *addresses]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    with Observer(command, **pipes) as observer:
        try:
            assert observer.stdout.readline() == b"started\n"
            yield observer
        finally:
            model.finish()
        observer.stdin.close()
        try:
            status = observer.wait(TIMEOUT_S)
        finally:
            observer.kill()
    for path in place.iterdir():
        states = [json.loads(line) for line in path.read_text().splitlines()]
        for revision, contents in states:
            assert contents == model.at(revision), f"the mirror at revision {revision}"
        revisions = [revision for revision, _ in states]
        assert revisions == sorted(revisions)
        assert states[-1][1] == model.states[-1]
    assert len(list(place.glob("*.reader"))) == observer.fork_count + 1
    assert status == 0


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    yield from sites(tmp_path, certificate)


def test_mirrors_match_model_with_backlog_slow_callbacks_and_forks(
    node: Daemon, db, tmp_path
) -> None:
    model = Model(db.table(TABLE), seed=1)
    with observed(model, tmp_path, node) as observer:
        with observer.paused():  # the backlog far exceeds the socket buffers
            model.write(250, LARGE)
        for _ in range(3):
            observer.fork()
            model.write(50)


def test_mirrors_match_model_through_failovers(site: Site, tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        site.certificate = nodes[0].certificate
        model = Model(site.client(*nodes).table(TABLE), seed=2)
        with observed(model, tmp_path, *nodes) as observer:
            for node in nodes:
                model.write(80)
                observer.fork()
                node.kill_9()
                model.write(20)
                node.start()


def test_mirrors_match_model_at_lagging_follower_cluster_and_through_promotion(
    site: Site, tmp_path
) -> None:
    core = site.node("core")
    site.start(core, region := site.node("region", leaders=(core,)))
    there, here = site.client(core), site.client(region)
    model = Model(there.table(TABLE), seed=3)
    with observed(model, tmp_path, core, region) as observer:
        model.write(50)
        wait_until_equal(there, here, TABLE)
        here.hold()
        model.write(100)
        observer.fork()
        core.kill_9()  # the mirrors try the follower cluster, which lags behind them
        core.start()
        here.release()
        model.write(50)
        wait_until_equal(there, here, TABLE)
        here.hold()
        model.write(100)  # these are lost
        observer.fork()
        core.kill_9()
        wait_until(lambda: problem_of(here), "the loss of the leader cluster")
        model.lose_after(here.promote()[TABLE])
        model.table = here.table(TABLE)
        model.write(50)
