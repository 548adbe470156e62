"""Records a daemon under load, and replays the recording step by step."""

import copy
import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.faults.powercut import rewinding
from tests.faults.powercut.clients import Client, EmptyTable, TableMaker, make_clients
from tests.faults.powercut.disk import Disk
from tests.faults.powercut.load import durable_files
from tests.faults.powercut.rewinding import KnownPast, State, digest_of
from tests.faults.powercut.trace import STRACE, Reader, Step
from tests.integration.daemon.history import History

TIMEOUT_S = 600
META_SECTORS = 16  # LMDB's two meta pages, of 4 KiB each
# Long enough that a response sent before its sync has finished appears first in the trace.
SYNC_DELAY_US = 3000
CHECKPOINTS_OF_DISCARD = 3  # checkpoints after a table replacement, while its old keys are deleted
LOG_TURNS_OF_COMPACTION = 2  # log batches after the checkpoint; one may have started before it


@dataclass(frozen=True, slots=True)
class Recording:
    """The trace of a load, and its parameters."""

    directory: Path
    seed: str
    client_count: int
    steps: list[Step]

    @property
    def root(self) -> Path:
        """The directory that contains all durable files."""
        return self.directory / "node"

    @property
    def acknowledged_count(self) -> int:
        """The total number of acknowledged writes."""
        notes = [step.call for step in self.steps if step.call.name == "write" and step.ends]
        return sum(call.data.startswith(b"answered") for call in notes)

    @property
    def fed_count(self) -> int:
        """The number of acknowledged rounds of Kafka batches."""
        notes = [step.call for step in self.steps if step.call.name == "write" and step.ends]
        return sum(call.data.startswith(b"fed") for call in notes)

    @property
    def floors(self) -> list[int]:
        """The oldest revision of the rewound table after each acknowledged step."""
        notes = [step.call for step in self.steps if step.call.name == "write" and step.ends]
        return [int(call.data.split()[-1]) for call in notes if call.data.startswith(b"reached")]

    @property
    def log_path(self) -> Path:
        """The file of the log's environment."""
        return self.root / "raft" / "data.mdb"

    @property
    def journal_path(self) -> Path:
        """The journal, which holds the log's newest batches."""
        return self.log_path.with_name("journal")

    @property
    def data_path(self) -> Path:
        """The file of the data's environment."""
        return self.root / "state-machine-1-1" / "data.mdb"

    @property
    def checkpoint_path(self) -> Path:
        """The checkpoint file of the data."""
        return self.data_path.with_name("checkpoint")


def record(
    directory: Path, seed: str, *, client_count: int, run_count: int, write_count: int
) -> Recording:
    """Run the load of *seed* in *directory*.

    The daemon is killed *run_count* times, each time after *write_count* acknowledged writes.
    """
    numbers = map(str, (client_count, run_count, write_count))
    load = ["tests.faults.powercut.load", str(directory), seed, *numbers]
    return Recording(directory, seed, client_count, trace_load(load, directory, "node"))


