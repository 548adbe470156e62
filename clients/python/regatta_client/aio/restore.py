"""Restores tables from a backup, and resumes after interruptions."""

import asyncio
import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict
from datetime import datetime
from functools import partial

from regatta_client import clock
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.backup_files import NO_OPTIONS, SavedOptions, check_restorable, name_of
from regatta_client.backup_reader import BackupReader
from regatta_client.errors import (
    DeadlineExceeded,
    EmptyArgument,
    RegattaError,
    Unavailable,
    Unimplemented,
    about,
    after_other_writes,
)
from regatta_client.features import RESTORED_TTLS
from regatta_client.listener import BackupListener, CopiedTable
from regatta_client.pb.maintenance_pb2 import RestoreInfo, RestoreMessage, RestoreResponse
from regatta_client.records import has_ttls
from regatta_client.restore_points import RestorePoint
from regatta_client.restore_stream import id_of, messages
from regatta_client.settings import no_timeout_s

METHOD = "/maintenance.v1.Maintenance/Restore"
GIVEN_UP = "An earlier attempt may still replace the table. Run the restore again to resume it."
retry_s = 1.0
dry_run_timeout_s = 10.0
patience_s = 60.0  # give up after this long without progress
raised_revision_min = 10**13  # a restore raises revisions to a clock that has passed this


class AsyncRestore:
    """Uploads tables, and resumes where it stopped if the connection breaks."""

    def __init__(self, nodes: AsyncNodes, source: BackupReader, listener: BackupListener) -> None:
        self._nodes = nodes
        self._source = source
        self._listener = listener

    async def plan(
        self, tables: Iterable[str] | None, to: int | datetime | None, as_name: str | None
    ) -> list[tuple[str, RestorePoint]]:
        """Return the new name of each table, and its point at *to* or at the end of the backup.

        Raises ValueError or OSError unless the backup has that point for all of them.
        """
        points = await asyncio.to_thread(self._source.points, tables, to)
        names = restored_names([point.table for point in points], as_name)
        return list(zip(names, points, strict=True))

    async def run(
        self, plan: Iterable[tuple[str, RestorePoint]], to: int | datetime | None
    ) -> list[CopiedTable]:
        """Restore the tables of the plan for *to*. Raises ValueError or OSError."""
        done = []
        for name, point in plan:
            if to is not None:
                self._announce(name, point)
            done.append(await self._restore(name, point))
        return done

    def _announce(self, name: str, point: RestorePoint) -> None:
        self._listener.stops_at(name, point.revision)
        if point.may_lag:
            self._listener.note(
                f"{name}: the backup was taken at a follower cluster, and has no change after "
                f"revision {point.revision}: if that cluster was lagging, later changes are missing"
            )

    async def _restore(self, name: str, point: RestorePoint) -> CopiedTable:
        await asyncio.to_thread(check_restorable, self._source, point.table, point.files)
        with about(name):
            try:
                response = await self._insist(name, point)
            except RegattaError as error:  # earlier requests create tables, and stage their keys
                after_other_writes(error)
                raise
        if response.index < raised_revision_min:
            self._listener.note(
                f"{name}: revisions and lock tokens may be lower than before the backup, "
                "since a node is older than version 0.8: upgrade all nodes, and restore it again"
            )
        if point.options != NO_OPTIONS and not response.supports_options:
            self._listener.note(
                f"{name}: the retention and the quotas in the backup were not restored, "
                "since a node is older than version 0.9: set them with `regatta tables`"
            )
        done = CopiedTable(name, response.key_count, response.index)
        self._listener.finished(done)
        return done

    async def _insist(self, name: str, point: RestorePoint) -> RestoreResponse:
        """Upload a table, retrying until it is complete or makes no progress for a while."""
        position, until_s = -1, math.inf  # give up at until_s
        while True:
            try:
                info = RestoreInfo(table=name_of(name), id=id_of(point), asks=True)
                reached = await say(self._nodes, info)
                if reached.position > max(position, 0):
                    self._listener.note(f"{name}: resuming after {reached.position:,} bytes")
                if reached.position != position:
                    position, until_s = reached.position, math.inf
                return await self._send(name, point, position)
            except (Unavailable, DeadlineExceeded) as error:
                now_s = clock.monotonic()
                until_s = min(until_s, now_s + patience_s)
                if now_s >= until_s:
                    if position >= 0:  # an upload has begun
                        error.remedy = error.remedy or GIVEN_UP
                    raise
                self._listener.note(f"{name}: {error.text}; retrying")
                await asyncio.sleep(retry_s)

    async def _send(self, name: str, point: RestorePoint, position: int) -> RestoreResponse:
        failures: list[OSError] = []

        def requests() -> Iterator[RestoreMessage]:
            try:
                yield from messages(self._source, name, point, position, self._listener)
            except OSError as error:
                failures.append(error)  # gRPC cancels the call, but does not tell why
                raise

        try:
            return await self._upload(point, requests)
        except BaseException:
            if failures:
                raise failures[0] from None
            raise

    async def _upload(
        self, point: RestorePoint, requests: Callable[[], Iterator[RestoreMessage]]
    ) -> RestoreResponse:
        upload = partial(
            self._nodes.upload, METHOD, requests, RestoreResponse, timeout_s=no_timeout_s
        )
        try:
            return await upload(feature=RESTORED_TTLS)
        except Unimplemented:
            # Old nodes would drop TTLs. Reading the backup is slow, so it is done only for them.
            files = [self._source / file.file_name for file in point.files]
            if await asyncio.to_thread(has_ttls, files):
                raise
        return await upload()


def restored_names(tables: list[str], as_name: str | None) -> list[str]:
    """Return the names under which *tables* are restored. Raises ValueError."""
    if as_name is None:
        return tables
    if not as_name:
        raise EmptyArgument("as_name must not be empty")
    if len(tables) != 1:
        raise ValueError(f"as_name applies to one table, not {len(tables)}: select it with tables")
    return [as_name]


async def dry_run(
    nodes: AsyncNodes, table: bytes, options: SavedOptions = NO_OPTIONS
) -> RestoreResponse:
    """Check a restore without starting it. Raises the error with which a node would reject it."""
    info = RestoreInfo(table=table, asks=True, dry_run=True, options=asdict(options))
    return await say(nodes, info, dry_run_timeout_s)


async def give_up(nodes: AsyncNodes, table: str) -> None:
    """Make the nodes discard the partial restore of a table."""
    with about(table):
        await say(nodes, RestoreInfo(table=name_of(table), gives_up=True))


async def say(
    nodes: AsyncNodes, info: RestoreInfo, timeout_s: float = no_timeout_s
) -> RestoreResponse:
    """Send only *info*, without backup data, and return the response."""
    message = RestoreMessage(info=info)
    return await nodes.upload(METHOD, lambda: iter([message]), RestoreResponse, timeout_s=timeout_s)
