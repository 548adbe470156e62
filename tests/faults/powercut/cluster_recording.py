"""Records a cluster under load, and replays the recording with a simulated disk for each node."""

import copy
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.faults.powercut.cluster_load import NODES, NOTES, RECORDED, ClusterClient
from tests.faults.powercut.disk import Disk
from tests.faults.powercut.load import durable_files
from tests.faults.powercut.recording import trace_load
from tests.faults.powercut.trace import Step
from tests.integration.daemon.history import History

# Delays every second sync of a thread for longer than a response takes, so that one node has often
# synced entries that the others are still writing.
SYNC_DELAY = "delay_exit=20000:when=1+2"


@dataclass(frozen=True, slots=True)
class ClusterRecording:
    """The trace of a load, and its parameters."""

    directory: Path
    seed: str
    steps: list[Step]

    def place(self, node: int) -> Path:
        """Return the directory of a node."""
        return self.directory / RECORDED / str(node)


def record_cluster(
    directory: Path, seed: str, *, client_count: int, write_count: int, hasty: bool = False
) -> ClusterRecording:
    """Run the load of *seed* in *directory*, with *write_count* acknowledged writes per phase.

    With *hasty*, followers acknowledge entries before they are durable.
    """
    for node in NODES:
        (directory / RECORDED / str(node)).mkdir(parents=True)
    numbers = map(str, (client_count, write_count))
    load = ["tests.faults.powercut.cluster_load", str(directory), seed, *numbers, "hasty" * hasty]
    steps = trace_load(load, directory, RECORDED, SYNC_DELAY)
    return ClusterRecording(directory, seed, steps)


class ClusterReplay:
    """The state of a replay: the disks, the clients, and the paused node."""

    def __init__(self, recording: ClusterRecording) -> None:
        self.recording = recording
        self.disks = {node: Disk(recording.place(node)) for node in NODES}
        self.paused = 0  # the paused node, if any
        self.responded_count = 0
        self._clients: dict[int, ClusterClient] = {}

    def positions(self) -> Iterator[int]:
        """Replay the recording, yielding each step after which the power may be cut."""
        disks = {self.recording.place(node): disk for node, disk in self.disks.items()}
        notes = self.recording.directory / RECORDED / NOTES
        for position, step in enumerate(self.recording.steps):
            path = step.call.path
            for place in disks.keys() & {path, *path.parents}:
                disks[place].feed(step)
            if path == notes and step.call.name == "write" and step.ends:
                for line in step.call.data.decode().splitlines():
                    self._take_note(*line.split())
            yield position
        for node, disk in self.disks.items():
            self._compare(node, disk)

    def is_syncing(self, node: int) -> bool:
        """Return whether a node's journal has unsynced writes."""
        journal = self.disks[node].file(self.recording.place(node) / "raft" / "journal")
        return journal is not None and bool(journal.dirty)

    def histories(self) -> list[History]:
        """Return copies of all clients' current histories."""
        return [copy.deepcopy(client.history) for client in self._clients.values()]

    def _take_note(self, word: str, *numbers: str) -> None:
        number = int(numbers[0])
        if word == "paused":
            self.paused = number
        elif word == "resumed":
            self.paused = 0
        elif word == "begun":
            new = ClusterClient(number, self.recording.seed)
            self._clients.setdefault(number, new).begin()
        elif word == "answered":
            self._clients[number].acknowledge(int(numbers[1]))
            self.responded_count += 1

    def _compare(self, node: int, disk: Disk) -> None:
        """Assert that the trace accounts for every byte in a node's files."""
        paths = durable_files(self.recording.place(node), node)
        found = {path: path.read_bytes() for path in paths if path.exists()}
        disk.settle_killed(found)
        for path in paths:
            file = disk.file(path)
            traced = file.newest() if file is not None else None
            assert traced == found.get(path), f"{path}: the trace is missing writes"