def trace_load(
    load: Sequence[str], directory: Path, recorded: str, delay: str = f"delay_exit={SYNC_DELAY_US}"
) -> list[Step]:
    """Run the module and arguments in *load*; return its file operations in *directory*/*recorded*.

    *delay* is an strace injection that delays syncs. Raises RuntimeError, with the contents of
    ``stderr.log``, if the load fails.
    """
    trace = directory / "trace"
    options = ["-e", f"inject=fdatasync:{delay}", "-o", str(trace)]
    done = subprocess.run(
        [*STRACE, *options, sys.executable, "-m", *load],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    if done.returncode != 0:
        log = directory / "stderr.log"
        reported = log.read_text() if log.exists() else ""
        raise RuntimeError(f"the load failed:\n{done.stdout}{done.stderr}{reported}")
    with trace.open() as lines:
        steps = list(Reader(directory / recorded, Path.cwd()).steps(lines))
    trace.unlink()
    return steps


class Replay:
    """The state of a replay: the disk, the clients, and the current phase."""

    def __init__(self, recording: Recording, disk: Disk | None = None) -> None:
        self.recording = recording
        self.disk = disk or Disk(recording.root)
        self.clients = make_clients(recording.seed, recording.client_count)
        self.fed: dict[int, int] = {}  # acknowledged offset of each partition of the fed table
        self.remade = ("deleted", 0)  # last reported state and index of the recreated table
        self.has_served = False
        self.has_live_copy = False  # a rollback is under way
        self._past = KnownPast()
        self._floors = recording.floors
        self._reached_count = 0
        self._starting = True
        self._compacting = False  # until there is a checkpoint
        self._log_turns_left = 0  # log batches until a compaction is over
        self._is_checkpointing = False
        self._checkpoints_left = 0  # checkpoints until a table replacement is over
        self._notes = recording.root / "notes"

    def positions(self) -> Iterator[int]:
        """Replay the recording, yielding each step after which the power may be cut."""
        for position, step in enumerate(self.recording.steps):
            if step.call.path != self._notes:
                self._watch(step)
                self.disk.feed(step)
                yield position
            elif step.call.name == "write" and step.ends:
                for line in step.call.data.decode().splitlines():
                    self._take_note(*line.split())
                yield position

    def histories(self) -> list[History]:
        """Return copies of all clients' current histories."""
        return [copy.deepcopy(client.history) for client in self.clients]

    def past(self) -> KnownPast:
        """Return what is known about the history. A cut may undo trimming, but never adds to it."""
        # Recovery applies a compaction that is only logged so far. The first step that is sure to
        # see it is the one after those that the two writers may have in flight.
        end = self._reached_count + len((rewinding.ROLLED_BACK, rewinding.KEPT)) + 1
        floor_max = max(self._floors[:end]) if len(self._floors) >= end else None
        return KnownPast(list(self._past.states), dict(self._past.newest), floor_max)

    @property
    def is_trimming(self) -> bool:
        """Whether the rewound table loses history between the last step and the next."""
        return len(set(self._floors[max(self._reached_count - 1, 0) : self._reached_count + 1])) > 1

    @property
    def phase(self) -> str:
        """The phase that a cut at this moment would interrupt."""
        if self._starting:
            return "later start" if self.has_served else "first start"
        if self._compacting or self._log_turns_left:
            return "compaction"
        if self._replacing or self._checkpoints_left:
            return "table replacement"
        if self._is_checkpointing:
            return "checkpoint"
        journal = self.disk.file(self.recording.journal_path)
        appending = journal is not None and bool(journal.dirty_sectors())
        applying = self._pages_pending(self.recording.data_path)
        if appending:
            return "append and apply" if applying else "append"
        return "apply" if applying else "nothing but a meta page"

    @property
    def _replacing(self) -> bool:
        return any(isinstance(client.history.in_flight, EmptyTable) for client in self.clients)

    def _pages_pending(self, path: Path) -> bool:
        file = self.disk.file(path)
        return file is not None and any(number >= META_SECTORS for number in file.dirty_sectors())

    def _watch(self, step: Step) -> None:
        path, name = step.call.path, step.call.name
        if path == self.recording.journal_path and name == "fdatasync" and step.ends:
            self._log_turns_left = max(0, self._log_turns_left - 1)
        elif path == self.recording.data_path and name == "fdatasync":
            self._is_checkpointing = True
        elif path == self.recording.checkpoint_path and name == "fdatasync" and step.ends:
            self._is_checkpointing = False
            self._checkpoints_left = max(0, self._checkpoints_left - 1)
            if self._compacting:
                self._compacting = False
                self._log_turns_left = LOG_TURNS_OF_COMPACTION

    def _take_note(self, word: str, *arguments: str) -> None:
        if word == "begun":
            self.clients[int(arguments[0])].begin()
        elif word == "answered":
            client, revision = map(int, arguments)
            if isinstance(self.clients[client].history.in_flight, EmptyTable):
                self._checkpoints_left = CHECKPOINTS_OF_DISCARD
            self._acknowledge(self.clients[client], revision)
        elif word in ("changing", "staging", "reached"):
            self._take_step(word, *arguments)
        elif word == "fed":
            partition, stop = map(int, arguments)
            self.fed[partition] = stop
        elif word in ("made", "deleting", "deleted"):
            self.remade = word, int(arguments[0]) or self.remade[1]
        elif word == "settled":
            client, took_effect = map(int, arguments)
            self.clients[client].settle(bool(took_effect))
        elif word == "compacting":
            self._compacting = True
        elif word == "serving":
            self._starting, self.has_served = False, True
        elif word == "starting":
            self._starting, self._compacting = True, False
            self._log_turns_left = self._checkpoints_left = 0
            self._is_checkpointing = self.has_live_copy = False
        elif word == "killed":
            self._compare(self.recording.directory / arguments[0])

    def _acknowledge(self, client: Client, revision: int) -> None:
        client.acknowledge(revision)
        pairs, prefix = client.history.acknowledged, client.history.prefix
        if not isinstance(client, TableMaker):  # whose keys are spread over many tables
            state = State(client.table, prefix, revision, digest_of(pairs, prefix))
            self._past.states.append(state)

    def _take_step(self, word: str, prefix: str, digest: str, *numbers: str) -> None:
        if prefix == rewinding.ROLLED_BACK:
            self.has_live_copy = word == "staging"
        newest, key = self._past.newest, prefix.encode()
        if word == "reached":
            self._past.states.append(State(rewinding.TABLE, key, int(numbers[0]), digest))
            self._reached_count += 1
        newest[key] = (digest,) if word == "reached" else (newest[key][0], digest)

    def _compare(self, copies: Path) -> None:
        """Assert that the trace accounts for every byte of the environments."""
        paths = durable_files(self.recording.root)
        copy_of = {path: copies / path.parent.name / path.name for path in paths}
        found = {path: kept.read_bytes() for path, kept in copy_of.items() if kept.exists()}
        self.disk.settle_killed(found)
        for path in paths:
            file = self.disk.file(path)
            traced = file.newest() if file is not None else None
            assert traced == found.get(path), f"{path}: the trace is missing writes"
