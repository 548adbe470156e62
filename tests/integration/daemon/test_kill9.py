"""Acknowledged writes survive kill -9, and no transaction is ever partly applied.

REGATTA_KILL_ROUNDS is the number of kills (default 3); REGATTA_KILL_SEED varies their timing.
"""

import asyncio
import os
import random
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import grpc
import lmdb
import pytest

from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage.checkpoint import restore
from testing.daemon import KV, Daemon
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.integration.daemon.history import DeleteRange, History, Put, Txn, Workload
from tests.integration.daemon.requests import send

pytestmark = pytest.mark.long
ROUND_COUNT = int(os.environ.get("REGATTA_KILL_ROUNDS", "3"))
SEED = os.environ.get("REGATTA_KILL_SEED", "1")
CLIENT_COUNT = 16
TABLE = b"crash"
KINDS = [kind.__name__ for kind in (Put, Txn, DeleteRange)]
LOAD_S_MAX = 1.0
START_KILL_SHARE = 0.25  # fraction of rounds that also kill the daemon during startup
START_KILL_S_MAX = 0.5


class Crash:
    """Signals to the clients of one round that the daemon is being killed."""

    def __init__(self) -> None:
        self.happened = False


async def write_until_killed(
    calls: KV, history: History, workload: Workload, crash: Crash, totals: Counter[str]
) -> None:
    """Send operations sequentially until the daemon is killed."""
    while not crash.happened:
        operation = workload.next_operation()
        history.begin(operation)
        try:
            revision = await send(calls, TABLE, history, operation)
        except grpc.aio.AioRpcError:
            if not crash.happened:
                raise
            return
        history.acknowledge(revision)
        totals[type(operation).__name__] += 1


async def load_and_kill(
    daemon: Daemon,
    histories: list[History],
    workloads: list[Workload],
    load_s: float,
    kinds: Sequence[str],
) -> Counter[str]:
    """Write with all clients, kill the daemon after *load_s*; return the acknowledged counts.

    The timer starts once an operation of each of *kinds* has been acknowledged.
    """
    crash = Crash()
    totals: Counter[str] = Counter()
    # Four clients per connection, to cover both shared and separate connections.
    channels = [daemon.aio_channel() for _ in range(CLIENT_COUNT // 4)]
    calls = [KV(channel) for channel in channels]
    clients = [
        asyncio.create_task(
            write_until_killed(calls[number % len(calls)], history, workload, crash, totals)
        )
        for number, (history, workload) in enumerate(zip(histories, workloads, strict=True))
    ]
    try:
        await wait_until_async(
            lambda: all(totals[kind] for kind in kinds) or any(client.done() for client in clients)
        )
        await asyncio.wait(clients, timeout=load_s, return_when=asyncio.FIRST_EXCEPTION)
        crash.happened = True
        daemon.kill_9()
        await asyncio.gather(*clients)
    finally:
        for channel in channels:
            await channel.close()
    return totals


def read_all(daemon: Daemon) -> dict[bytes, bytes]:
    """Return all keys and values of the table."""
    everything = RangeRequest(table=TABLE, key=b"\0", range_end=b"\0")
    with daemon.channel() as channel:
        try:
            pages = KV(channel).iterate_range(everything, timeout=TIMEOUT_S)
            return {pair.key: pair.value for page in pages for pair in page.kvs}
        except grpc.RpcError as error:
            # The first write creates the table, and the kill may precede it.
            if error.code() is grpc.StatusCode.NOT_FOUND:
                return {}
            raise


def settle_all(daemon: Daemon, histories: list[History], totals: Counter[str]) -> None:
    """Check the daemon's data against every client's history."""
    found = read_all(daemon)
    for history in histories:
        mine = {key: value for key, value in found.items() if key.startswith(history.prefix)}
        was_open = history.in_flight is not None
        took_effect = history.settle(mine)
        totals["in flight, done" if took_effect else "in flight, lost"] += was_open
    assert len(found) == sum(len(history.acknowledged) for history in histories)


def verify_environments(daemon: Daemon) -> None:
    """Run the lmdb package's verifier on the state that the daemon would restart from."""
    folders = daemon.environments()
    assert len(folders) == 2, folders
    for folder in folders:
        restore(folder)
        verify_environment(folder)


def verify_environment(folder: Path) -> None:
    """Fail unless the LMDB environment in *folder* is intact."""
    command = [sys.executable, "-m", "lmdb", "verify", "-e", str(folder)]
    verifier = subprocess.run(
        command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert verifier.returncode == 0, f"{folder}:\n{verifier.stdout}{verifier.stderr}"
    assert "verify: OK" in verifier.stdout


def test_verifier_detects_corrupt_page(tmp_path: Path) -> None:
    with lmdb.open(str(tmp_path)) as environment, environment.begin(write=True) as transaction:
        for number in range(1000):
            transaction.put(b"key-%d" % number, b"value")
    verify_environment(tmp_path)
    with (tmp_path / "data.mdb").open("r+b") as file:
        file.seek(4 * 4096 + 8)
        file.write(b"\xff" * 64)
    with pytest.raises(AssertionError):
        verify_environment(tmp_path)


@pytest.mark.timeout(300 + 20 * ROUND_COUNT)
@pytest.mark.parametrize("round_count", [pytest.param(1, marks=pytest.mark.smoke), ROUND_COUNT])
def test_acknowledged_writes_survive_kill_9(stopped_daemon: Daemon, round_count: int) -> None:
    daemon = stopped_daemon
    chance = random.Random(SEED)
    histories = [History(b"client-%02d/" % number) for number in range(CLIENT_COUNT)]
    workloads = [Workload(history, f"{SEED}/{history.prefix!r}") for history in histories]
    totals: Counter[str] = Counter()
    daemon.start()
    for round_number in range(1, round_count + 1):
        load_s = chance.uniform(0.02, LOAD_S_MAX)
        kinds = KINDS if round_number == round_count else ()
        written = asyncio.run(load_and_kill(daemon, histories, workloads, load_s, kinds))
        totals += written
        totals["kills under load"] += 1
        verify_environments(daemon)
        if chance.random() < START_KILL_SHARE:
            daemon.launch()
            time.sleep(chance.uniform(0, START_KILL_S_MAX))
            daemon.kill_9()
            totals["kills while starting"] += 1
            verify_environments(daemon)
        daemon.start()
        settle_all(daemon, histories, totals)
        print(f"round {round_number}: {written.total()} writes in {load_s:.2f} s, none lost")
    print(", ".join(f"{name}: {count}" for name, count in sorted(totals.items())))
    # A single round may end before its first response, but not every round.
    assert min(totals[kind] for kind in KINDS) > 0
    assert daemon.stop() == 0
