"""Numbers the runs of each node, to detect old copies of its directories.

Each start of a node begins a run. The node stores the run before it connects, and its peers store
it before they accept messages. If a node lacks a run that a peer has stored, either it uses an old
copy of its directories, or another process has since started with its node id. In both cases it may
lack votes and acknowledged entries.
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
announced_runs_max = 64  # per handshake, so a peer may miss this many runs
runs_kept = 16  # per peer whose version does not number its runs
own_remedy = (
    "The file is needed to detect outdated copies of these directories. Replace this node with "
    "`regatta members replace ID NEW-ID HOST:PORT`. On a standalone node, delete the file."
)
remedy = (
    "Restore the file from a backup of the directory. The node needs it to detect peers that run "
    "on outdated directories."
)


class Run(NamedTuple):
    """A run of a node: a sequence number kept in its directories, and a random id."""

    number: int
    id: bytes


class OwnRuns:
    """The runs recorded in this node's directories."""

    def __init__(self, directory: Path, anchor: Path) -> None:
        """Load the runs from *directory*. *anchor* is a file in it that is never replaced.

        Raises StartError if the runs cannot be read.
        """
        self._path, self._anchor = directory / own_name, anchor
        lines = read(self._path, run_in, own_remedy)
        self._runs = [line for line in lines if isinstance(line, Run)]  # newest first
        files = [line for line in lines if not isinstance(line, Run)]
        # The anchor is a different file if the directory was copied or moved to another disk.
        self.are_copied = bool(files) and not is_same_file(files[0], file_at(anchor))

    @property
    def next_number(self) -> int:
        """The number of the run that is about to begin."""
        return self._runs[0].number + 1 if self._runs else 1

    @property
    def ids(self) -> bytes:
        """The ids of the latest runs, newest first."""
        return b"".join(run.id for run in self._runs)

    def begin(self, run_id: bytes) -> None:
        """Store a new run durably. Raises OSError."""
        runs = [Run(self.next_number, run_id), *self._runs][:announced_runs_max]
        words = [(b"%d" % run.number, run.id.hex().encode()) for run in runs]
        inode, birth = file_at(self._anchor)
        write(self._path, [(b"file", b"%d" % inode, b"%d" % birth), *words])
        self._runs, self.are_copied = runs, False


def run_in(words: list[bytes]) -> Run | tuple[int, int]:
    """Parse a run, or the anchor's inode and creation time. Raises ValueError if invalid."""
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
        """Load the stored runs. Raises StartError on failure."""
        self._path = directory / peers_name
        self._writing = asyncio.Lock()
        self._stored = dict(read(self._path, peer_run_in, remedy))
        self._latest = self._stored.copy()
        # Runs of peers whose version does not number them; the current run is last.
        self._uncounted: dict[int, deque[bytes]] = {}

    def check(self, handshake: Handshake) -> None:
        """Raise RefusedError if the run in *handshake* has been superseded."""
        node = handshake.node_id
        latest = self._latest.get(node)
        if handshake.run:
            is_past = latest is not None and not has_had(handshake, latest)
        else:
            is_past = handshake.boot_id in list(self._uncounted.get(node, ()))[:-1]
        if is_past:
            raise RefusedError(
                f"another process has since started as node {node}, or its directories were "
                "restored from a backup: they may lack votes and acknowledged entries",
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
            # Cancellation does not stop the thread, and two threads must not write at once.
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
    """Parse a node id and its newest run. Raises ValueError for invalid input."""
    node, number, run_id = words
    return int(node), Run(int(number), id_of(run_id))


def has_had(handshake: Handshake, run: Run) -> bool:
    """Return whether *run* is the current run of a node, or an earlier one.

    For a run that is too old to be listed in the handshake, only the number is compared.
    """
    back = handshake.run - run.number
    if back <= 0:
        return back == 0 and handshake.boot_id == run.id
    begin = (back - 1) * id_bytes
    announced = handshake.earlier_runs[begin : begin + id_bytes]
    return announced == run.id or (not announced and back > announced_runs_max)
