"""Show what clients, operators and alerts see during incidents in a cluster: `make bad-days`.

Each fault hits the leader of a table that is written and read through all three nodes. The nodes
connect through proxies whose ports stay open, so a dead node is detected only after an election
timeout. `bench.cluster.failover` measures failover without proxies.
"""

import argparse
import math
import re
import tempfile
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import grpc

from regatta.pb.regatta_pb2 import (
    PutRequest,
    RemoveMemberRequest,
    TransferRequest,
    TransferResponse,
)
from testing import faults
from testing.daemon import KV, Daemon, unary
from testing.faults import Driver, Fault
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.availability.alerts import Prometheus
from tests.faults.availability.pulse import KINDS, TABLE, Pulse

LEADER = faults.SMALL_DISK_NODE
BEFORE_S, AFTER_S = 5.0, 3.0
WARNING = re.compile(r"^\S+\t(?:WARN|ERROR)\t.*\t(.*)$", re.MULTILINE)
HEAD = """\
| event | writes pause for s | linearizable reads | reads | errors |
|---|--:|--:|--:|---|"""


@contextmanager
def two_killed(driver: Driver) -> Iterator[str]:
    """Kill two of the three nodes, so that the quorum is lost."""
    with faults.killed(driver, LEADER, 1):
        yield "two of three nodes killed"


def unreachable(driver: Driver) -> AbstractContextManager[str]:
    """Block a node's incoming connections, as a firewall does. Outgoing ones still work."""
    pairs = [pair for pair in driver.network.lines if pair[1] == LEADER]
    return faults.blocked(driver, pairs, f"node {LEADER} is unreachable from its peers")


@contextmanager
def removed(driver: Driver) -> Iterator[str]:
    """Remove a node from the cluster."""
    leaving = driver.nodes[LEADER]
    driver.change_members("Remove", RemoveMemberRequest(id=LEADER))
    yield f"node {LEADER} removed"
    leaving.wait_for_end()
    del driver.nodes[LEADER]


# Each fault and its duration in seconds. For the alert rules, a second counts as a minute.
DAYS: dict[Fault, float] = {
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
    """Transfer the leadership of all tables to *node*."""
    with node.channel() as channel:
        call = unary(channel, "regatta.v1.Members", "Transfer", TransferResponse)

        def leads() -> bool:
            with suppress(grpc.RpcError):
                call(TransferRequest(id=LEADER), timeout=TIMEOUT_S)
                put = KV(channel).put(PutRequest(table=TABLE, key=b"k"), timeout=TIMEOUT_S)
                return bool(put.header.raft_leader_id == LEADER)
            return False

        wait_until(leads, "the leader to change")


def readiness(node: Daemon) -> str:
    """Return the /readyz text of an unready node, or "" if it is ready or does not respond."""
    try:
        urlopen(f"http://127.0.0.1:{node.rest_port}/readyz", timeout=1).close()
    except HTTPError as error:
        return error.read().decode().strip()
    except OSError:
        pass
    return ""


def said(driver: Driver, lengths: dict[int, int]) -> Iterator[str]:
    """Yield the problems that nodes report in /readyz, and in their logs after *lengths*."""
    for number, node in driver.all.items():
        if words := readiness(node):
            yield f"/readyz of node {number}: {words}"
        log = node.stderr[lengths.get(number, 0) :]
        for line in dict.fromkeys(WARNING.findall(log)):
            yield f"log of node {number}: {line}"


def live(day: Fault, directory: Path) -> str:
    """Inject a fault into a new cluster; print what it reports, and return a row of the table."""
    with (
        faults.proxied_cluster(directory, 0, targets=[LEADER]) as driver,
        faults.on_small_disk(driver.nodes[LEADER]),
        Prometheus(directory / "prometheus", driver.nodes.values()) as prometheus,
    ):
        driver.start()
        lead(driver.nodes[LEADER])
        pulse = Pulse(driver.nodes, TABLE)
        with faults.under_load([pulse.run]):
            time.sleep(BEFORE_S)
            lengths = {number: len(node.stderr) for number, node in driver.nodes.items()}
            begin_s = time.monotonic()
            with day(driver) as what:
                time.sleep(DAYS[day])
                print(what, *said(driver, lengths), *prometheus.firing(), sep="\n  ", end="\n\n")
            driver.wait_until_serving()
            time.sleep(AFTER_S)
    pauses = [f"{pulse.longest_pause_s(kind, begin_s, math.inf):.1f}" for kind in KINDS]
    errors = [f"{kind} {code} {n}" for kind in KINDS for code, n in pulse.errors[kind].items()]
    return f"| {what} | {' | '.join(pauses)} | {', '.join(errors) or 'none'} |"


def main() -> None:
    """Run all incidents, or those selected by --only."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--only", default="", help="select faults by a part of their name")
    options = parser.parse_args()
    rows = []
    for day in DAYS:
        if options.only in day.__name__:
            with tempfile.TemporaryDirectory() as folder:
                rows.append(live(day, Path(folder)))
    print(HEAD, *rows, sep="\n")


if __name__ == "__main__":
    main()
