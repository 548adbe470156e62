"""Backs up tables to a directory, each as a consistent snapshot."""

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path

from regatta_client import backup_files
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.arguments import listed_names
from regatta_client.backup_files import File, FileEnd, SavedTable, check_files, files_of
from regatta_client.errors import (
    Aborted,
    FailedPrecondition,
    NotFound,
    Unavailable,
    Unimplemented,
    about,
)
from regatta_client.listener import BackupListener, CopiedTable
from regatta_client.pb.maintenance_pb2 import BackupRequest
from regatta_client.pb.regatta_pb2 import StatusRequest, StatusResponse
from regatta_client.pb.replication_pb2 import SnapshotChunk
from regatta_client.settings import endless_s

tries_max = 5  # attempts per table, if the node stops or the table is reset during the backup
retry_s = 1.0


class AsyncBackup:
    """Downloads tables into new files, and finally lists them in the directory's manifest."""

    is_incremental = False
    rewrite: Callable[[Path], None] | None = None  # called with each new file, and may modify it

    def __init__(self, nodes: AsyncNodes, directory: Path, listener: BackupListener) -> None:
        self._nodes = nodes
        self._directory = directory
        self._listener = listener
        self._before: dict[str, SavedTable] = {}  # the tables of the existing backup
        self._new: set[str] = set()  # names of the files that this backup has created

    async def run(self, names: Iterable[str] | None) -> list[CopiedTable]:
        """Back up the named tables and keep the backup's other tables, or back up all tables.

        On failure the directory is left unchanged.
        """
        with backup_files.locked(self._directory):
            return await self._run(None if names is None else listed_names(names))

    async def _run(self, names: list[str] | None) -> list[CopiedTable]:
        started = backup_files.now()
        if self.is_incremental or (self._directory / backup_files.MANIFEST).exists():
            self._before = backup_files.read_manifest(self._directory)
        try:
            taken = await self._take_all(names)
            tables = taken if names is None else self._before | taken
            kept = [tables[name] for name in sorted(tables)]
            # Not in a thread, which would keep running if this task is cancelled.
            backup_files.write_manifest(self._directory, started, kept)
        except BaseException:
            self._remove(self._new)
            raise
        backup_files.sync(self._directory)
        self._remove((files_of(self._before.values()) | self._new) - files_of(kept))
        return [to_copied(table) for table in taken.values()]

    def _remove(self, names: set[str]) -> None:
        """Remove files that the manifest does not list."""
        for name in names:
            (self._directory / name).unlink(missing_ok=True)

    async def _take_all(self, names: Iterable[str] | None) -> dict[str, SavedTable]:
        there = await self._names() if names is None else []
        taken = {}
        for name in sorted(set(there if names is None else names)):
            with about(name):
                table = await self._take(name, was_there=name in there)
            if table is not None:
                taken[name] = table
                self._listener.finished(to_copied(table))
        return taken

    async def _names(self) -> list[str]:
        """Return the names of all tables."""
        answer = await self._nodes.call(
            "/regatta.v1.Cluster/Status", StatusRequest(), StatusResponse, is_read=True
        )
        return list(answer.tables)

    async def _take(self, name: str, *, was_there: bool) -> SavedTable | None:
        """Back up one table. Return None if it was deleted in the meantime."""
        before = self._before.get(name) if self.is_incremental else None
        if before is not None and not (before.index and await self._is_whole(before)):
            before = None  # backups by other tools do not record a revision
        tries_left = tries_max
        while True:
            tries_left -= 1
            try:
                return await self._download(name, before)
            except FailedPrecondition as error:
                if before is None:
                    raise
                before = None
                self._listener.note(f"{name}: {error.text}: taking a full backup")
            except (NotFound, Unavailable, Aborted) as error:
                is_gone = isinstance(error, NotFound) and "deleted" not in error.text
                if is_gone and was_there:
                    self._listener.note(f"{name} was deleted during the backup, and is skipped")
                    return None
                if is_gone or not tries_left:
                    raise
                was_there = True  # a deleted table may have been recreated under the same name
                self._listener.note(f"{name}: {error.text}; retrying")
                await asyncio.sleep(retry_s)

    async def _is_whole(self, table: SavedTable) -> bool:
        """Return whether all files of a table exist and are intact."""
        try:
            await asyncio.to_thread(check_files, self._directory, table.name, table.files)
        except (ValueError, OSError) as error:
            self._listener.note(f"{error}: taking a full backup")
            return False
        return True

    async def _download(self, name: str, before: SavedTable | None) -> SavedTable:
        """Write a table to a file, or only its changes since *before*."""
        taken = files_of(self._before.values()) | self._new
        file_name = backup_files.free_name(name, "changes" if before else "bak", taken)
        part = self._directory / f"{file_name}.part"
        self._new.add(part.name)
        last, md5 = await self._write(request_for(name, before), name, part)
        taken_ms = last.taken_ms or backup_files.now_ms()
        is_followed = last.is_followed or bool(before and before.is_followed)
        ends = ends_before(before, last) if before else []
        if before and before.index == last.index:
            return replace(before, taken_ms=taken_ms, ends=ends, is_followed=is_followed)
        if self.rewrite is not None:
            await asyncio.to_thread(self.rewrite, part)
            md5 = await asyncio.to_thread(backup_files.md5_of, part)
        await asyncio.to_thread(backup_files.sync, part)
        self._new.add(file_name)
        part.replace(self._directory / file_name)
        first = before or File(file_name, md5)
        has_markers = bool(before and last.revision) and self.rewrite is None
        return SavedTable(
            *(name, first.file_name, first.md5, last.index, last.incarnation.hex()),
            key_count=last.key_count,
            taken_ms=taken_ms,
            changes=[*before.changes, File(file_name, md5)] if before else [],
            ends=[*ends, FileEnd(file_name, last.revision, taken_ms, last.key_count, has_markers)],
            is_followed=is_followed,
        )

    async def _write(
        self, request: BackupRequest, name: str, path: Path
    ) -> tuple[SnapshotChunk, str]:
        """Write a node's stream to a file; return the last message and the file's MD5."""
        md5, size, last = backup_files.md5(), 0, SnapshotChunk()
        method = "/maintenance.v1.Maintenance/Backup"
        answers = self._nodes.stream(method, request, SnapshotChunk, timeout_s=endless_s)
        with path.open("wb") as file:
            async for last in answers:
                file.write(last.data)
                md5.update(last.data)
                size += len(last.data)
                self._listener.progress(name, size, 0)
        if not last.index:
            raise Unimplemented("the backup stream has no end marker: incompatible node version")
        return last, md5.hexdigest()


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
