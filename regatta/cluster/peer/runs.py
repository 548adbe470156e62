"""Numbers the runs of each node, to detect old copies of its directories.

Each start of a node begins a run. The node stores it before it connects, and its peers store it
before they accept messages. If a node lacks a run that a peer has stored, it uses an old copy of
its directories, or another process has been started as this node since. Either lacks votes and
acknowledged entries.
"""

import asyncio
import os
from collections import deque
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from regatta.cluster.peer._birth_time import birth_ns
from regatta.cluster.peer.identity import RefusedError
from regatta.cluster.peer.state_file import id_bytes, id_of, read, write
from regatta.pb.peer_pb2 import HAS_FORGOTTEN, Handshake

own_name, peers_name = "regatta.runs", "regatta.peer-runs"
announced_runs_max = 64  # in a handshake: a peer may have missed so many
runs_kept = 16  # of each node whose version doesn't number them
own_remedy = (
    "It tells these directories from an old copy of them. Put a new node in the place of this one "
    "with `regatta members replace`; a node that is alone can do without the file."
)
remedy = "Bring it back from a copy of the directory: it tells other nodes from old copies of them."


class Run(NamedTuple):
    """A run of a node: its number, counted by the directories, and a random id."""

    number: int
    id: bytes


class OwnRuns:
    """The runs that this node's directories have had."""

    def __init__(self, directory: Path, anchor: Path) -> None:
        """Read them from *directory*; *anchor* is a file there that is never replaced.

        Raises StartError if they can't be read.
        """
        self._path, self._anchor = directory / own_name, anchor
        lines = read(self._path, run_in, own_remedy)
        self._runs = [line for line in lines if isinstance(line, Run)]  # the latest one first
        files = [line for line in lines if not isinstance(line, Run)]
        # A copy of the directory has another file; so has a directory that was moved to another
        # disk.
        self.are_copied = bool(files) and not is_same_file(files[0], file_at(anchor))

    @property
    def next_number(self) -> int:
        """The number of the run that is about to begin."""
        return self._runs[0].number + 1 if self._runs else 1

    @property
    def ids(self) -> bytes:
        """The ids of the latest runs, the last one first."""
        return b"".join(run.id for run in self._runs)

    def begin(self, run_id: bytes) -> None:
        """Store a new run durably. Raises OSError."""
        runs = [Run(self.next_number, run_id), *self._runs][:announced_runs_max]
        words = [(b"%d" % run.number, run.id.hex().encode()) for run in runs]
        inode, birth = file_at(self._anchor)
        write(self._path, [(b"file", b"%d" % inode, b"%d" % birth), *words])
        self._runs, self.are_copied = runs, False


def run_in(words: list[bytes]) -> Run | tuple[int, int]:
    """Return a run, or the inode and creation time of the anchor. Raises ValueError for others."""
    if words[0] == b"file":
        _, inode, birth = words
        return int(inode), int(birth)
    number, run_id = words
    return Run(int(number), id_of(run_id))


def file_at(path: Path) -> tuple[int, int]:
    """Return the inode and the creation time of a file; the latter is 0 if it is unknown."""
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return os.fstat(descriptor).st_ino, birth_ns(descriptor)
    finally:
        os.close(descriptor)


def is_same_file(before: tuple[int, int], now: tuple[int, int]) -> bool:
    """Return whether two files are the same: by creation time, or else by inode."""
    return before[1] == now[1] if before[1] and now[1] else before[0] == now[0]


class KnownRuns:
    """The newest run of each other node, stored in a file."""

    def __init__(self, directory: Path) -> None:
        """Read the stored runs. Raises StartError if that fails."""
        self._path = directory / peers_name
        self._writing = asyncio.Lock()
        self._stored = dict(read(self._path, peer_run_in, remedy))
        self._latest = self._stored.copy()
        # Runs of nodes whose version doesn't number them; the last one is the current one.
        self._uncounted: dict[int, deque[bytes]] = {}

    def check(self, handshake: Handshake) -> None:
        """Raise RefusedError if a later run is known than that of *handshake*."""
        node = handshake.node_id
        latest = self._latest.get(node)
        if handshake.run:
            is_past = latest is not None and not has_had(handshake, latest)
        else:
            is_past = handshake.boot_id in list(self._uncounted.get(node, ()))[:-1]
        if is_past:
            raise RefusedError(
                f"another process has begun as node {node} since, or the directories of this one "
                "were brought back from a copy: they lack what the node has promised",
                HAS_FORGOTTEN,
            )

    async def persist(self, handshake: Handshake) -> None:
        """Store the run of *handshake* durably. Raises OSError."""
        node = handshake.node_id
        if not handshake.run:
            runs = self._uncounted.setdefault(node, deque(maxlen=runs_kept))
            if handshake.boot_id not in runs:
                runs.append(handshake.boot_id)
            return
        self._latest[node] = Run(handshake.run, handshake.boot_id)
        if self._stored.get(node) != self._latest[node]:
            # A cancellation doesn't stop the thread, and two must not write at the same time.
            await asyncio.shield(self._store())

    async def _store(self) -> None:
        async with self._writing:
            latest = self._latest.copy()
            if latest != self._stored:
                await asyncio.to_thread(self._write, latest)
                self._stored = latest

    def _write(self, latest: Mapping[int, Run]) -> None:
        lines = ((node, *run) for node, run in sorted(latest.items()))
        write(self._path, ((b"%d" % node, b"%d" % n, of.hex().encode()) for node, n, of in lines))


def peer_run_in(words: list[bytes]) -> tuple[int, Run]:
    """Return a node and its newest run. Raises ValueError for anything else."""
    node, number, run_id = words
    return int(node), Run(int(number), id_of(run_id))


def has_had(handshake: Handshake, run: Run) -> bool:
    """Return whether *run* is the current run of a node, or an earlier one.

    Of runs that are too old for the handshake only the number is compared.
    """
    back = handshake.run - run.number
    if back <= 0:
        return back == 0 and handshake.boot_id == run.id
    begin = (back - 1) * id_bytes
    announced = handshake.earlier_runs[begin : begin + id_bytes]
    return announced == run.id or (not announced and back > announced_runs_max)
