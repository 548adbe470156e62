"""What clients, operators and alerts see on the bad days of three nodes: `make bad-days`.

Each thing happens to the node that leads a table, while that is written and read through all nodes.
Between nodes lies a network whose ports stay open: so one whose process has ended is missed only
when it was silent for an election timeout. `bench.cluster.failover` measures it without that.
"""

import argparse
import math
import re
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from contextlib import contextmanager
from contextlib import suppress
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import grpc

from regatta.pb.regatta_pb2 import PutRequest
from regatta.pb.regatta_pb2 import RemoveMemberRequest
from regatta.pb.regatta_pb2 import TransferRequest
from regatta.pb.regatta_pb2 import TransferResponse
from testing.daemon import KV
from testing.daemon import Daemon
from testing.daemon import unary
from testing.waiting import wait_until
from tests.nemesis import faults
from tests.nemesis.alerts import Prometheus
from tests.nemesis.clients import TABLE
from tests.nemesis.faults import Scene
from tests.nemesis.network import Line
from tests.nemesis.pulse import KINDS
from tests.nemesis.pulse import Pulse
from tests.nemesis.run import on_stage

LEADER = 3  # the one that has a small disk
BEFORE_S, AFTER_S = 5.0, 3.0
WARNING = re.compile(r"^\S+\t(?:WARN|ERROR)\t.*\t(.*)$", re.MULTILINE)
HEAD = """\
| event | writes pause for s | linearizable reads | reads | errors |
|---|--:|--:|--:|---|"""


class Day(Scene):
    """Bad things happen to the leader."""

    def one(self) -> int:
        """Return the node that leads."""
        return LEADER

    def one_to_lose(self) -> int:
        """Return the same."""
        return LEADER


@contextmanager
def two_killed(scene: Scene) -> Iterator[str]:
    """Leave no majority."""
    lost = scene.nodes[LEADER], scene.nodes[1]
    for node in lost:
        node.kill_9()
    yield "two of three nodes killed"
    for node in lost:
        node.launch()


@contextmanager
def unreachable(scene: Scene) -> Iterator[str]:
    """Let nobody call a node, as a closed port does; it can call others."""
    lines = [pair for pair in scene.network.lines if pair[1] == LEADER]
    scene.network.do(Line.block, *lines)
    yield f"node {LEADER} can't be called by others"
    scene.network.heal()


@contextmanager
def removed(scene: Scene) -> Iterator[str]:
    """Take a node out of the cluster."""
    leaving = scene.nodes[LEADER]
    faults.ask(scene, "Remove", RemoveMemberRequest(id=LEADER))
    yield f"node {LEADER} removed"
    leaving.wait_for_end()
    del scene.nodes[LEADER]


# What happens, and for how long: alerts take a second for a minute.
DAYS: dict[Callable[[Scene], AbstractContextManager[str]], float] = {
    faults.restarted: 5.0,
    faults.killed: 20.0,
    faults.paused: 5.0,
    faults.isolated: 20.0,
    unreachable: 20.0,
    faults.full_disk: 20.0,
    two_killed: 20.0,
    faults.all_killed: 1.0,
    faults.all_restarted: 1.0,
    removed: 5.0,
    faults.replaced: 5.0,
    faults.wiped: 20.0,
    faults.put_back: 20.0,
}


def lead(node: Daemon) -> None:
    """Have a node lead all tables."""
    with node.channel() as channel:
        call = unary(channel, "regatta.v1.Members", "Transfer", TransferResponse)

        def leads() -> bool:
            with suppress(grpc.RpcError):
                call(TransferRequest(id=LEADER), timeout=10)
                put = KV(channel).put(PutRequest(table=TABLE, key=b"k"), timeout=10)
                return bool(put.header.raft_leader_id == LEADER)
            return False

        wait_until(leads, "the leader to change")


def readiness(node: Daemon) -> str:
    """Return what a node says that is not well; nothing, too, if it doesn't answer."""
    try:
        urlopen(f"http://127.0.0.1:{node.rest_port}/readyz", timeout=1).close()
    except HTTPError as error:
        return error.read().decode().strip()
    except OSError:
        pass
    return ""


def said(scene: Scene, lengths: dict[int, int]) -> Iterator[str]:
    """Yield what nodes say is wrong, in /readyz and in what their logs have from *lengths* on."""
    for number, node in scene.all.items():
        if words := readiness(node):
            yield f"/readyz of node {number}: {words}"
        log = node.stderr[lengths.get(number, 0) :]
        for line in dict.fromkeys(WARNING.findall(log)):
            yield f"log of node {number}: {line}"


@contextmanager
def in_use(scene: Scene) -> Iterator[Pulse]:
    """Start the cluster, and have it written and read all the time."""
    for node in scene.nodes.values():
        node.launch()
    for node in scene.nodes.values():
        node.wait_until_serving()
    lead(scene.nodes[LEADER])
    pulse, stop = Pulse(scene.nodes, TABLE), threading.Event()
    thread = threading.Thread(target=pulse.run, args=(stop,))
    thread.start()
    try:
        time.sleep(BEFORE_S)
        yield pulse
        for node in scene.nodes.values():
            node.wait_until_serving()
        time.sleep(AFTER_S)
    finally:
        stop.set()
        thread.join()


def live(day: Callable[[Scene], AbstractContextManager[str]], scene: Day) -> str:
    """Have a bad day; print what is said of it, and return a row for the table."""
    prometheus = Prometheus(scene.small_disk.parent / "prometheus", scene.nodes.values())
    with prometheus, in_use(scene) as pulse:
        lengths = {number: len(node.stderr) for number, node in scene.nodes.items()}
        begin_s = time.monotonic()
        with day(scene) as what:
            time.sleep(DAYS[day])
            print(what, *said(scene, lengths), *prometheus.firing(), sep="\n  ", end="\n\n")
    pauses = [f"{pulse.longest_pause_s(kind, begin_s, math.inf):.1f}" for kind in KINDS]
    errors = [f"{kind} {code} {n}" for kind in KINDS for code, n in pulse.errors[kind].items()]
    return f"| {what} | {' | '.join(pauses)} | {', '.join(errors) or 'none'} |"


def main() -> None:
    """Have all bad days, or some."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--only", default="", help="a part of the name of a function here")
    options = parser.parse_args()
    rows = []
    for day in DAYS:
        if options.only in day.__name__:
            with (
                tempfile.TemporaryDirectory() as folder,
                on_stage(Path(folder), Day, 0) as scene,
            ):
                rows.append(live(day, scene))
    print(HEAD, *rows, sep="\n")


if __name__ == "__main__":
    main()
