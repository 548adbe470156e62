"""Backs up tables, each as a consistent snapshot."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Any

from regatta_client import backup_files
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.arguments import listed_names
from regatta_client.backup_files import FileEnd, SavedOptions, SavedTable, listing, shown
from regatta_client.backup_storage import NewFile
from regatta_client.backup_writer import BackupWriter
from regatta_client.errors import (
    Aborted,
    FailedPrecondition,
    InvalidArgument,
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
    PrepareBackupRequest,
    PrepareBackupResponse,
    RecordBackupRequest,
    RecordBackupResponse,
)
from regatta_client.pb.regatta_pb2 import (
    ReplicationStatusRequest,
    ReplicationStatusResponse,
    StatusRequest,
    StatusResponse,
)
from regatta_client.pb.replication_pb2 import SnapshotChunk
from regatta_client.settings import no_timeout_s

tries_max = 5  # attempts per table, if the node stops or the table is reset during the backup
retry_s = 1.0
BACKUP = "/maintenance.v1.Maintenance/Backup"
record_timeout_s = 5.0  # the backup is valid even if the cluster has lost its majority since


class AsyncBackup:
    """Downloads tables into new files, and finally lists them in the backup's manifest."""

    def __init__(self, nodes: AsyncNodes, writer: BackupWriter, listener: BackupListener) -> None:
        self._nodes = nodes
        self._writer = writer
        self._listener = listener
        self._before: dict[str, SavedTable] = {}  # the tables that the run continues
        self._sizes: dict[str, int] = {}  # of the cluster's tables
        self._cluster = b""  # its id, if the node tells it
        self._was_disturbed = False  # a table was retried or skipped

    async def run(self, names: Iterable[str] | None) -> list[CopiedTable]:
        """Back up the named tables and keep the backup's other tables, or back up all tables.

        On failure the existing backups are left unchanged.
        """
        chosen = None if names is None else listed_names(names)
        cluster = await self._prepare(needs_all=chosen is None)
        self._sizes = {shown(table.name): table.data_bytes for table in cluster.tables}
        self._cluster = cluster.cluster
        with self._writer.prepared(self._cluster.hex()) as saved:
            for name in map(shown, cluster.restoring):
                if chosen is None or name in chosen:
                    self._writer.check_restoring(name)
            covered = await self._covered(saved) if chosen is None else set(chosen)
            if chosen is None and not saved <= covered:
                chosen = list(self._sizes)
            with self._writer.writing(chosen) as self._before:
                taken = await self._take_all(chosen, are_required=names is not None)
                if self._was_disturbed and taken and not self._cluster:
                    await self._check_continues(taken[min(taken)])
                # Not in a thread, which would keep running if this task is cancelled.
                self._writer.commit(taken, covered, is_complete=chosen is None)
        if chosen is None:
            await self._record()
        return [to_copied(table) for table in taken.values()]

    async def _prepare(self, *, needs_all: bool) -> PrepareBackupResponse:
        """Return the cluster's id and tables. Raises Unavailable if it lacks some that it needs."""
        found = PrepareBackupResponse()
        for _ in range(tries_max):
            found = await prepare(self._nodes)
            if not (found.lack and needs_all):
                return found
            await asyncio.sleep(retry_s)  # the leader may have just created a table
        raise Unavailable(
            f"the follower cluster lacks tables of its leader: {found.lack}",
            remedy="Wait until `regatta replication status` succeeds, or back up the leader.",
        )

    async def _covered(self, saved: set[str]) -> set[str]:
        """Return the cluster's tables, and those of earlier backups that it is known to lack."""
        unlisted, hidden = (saved | self._writer.displaceable_names()) - self._sizes.keys(), set()
        for name in sorted(unlisted):
            try:
                with suppress(NotFound, InvalidArgument):
                    await self._probe(request_for(name, None))
            except PermissionDenied:
                hidden.add(name)
        if hidden:
            self._listener.note(
                f"no permission to read {listing(hidden)}: earlier backups are kept "
                "until a run has that permission"
            )
        return self._sizes.keys() | (unlisted - hidden)

    async def _check_continues(self, first: SavedTable) -> None:
        """Raise Aborted unless a node without a cluster id still has the first table of the run."""
        try:
            await self._probe(request_for(first.name, first))
        except (FailedPrecondition, NotFound):
            raise Aborted(
                "the backup may have begun at another cluster", remedy="Take it again."
            ) from None

    async def _probe(self, request: BackupRequest) -> None:
        """Send a request only to see whether it fails."""
        async for _ in self._nodes.stream(BACKUP, request, SnapshotChunk, timeout_s=no_timeout_s):
            pass

    async def _is_listed(self, name: str) -> bool:
        """Return whether the cluster has a table now."""
        return any(shown(table.name) == name for table in (await prepare(self._nodes)).tables)

    async def _record(self) -> None:
        """Tell the cluster that it has a complete backup. The backup is valid regardless."""
        try:
            await self._nodes.call(
                "/maintenance.v1.Maintenance/RecordBackup",
                RecordBackupRequest(cluster=self._cluster),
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

    async def _take_all(
        self, names: Iterable[str] | None, *, are_required: bool
    ) -> dict[str, SavedTable]:
        taken = {}
        for name in sorted(set(self._sizes if names is None else names)):
            with about(name):
                table = await self._take(name, is_required=are_required)
            if table is not None:
                taken[name] = table
                self._listener.finished(to_copied(table))
        return taken

    async def _take(self, name: str, *, is_required: bool) -> SavedTable | None:
        """Back up one table. Return None if it was deleted meanwhile, unless it *is_required*."""
        before = self._before.get(name)
        if before is not None and not (before.index and await self._is_whole(before)):
            before = None  # backups by other tools do not record a revision
        tries_left = tries_max
        while True:
            try:
                return await self._download(name, before)
            except FailedPrecondition as error:
                if before is None:
                    raise
                before = None
                problem = error.metadata.get("problem", error.text)
                self._listener.note(f"{name}: {problem}: taking a full backup")
            except (NotFound, Unavailable, Aborted) as error:
                self._was_disturbed = True
                tries_left -= 1
                # If it is listed, it was recreated, or an older node has garbled its name.
                is_gone = isinstance(error, NotFound) and not await self._is_listed(name)
                if is_gone and not is_required:
                    self._listener.note(f"{name} was deleted during the backup, and is skipped")
                    return None
                if is_gone or not tries_left:
                    raise
                self._listener.note(f"{name}: {error.text}; retrying")
                await asyncio.sleep(retry_s)

    async def _is_whole(self, table: SavedTable) -> bool:
        """Return whether the files of a table can be continued."""
        try:
            await asyncio.to_thread(self._writer.check, table)
        except (ValueError, OSError) as error:
            self._listener.note(f"{error}: taking a full backup")
            return False
        return True

    async def _download(self, name: str, before: SavedTable | None) -> SavedTable:
        """Write a table to a file, or only its changes since *before*."""
        kind, size = ("changes", 0) if before else ("bak", self._sizes.get(name, 0))
        request = request_for(name, before)
        if before is None:
            ask_for_undo(request, self._writer.newest_chain(name))
        with self._writer.new_file(name, kind, size) as new:
            last = await self._write(request, name, new)
            if last.awaits_restore:
                self._writer.check_restoring(name, last.incarnation.hex())
            has_changes = before and (before.changes or before.index != last.index)
            if has_changes and last.is_followed and not last.is_continuation_verified:
                raise FailedPrecondition("a follower before version 0.9 may omit changes")
            taken_ms = last.taken_ms or backup_files.now_ms()
            is_followed = last.is_followed or bool(before and before.is_followed)
            ends = ends_before(before, last) if before else []
            options = last.options
            state: dict[str, Any] = {
                "incarnation": last.incarnation.hex(),
                "taken_ms": taken_ms,
                "is_followed": is_followed,
                "highest_revision": last.highest_revision,
                "options": SavedOptions(
                    options.history_retention_ms, options.quota_bytes, options.quota_keys
                ),
            }
            if before:
                state["undo_revision"] = before.undo_revision
                state["undo_incarnation"] = before.undo_incarnation
            elif last.undo_revision:
                state["undo_revision"] = last.undo_revision
                state["undo_incarnation"] = request.incarnation.hex()
            if before and before.index == last.index:
                return replace(before, ends=ends, **state)
            file = await asyncio.to_thread(new.keep)
        first = before or file
        has_markers = bool(before and last.revision) and not self._writer.storage.rewrites
        end = FileEnd(file.file_name, last.revision, taken_ms, last.key_count, has_markers)
        return SavedTable(
            *(name, first.file_name, first.md5, last.index),
            key_count=last.key_count,
            changes=[*before.changes, file] if before else [],
            ends=[*ends, end],
            is_rewritten=self._writer.storage.rewrites,
            **state,
        )

    async def _write(self, request: BackupRequest, name: str, file: NewFile) -> SnapshotChunk:
        """Write a node's stream to a file, and return the last message."""
        size, last = 0, SnapshotChunk()
        request.cluster = self._cluster
        async for last in self._nodes.stream(
            BACKUP, request, SnapshotChunk, timeout_s=no_timeout_s
        ):
            file.write(last.data)
            size += len(last.data)
            self._listener.progress(name, size, 0)
        if not last.index:
            raise Unimplemented("the backup stream has no end marker: incompatible node version")
        return last


async def prepare(nodes: AsyncNodes) -> PrepareBackupResponse:
    """Return the id and the tables of a cluster."""
    try:
        return await nodes.call(
            "/maintenance.v1.Maintenance/PrepareBackup",
            *(PrepareBackupRequest(), PrepareBackupResponse),
            is_read=True,
        )
    except Unimplemented:
        return await prepare_older_node(nodes)


async def prepare_older_node(nodes: AsyncNodes) -> PrepareBackupResponse:
    """Return what a node before version 0.9 can tell."""
    status = await nodes.call(
        "/regatta.v1.Cluster/Status", StatusRequest(), StatusResponse, is_read=True
    )
    found = PrepareBackupResponse()
    for name, table in status.tables.items():
        found.tables.add(name=backup_files.name_of(name), data_bytes=table.dbSize)
    with suppress(Unimplemented, PermissionDenied):
        following = await nodes.call(
            "/regatta.v1.Replication/Status",
            *(ReplicationStatusRequest(), ReplicationStatusResponse),
            is_read=True,
        )
        if following.leader and not (following.is_promoted or following.tables):
            found.lack = following.problem
    return found


def to_copied(table: SavedTable) -> CopiedTable:
    """Return the public description of a table in a backup."""
    return CopiedTable(table.name, table.key_count or 0, table.index)


def ends_before(before: SavedTable, last: SnapshotChunk) -> list[FileEnd]:
    """Return the ends of a table's existing files, given the *last* chunk of its next backup."""
    if not before.taken_ms:  # version 0.6 recorded no time
        return []
    unrecorded = FileEnd(before.files[-1].file_name, 0, before.taken_ms, before.key_count)
    *earlier, end = before.ends or [unrecorded]
    if end.revision or not last.revision:
        return [*earlier, end]
    # An older version recorded only the index, which is the revision unless the table is followed.
    if last.index == before.index:
        end = replace(end, revision=last.revision)
    elif not (before.is_followed or last.is_followed):
        end = replace(end, revision=before.index)
    return [*earlier, end]


def request_for(name: str, before: SavedTable | None) -> BackupRequest:
    """Return the request for a whole table, or for its changes since *before*."""
    request = BackupRequest(table=backup_files.name_of(name))
    if before is not None:
        request.since_index = before.index
        request.incarnation = bytes.fromhex(before.incarnation)
    return request


def ask_for_undo(request: BackupRequest, earlier: SavedTable | None) -> None:
    """Make the request for a whole table ask whether *earlier* has its state before a swap."""
    if earlier is not None and earlier.ends:
        with suppress(ValueError):  # the manifest was edited
            request.incarnation = bytes.fromhex(earlier.incarnation)
            request.earlier_revision = earlier.ends[-1].revision
