"""A mixed load on a daemon that is repeatedly killed and restarted. Runs under strace.

Each response is logged to a file, by a write that appears in the trace like any other.
Usage: python -m tests.faults.powercut.load DIRECTORY SEED CLIENTS RUNS WRITES
"""

import asyncio
import os
import random
import shutil
import signal
import sys
import time
from pathlib import Path

import grpc

from regatta.pb.regatta_pb2 import DeleteRangeRequest, RangeRequest
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.faults.powercut.clients import Client, EmptyTable, make_clients, tables_of
from tests.integration.daemon.requests import send

# All clients pause periodically, so that the trace also has each kind of batch in isolation.
WRITES_BETWEEN_PAUSES = 15
PAUSE_S = 0.04
FIRST_START_DEATHS = 2
CHECKPOINTS_BEFORE_DEATH = (10, 30)  # counted from when the clients start writing


class RecordedDaemon(Daemon):
    """The daemon with low limits; all of its files are under DIRECTORY/node."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory / "node", Certificate.make(directory))
        self.stderr_path = directory / "stderr.log"
        self.notes_path = directory / "node" / "notes"
        self.death = 0  # kill the next run before this directory sync; 0 for never
        self.checkpoint_death = 0  # kill it before this checkpoint's sync; 0 for never
        self.sign = directory / "writing"  # checkpoints are counted once this file exists

    def command(self) -> list[str]:
        """Return the command line of the daemon."""
        flags = super().command()[3:]
        wrapper = [sys.executable, "-m", "tests.faults.powercut.daemon"]
        deaths = (str(self.death), str(self.checkpoint_death), str(self.sign))
        return [*wrapper, str(self.notes_path), *deaths, *flags]

    def start_and_die(self) -> None:
        """Start the daemon, and wait until it has killed itself."""
        self.launch()
        assert self.wait_for_end(TIMEOUT_S) == -signal.SIGKILL, self.stderr


class Load:
    """All clients, and the notes file."""

    def __init__(self, directory: Path, seed: str, client_count: int, write_count: int) -> None:
        self._directory = directory
        self._clients = make_clients(seed, client_count)
        self._pause_end_s = 0.0
        self._write_count = write_count
        self._daemon = RecordedDaemon(directory)
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC
        self._notes = os.open(self._daemon.notes_path, flags)
        self._written = 0
        self._killed = False

    def note(self, *words: object) -> None:
        """Write *words* to the notes file, so that they precede later events in the trace."""
        os.write(self._notes, " ".join(map(str, words)).encode() + b"\n")

    def die_in_first_start(self, number: int, death: int) -> None:
        """Start the daemon, which is killed before its *death*-th sync of a directory."""
        self.note("starting")
        self._daemon.death = death
        self._daemon.start_and_die()
        self._daemon.death = 0
        self._keep_copies(f"death-{number}")

    def run(self, number: int, checkpoint_death: int) -> None:
        """Start the daemon, write, and kill it, unless it dies first at *checkpoint_death*."""
        self._killed, self._written = False, 0
        self.note("starting")
        self._daemon.checkpoint_death = checkpoint_death
        self._daemon.sign.unlink(missing_ok=True)
        self._daemon.start()
        self.note("serving")
        if number:
            self._settle()
        self._daemon.sign.touch()
        asyncio.run(self._write_and_kill())
        self._keep_copies(f"run-{number}")

    def _keep_copies(self, name: str) -> None:
        """Copy the files of the killed process, to compare them with the trace later."""
        for path in durable_files(self._daemon.directory):
            if path.exists():
                folder = self._directory / name / path.parent.name
                folder.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, folder)
        self.note("killed", name)

    def _settle(self) -> None:
        found = read_all(self._daemon, tables_of(self._clients))
        for number, client in enumerate(self._clients):
            prefix = client.history.prefix
            mine = {key: value for key, value in found.items() if key.startswith(prefix)}
            self.note("settled", number, int(client.history.settle(mine)))

    async def _write_and_kill(self) -> None:
        channel = self._daemon.aio_channel()
        tasks = [
            asyncio.create_task(self._write(KV(channel), number))
            for number in range(len(self._clients))
        ]
        try:
            await wait_until_async(
                lambda: (
                    not (
                        self._written < self._write_count and not any(task.done() for task in tasks)
                    )
                )
            )
            self._killed = True
            self._daemon.kill_9()
            await asyncio.gather(*tasks)
        finally:
            await channel.close()

    async def _write(self, calls: KV, number: int) -> None:
        client = self._clients[number]
        while not self._killed:
            self.note("begun", number)
            operation = client.begin()
            try:
                if isinstance(operation, EmptyTable):
                    revision = await empty(calls, client)
                else:
                    revision = await send(calls, client.table, client.history, operation)
            except grpc.aio.AioRpcError:
                if not self._killed and not self._daemon.checkpoint_death:
                    raise
                return
            self.note("answered", number, revision)
            client.acknowledge(revision)
            self._written += 1
            if self._written % WRITES_BETWEEN_PAUSES == 0:
                self._pause_end_s = time.monotonic() + PAUSE_S
            await asyncio.sleep(max(0, self._pause_end_s - time.monotonic()))


async def empty(calls: KV, client: Client) -> int:
    """Delete the whole table of *client* and return the revision."""
    everything = DeleteRangeRequest(table=client.table, key=b"\0", range_end=b"\0", count=True)
    response = await calls.delete_range(everything, timeout=TIMEOUT_S)
    assert response.deleted == len(client.history.acknowledged)
    revision: int = response.header.revision
    return revision


def durable_files(node: Path, number: int = 1) -> list[Path]:
    """Return the files of a node that its next startup relies on."""
    folders = (node / "raft", node / f"state-machine-1-{number}")
    files = [folder / name for folder in folders for name in ("data.mdb", "checkpoint")]
    return [*files, folders[0] / "journal"]


def read_all(daemon: Daemon, tables: list[bytes]) -> dict[bytes, bytes]:
    """Return the contents of all *tables*; no key occurs in two of them."""
    found: dict[bytes, bytes] = {}
    with daemon.channel() as channel:
        for table in tables:
            everything = RangeRequest(table=table, key=b"\0", range_end=b"\0")
            try:
                pages = KV(channel).iterate_range(everything, timeout=TIMEOUT_S)
                found |= {pair.key: pair.value for page in pages for pair in page.kvs}
            except grpc.RpcError as error:
                if error.code() is not grpc.StatusCode.NOT_FOUND:
                    raise
    return found


def main(directory: str, seed: str, client_count: str, run_count: str, write_count: str) -> None:
    """Run the load; the arguments are those of the command line."""
    (Path(directory) / "node").mkdir()
    load = Load(Path(directory), seed, int(client_count), int(write_count))
    for number in range(FIRST_START_DEATHS):
        load.die_in_first_start(number, random.Random(f"{seed}/{number}").randint(2, 4))
    for number in range(int(run_count)):
        chance = random.Random(f"{seed}/run {number}")
        load.run(number, chance.randint(*CHECKPOINTS_BEFORE_DEATH) if number % 2 else 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
