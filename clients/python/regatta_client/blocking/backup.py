# Generated from aio/backup.py by `make python-client`. Do not edit.
"""Backs up tables, each as a consistent snapshot."""

from collections.abc import Iterable
from dataclasses import replace

from regatta_client import backup_files, clock
from regatta_client.arguments import listed_names
from regatta_client.backup_files import FileEnd, SavedTable
from regatta_client.backup_storage import BackupTarget, NewFile
from regatta_client.blocking.nodes import Nodes
from regatta_client.errors import (
    Aborted,
    FailedPrecondition,
    NotFound,
    PermissionDenied,
    RegattaError,
    Unavailable,
    Unimplemented,
    about,
)
from regatta_client.listener import BackupListener, CopiedTable
from regatta_client.pb.maintenance_pb2 import (
    BackupRequest,
    RecordBackupRequest,
    RecordBackupResponse,
)
from regatta_client.pb.regatta_pb2 import StatusRequest, StatusResponse
from regatta_client.pb.replication_pb2 import SnapshotChunk
from regatta_client.settings import endless_s

tries_max = 5  # attempts per table, if the node stops or the table is reset during the backup
retry_s = 1.0
record_timeout_s = 5.0  # a cluster without a majority can still be backed up


class Backup:
    """Downloads tables into new files, and finally lists them in the backup's manifest."""

    is_incremental = False

    def __init__(self, nodes: Nodes, target: BackupTarget, listener: BackupListener) -> None:
        self._nodes = nodes
        self._target = target
        self._listener = listener
        self._before: dict[str, SavedTable] = {}  # the tables of the existing backup

    def run(self, names: Iterable[str] | None) -> list[CopiedTable]:
        """Back up the named tables and keep the backup's other tables, or back up all tables.

        On failure the existing backup is left unchanged.
        """
        chosen, started = None if names is None else listed_names(names), backup_files.now()
        with self._target.writing(chosen, is_incremental=self.is_incremental) as self._before:
            taken = self._take_all(chosen)
            tables = taken if chosen is None else self._before | taken
            # Not in a thread, which would keep running if this task is cancelled.
            self._target.commit(started, [tables[name] for name in sorted(tables)])
        if chosen is None:
            self._record()
        return [to_copied(table) for table in taken.values()]

    def _record(self) -> None:
        """Tell the cluster that it has a complete backup. The backup is valid regardless."""
        try:
            self._nodes.call(
                "/maintenance.v1.Maintenance/RecordBackup",
                RecordBackupRequest(),
                RecordBackupResponse,
                is_read=True,  # it is safe to repeat
                timeout_s=record_timeout_s,
            )
        except (Unimplemented, PermissionDenied):
            pass  # an older node, or a caller that sees only some tables
        except RegattaError as error:
            self._listener.note(
                f"the backup is complete, but not recorded in the metrics: {error.text}"
            )

    def _take_all(self, names: Iterable[str] | None) -> dict[str, SavedTable]:
        there = self._names() if names is None else []
        taken = {}
        for name in sorted(set(there if names is None else names)):
            with about(name):
                table = self._take(name, was_there=name in there)
            if table is not None:
                taken[name] = table
                self._listener.finished(to_copied(table))
        return taken

    def _names(self) -> list[str]:
        """Return the names of all tables."""
        answer = self._nodes.call(
            "/regatta.v1.Cluster/Status", StatusRequest(), StatusResponse, is_read=True
        )
        return list(answer.tables)

    def _take(self, name: str, *, was_there: bool) -> SavedTable | None:
        """Back up one table. Return None if it was deleted in the meantime."""
        before = self._before.get(name) if self.is_incremental else None
        if before is not None and not (before.index and self._is_whole(before)):
            before = None  # backups by other tools do not record a revision
        tries_left = tries_max
        while True:
            tries_left -= 1
            try:
                return self._download(name, before)
            except FailedPrecondition as error:
                if before is None:
                    raise
                before = None
                reason = error.text.removesuffix(": take a full backup")
                self._listener.note(f"{name}: {reason}: taking a full backup")
            except (NotFound, Unavailable, Aborted) as error:
                is_gone = isinstance(error, NotFound) and "deleted" not in error.text
                if is_gone and was_there:
                    self._listener.note(f"{name} was deleted during the backup, and is skipped")
                    return None
                if is_gone or not tries_left:
                    raise
                was_there = True  # a deleted table may have been recreated under the same name
                self._listener.note(f"{name}: {error.text}; retrying")
                clock.sleep(retry_s)

    def _is_whole(self, table: SavedTable) -> bool:
        """Return whether all files of a table exist and are intact."""
        try:
            self._target.check(table)
        except (ValueError, OSError) as error:
            self._listener.note(f"{error}: taking a full backup")
            return False
        return True

    def _download(self, name: str, before: SavedTable | None) -> SavedTable:
        """Write a table to a file, or only its changes since *before*."""
        with self._target.new_file(name, "changes" if before else "bak") as new:
            last = self._write(request_for(name, before), name, new)
            taken_ms = last.taken_ms or backup_files.now_ms()
            is_followed = last.is_followed or bool(before and before.is_followed)
            ends = ends_before(before, last) if before else []
            if before and before.index == last.index:
                return replace(before, taken_ms=taken_ms, ends=ends, is_followed=is_followed)
            file = new.keep()
        first = before or file
        has_markers = bool(before and last.revision) and not self._target.rewrites
        end = FileEnd(file.file_name, last.revision, taken_ms, last.key_count, has_markers)
        return SavedTable(
            *(name, first.file_name, first.md5, last.index, last.incarnation.hex()),
            key_count=last.key_count,
            taken_ms=taken_ms,
            changes=[*before.changes, file] if before else [],
            ends=[*ends, end],
            is_followed=is_followed,
        )

    def _write(self, request: BackupRequest, name: str, file: NewFile) -> SnapshotChunk:
        """Write a node's stream to a file, and return the last message."""
        size, last = 0, SnapshotChunk()
        method = "/maintenance.v1.Maintenance/Backup"
        for last in self._nodes.stream(method, request, SnapshotChunk, timeout_s=endless_s):
            file.write(last.data)
            size += len(last.data)
            self._listener.progress(name, size, 0)
        if not last.index:
            raise Unimplemented("the backup stream has no end marker: incompatible node version")
        return last


def to_copied(table: SavedTable) -> CopiedTable:
    """Return the public description of a table in a backup."""
    return CopiedTable(table.name, table.key_count or 0, table.index)


def ends_before(before: SavedTable, last: SnapshotChunk) -> list[FileEnd]:
    """Return the ends of a table's existing files, given the *last* chunk of its next backup."""
    if not before.taken_ms:  # version 0.6 recorded no time
        return []
    unrecorded = FileEnd(before.files[-1].file_name, 0, before.taken_ms, before.key_count)
    *earlier, end = before.ends or [unrecorded]
    # An older version recorded only the index, which is the revision unless the table is followed.
    if last.revision and not last.is_followed:
        end = replace(end, revision=before.index)
    elif last.revision and last.index == before.index:
        end = replace(end, revision=last.revision)
    return [*earlier, end]


def request_for(name: str, before: SavedTable | None) -> BackupRequest:
    """Return the request for a whole table, or for its changes since *before*."""
    request = BackupRequest(table=backup_files.name_of(name))
    if before is not None:
        request.since_index = before.index
        request.incarnation = bytes.fromhex(before.incarnation)
    return request
