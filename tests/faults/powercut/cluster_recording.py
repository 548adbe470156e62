"""Records a cluster under load, and goes through the recording again with a disk for each node."""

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

# Of every second sync of a thread, and longer than an answer takes: so one node often has on its
# disk what others still write.
SYNC_DELAY = "delay_exit=20000:when=1+2"


@dataclass(frozen=True, slots=True)
class ClusterRecording:
    """What a load left behind, and how it was made."""

    directory: Path
    seed: str
    steps: list[Step]

    def place(self, node: int) -> Path:
        """Return the folder of a node."""
        return self.directory / RECORDED / str(node)


def record_cluster(
    directory: Path, seed: str, *, client_count: int, write_count: int, hasty: bool = False
) -> ClusterRecording:
    """Run the load of *seed* in *directory*, *write_count* answered writes in each part of it.

    With *hasty*, followers acknowledge what they may still lose.
    """
    for node in NODES:
        (directory / RECORDED / str(node)).mkdir(parents=True)
    numbers = map(str, (client_count, write_count))
    load = ["tests.faults.powercut.cluster_load", str(directory), seed, *numbers, "hasty" * hasty]
    steps = trace_load(load, directory, RECORDED, SYNC_DELAY)
    return ClusterRecording(directory, seed, steps)


class ClusterReplay:
    """A recording as far as it has been gone through: the disks, the clients, who stands still."""

    def __init__(self, recording: ClusterRecording) -> None:
        self.recording = recording
        self.disks = {node: Disk(recording.place(node)) for node in NODES}
        self.paused = 0  # the node that stands still, if any
        self.answered_count = 0
        self._clients: dict[int, ClusterClient] = {}

    def positions(self) -> Iterator[int]:
        """Go through the recording; a cut may be made after each step that is returned."""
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
        """Tell whether the journal of a node has something that is not on its disk yet."""
        journal = self.disks[node].file(self.recording.place(node) / "raft" / "journal")
        return journal is not None and bool(journal.dirty)

    def histories(self) -> list[History]:
        """Return what every client knows now, as copies."""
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
            self.answered_count += 1

    def _compare(self, node: int, disk: Disk) -> None:
        """See that the trace explains every byte that a node has left: nothing was overlooked."""
        paths = durable_files(self.recording.place(node), node)
        found = {path: path.read_bytes() for path in paths if path.exists()}
        disk.settle_killed(found)
        for path in paths:
            file = disk.file(path)
            traced = file.newest() if file is not None else None
            assert traced == found.get(path), f"{path}: the trace is not all that was written"
