# Generated from aio/restore.py by `make python-client`. Do not edit.
"""Restores tables from a backup, and resumes after interruptions."""

import math
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from regatta_client import backup_files, clock
from regatta_client.backup_files import SavedTable, name_of
from regatta_client.blocking.nodes import Nodes
from regatta_client.errors import DeadlineExceeded, Unavailable, Unimplemented, about
from regatta_client.features import RESTORED_TTLS
from regatta_client.frames import place_of
from regatta_client.listener import BackupListener, CopiedTable
from regatta_client.pb.maintenance_pb2 import RestoreInfo, RestoreMessage, RestoreResponse
from regatta_client.pb.replication_pb2 import SnapshotChunk
from regatta_client.records import has_ttls
from regatta_client.settings import endless_s

METHOD = "/maintenance.v1.Maintenance/Restore"
retry_s = 1.0
patience_s = 60.0  # give up after this long without progress
raised_revision_min = 10**15  # a restore raises revisions to the Unix time in microseconds


class Restore:
    """Uploads tables, and resumes where it stopped if the connection breaks."""

    def __init__(self, nodes: Nodes, directory: Path, listener: BackupListener) -> None:
        self._nodes = nodes
        self._directory = directory
        self._listener = listener

    def run(self, table: SavedTable) -> CopiedTable:
        """Restore one table. Raises ValueError if its files are damaged."""
        try:
            backup_files.check_files(self._directory, table)
        except ValueError as error:
            remedy = "use another copy of the backup; the table was not changed"
            raise ValueError(f"{error}: {remedy}") from None
        with about(table.name):
            answer = self._insist(table)
        if answer.index < raised_revision_min:
            self._listener.note(
                f"{table.name}: revisions and lock tokens may be lower than before the backup, "
                "since a node is older than version 0.8: upgrade all nodes, and restore it again"
            )
        done = CopiedTable(table.name, answer.key_count, answer.index)
        self._listener.finished(done)
        return done

    def _insist(self, table: SavedTable) -> RestoreResponse:
        """Upload a table, retrying until it is complete or makes no progress for a while."""
        position, until_s = -1, math.inf  # give up at until_s
        while True:
            try:
                info = RestoreInfo(table=name_of(table.name), id=id_of(table), asks=True)
                reached = say(self._nodes, info)
                if reached.position > max(position, 0):
                    self._listener.note(f"{table.name}: resuming after {reached.position:,} bytes")
                if reached.position != position:
                    position, until_s = reached.position, math.inf
                return self._send(table, position)
            except (Unavailable, DeadlineExceeded) as error:
                now_s = clock.monotonic()
                until_s = min(until_s, now_s + patience_s)
                if now_s >= until_s:
                    error.remedy = error.remedy or "Run the restore again to resume it."
                    raise
                self._listener.note(f"{table.name}: {error.text}; retrying")
                clock.sleep(retry_s)

    def _send(self, table: SavedTable, position: int) -> RestoreResponse:
        requests = partial(messages, self._directory, table, position, self._listener)
        upload = partial(self._nodes.upload, METHOD, requests, RestoreResponse, timeout_s=endless_s)
        try:
            return upload(feature=RESTORED_TTLS)
        except Unimplemented:
            # Old nodes would drop TTLs. Reading the backup is slow, so it is done only for them.
            files = [self._directory / file.file_name for file in table.files]
            if has_ttls(files):
                raise
        return upload()


def give_up(nodes: Nodes, table: str) -> None:
    """Make the nodes discard the partial restore of a table."""
    with about(table):
        say(nodes, RestoreInfo(table=name_of(table), gives_up=True))


def say(nodes: Nodes, info: RestoreInfo) -> RestoreResponse:
    """Send only *info*, without backup data, and return the response."""
    message = RestoreMessage(info=info)
    return nodes.upload(METHOD, lambda: iter([message]), RestoreResponse, timeout_s=endless_s)


def id_of(table: SavedTable) -> bytes:
    """Return the ID by which nodes recognize a table's backup when a restore resumes."""
    digest: bytes = backup_files.md5("".join(file.md5 for file in table.files).encode()).digest()
    return digest


def messages(
    directory: Path, table: SavedTable, position: int, listener: BackupListener
) -> Iterator[RestoreMessage]:
    """Yield the messages that resume a restore at *position* in the record stream."""
    files = [directory / file.file_name for file in table.files]
    number, begin, reached = place_of(files, position)
    info = RestoreInfo(
        table=name_of(table.name),
        id=id_of(table),
        key_count=table.key_count,
        position=reached,
        taken_ms=table.taken_ms,
    )
    yield RestoreMessage(info=info)
    sizes = [path.stat().st_size for path in files]
    sent = sum(sizes[:number]) + begin
    for path in files[number:]:
        for piece in backup_files.pieces(path, begin):
            yield RestoreMessage(chunk=SnapshotChunk(data=piece, len=len(piece)))
            sent += len(piece)
            listener.progress(table.name, sent, sum(sizes))
        begin = 0
