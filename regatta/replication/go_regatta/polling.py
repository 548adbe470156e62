"""Polls Go Regatta for the changes of its tables, and converts them to FollowResponses."""

import asyncio
import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from dataclasses import dataclass, field

from regatta.base import clock, limits
from regatta.base.errors import DataLoss, OutOfRange, RegattaError, Unavailable, Unimplemented
from regatta.base.printable import table_name
from regatta.base.waiting import Backoff
from regatta.pb.following_pb2 import (
    CopyRequest,
    CopyResponse,
    FollowRequest,
    FollowResponse,
    TablePosition,
)
from regatta.pb.replication_pb2 import LEADER_BEHIND, MetadataResponse, ReplicateResponse
from regatta.replication.go_regatta import PATH
from regatta.replication.go_regatta.effects import Converter
from regatta.replication.go_regatta.loading import load
from regatta.replication.go_regatta.remote_log import EMPTY_REVISION, checksum_of, read_from
from regatta.replication.go_regatta.txn_keys import SkippedKeys
from regatta.replication.leader_connection import LeaderConnection
from regatta.tables.engine import Engine, is_table_name
from regatta.tables.history.revisions import copied_revision

log = logging.getLogger("regatta.following")

LIST = "/replication.v1.Metadata/Get"
NO_SERVICE = (
    "it cannot be followed: it runs an older version, or it is Go Regatta, which must be "
    "followed on the port of its --replication.address"
)


@dataclass(slots=True)
class PolledTable:
    """The polling state of one table of the leader."""

    as_of_s: float  # time of the last poll
    skipped: SkippedKeys
    revision: int = EMPTY_REVISION  # lower bound of the leader's; 0 if it cannot read the table
    problem: str = ""  # why the last poll failed
    is_stuck: bool = False  # the leader has the next entry, but did not send it
    due_s: float = 0.0
    # Between polls that find no change. After a change, the pause is go_regatta_poll_s.
    idle: Backoff = field(
        default_factory=lambda: Backoff(2 * limits.go_regatta_poll_s, limits.go_regatta_poll_s_max)
    )


class Poller:
    """Polls the tables in turn. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, link: LeaderConnection) -> None:
        self._engine, self._link = engine, link
        self._tables: dict[bytes, PolledTable] = {}  # kept across streams
        self._positions: dict[bytes, TablePosition] = {}  # of the tables that this node streams
        self._listed_s = 0.0
        self._wake = asyncio.Event()

    def poll_now(self, name: bytes) -> None:
        """Poll a table immediately, because it has changed."""
        if table := self._tables.get(name):
            table.due_s = 0.0
            table.idle.reset()
            self._wake.set()

    def problem_of(self, name: bytes) -> str:
        """Return why the leader's log of a table cannot be read, or an empty string."""
        table = self._tables.get(name)
        return table.problem if table else ""

    async def copy(self, request: CopyRequest) -> AsyncGenerator[CopyResponse]:
        """Yield the chunks of a table. Raises RegattaError."""
        name = request.position.table
        skipped = SkippedKeys(name)
        async with aclosing(load(self._link, request, skipped)) as chunks:
            async for chunk in chunks:
                if chunk.is_last and (table := self._tables.get(name)):
                    table.skipped = skipped
                yield chunk

    async def follow(
        self, request: FollowRequest, begun_s: float
    ) -> AsyncGenerator[FollowResponse]:
        """Yield the responses that Leader.Follow would send. Raises RegattaError."""
        self._positions = {position.table: position for position in request.positions}
        await self._list()
        yield self._beat(FollowResponse(path=PATH), begun_s)
        beat_s = clock.monotonic() + limits.follower_beat_s
        while True:
            for name, found in await self._poll_due(beat_s):
                async with aclosing(self._convert(name, found)) as responses:
                    async for response in responses:
                        yield response
                        await asyncio.sleep(0)
            if clock.monotonic() >= beat_s:
                gone = [
                    FollowResponse.Table(name=name, is_deleted=True) for name in await self._list()
                ]
                yield self._beat(FollowResponse(tables=gone), begun_s)
                beat_s = clock.monotonic() + limits.follower_beat_s

    async def _list(self) -> set[bytes]:
        """Refresh the list of tables; return the names that are no longer listed."""
        asked_s = clock.monotonic()
        try:
            found = await self._link.call(LIST, b"", limits.leader_silence_s_max)
        except Unimplemented:
            raise Unavailable(NO_SERVICE) from None
        names = [table.name.encode() for table in MetadataResponse.FromString(found).tables]
        before, self._listed_s = self._tables, asked_s
        self._tables = {
            name: before.get(name) or PolledTable(asked_s, SkippedKeys(name)) for name in names
        }
        for name in self._tables.keys() - before.keys():
            if not is_table_name(name):
                log.warning("table %s is not followed: its name is invalid here", table_name(name))
        return before.keys() - self._tables.keys()

    def _beat(self, response: FollowResponse, begun_s: float) -> FollowResponse:
        for name, table in self._tables.items():
            response.tables.add(name=name, revision=table.revision)
        as_of_s = min((table.as_of_s for table in self._tables.values()), default=self._listed_s)
        response.as_of_ms = int((as_of_s - begun_s) * 1000)
        return response

    async def _poll_due(self, end_s: float) -> list[tuple[bytes, ReplicateResponse]]:
        """Poll the most overdue tables. If none is due, wait for one, or until *end_s*."""
        self._wake.clear()
        soonest = sorted((table.due_s, name) for name, table in self._tables.items())
        now_s = clock.monotonic()
        names = [name for due_s, name in soonest[: limits.go_regatta_polls_max] if due_s <= now_s]
        if not names:
            with suppress(TimeoutError):
                async with asyncio.timeout(min(soonest[0][0] if soonest else end_s, end_s) - now_s):
                    await self._wake.wait()
        found = await asyncio.gather(*map(self._poll, names))
        return [
            (name, result) for name, result in zip(names, found, strict=True) if result is not None
        ]

    async def _poll(self, name: bytes) -> ReplicateResponse | None:
        """Record a table's revision; return the response if this node streams the table."""
        table, position, asked_s = self._tables[name], self._positions.get(name), clock.monotonic()
        revision = position.revision if position else self._stored_revision(name)
        table.due_s = asked_s + table.idle.next_s()
        is_behind = table.revision > revision
        try:
            found = await self._read(name, revision, position, is_behind=is_behind)
        except RegattaError as error:
            await self._link.call(LIST, b"", limits.leader_silence_s_max)  # raises if it is down
            problem = f"cannot read the leader's log, retrying: {error}"
            if problem != table.problem:
                log.warning("table %s: %s", table_name(name), problem)
            table.as_of_s, table.revision, table.problem = asked_s, 0, problem
            return None
        table.as_of_s, table.problem = asked_s, ""
        table.revision = found.leader_index or revision or EMPTY_REVISION
        # An entry written during the request may be missing once, but an earlier entry may not.
        has_entries = bool(found.commands_response.commands)
        table.is_stuck = is_behind and table.revision > revision and not has_entries
        if position and found.leader_index > revision:
            table.idle.reset()
            table.due_s = min(table.due_s, asked_s + limits.go_regatta_poll_s)
        return found if position else None

    async def _read(
        self, name: bytes, revision: int, position: TablePosition | None, *, is_behind: bool
    ) -> ReplicateResponse:
        """Return the entries after *revision*, and that entry too if its checksum is verified."""
        if not revision:
            return ReplicateResponse()
        is_checked = position is not None and position.checksum != 0
        new = None
        if not (is_checked and is_behind):
            new = await self._read_after(name, revision)
            if not (is_checked and new.commands_response.commands):
                return new
        assert position is not None
        checked = await read_from(self._link, name, revision)
        if end_of(position, checked) or len(checked.commands_response.commands) > 1:
            return checked
        # The verified entry filled the whole response.
        return await self._read_after(name, revision) if new is None else new

    async def _read_after(self, name: bytes, revision: int) -> ReplicateResponse:
        found = await read_from(self._link, name, revision + 1)
        is_unwritten = revision == EMPTY_REVISION and found.error_response.error == LEADER_BEHIND
        return ReplicateResponse() if is_unwritten else found

    def _stored_revision(self, name: bytes) -> int:
        with suppress(DataLoss), self._engine.snapshot() as snapshot:
            return copied_revision(snapshot, name)
        return 0

    async def _convert(
        self, name: bytes, found: ReplicateResponse
    ) -> AsyncGenerator[FollowResponse]:
        """Yield the entries of a response, and the end of the table's stream if it has ended."""
        position, table = self._positions[name], self._tables[name]
        end = end_of(position, found)
        if table.is_stuck and not end:
            reason = f"revision {position.revision + 1} is too large for a response of the leader"
            end = FollowResponse.End(table=name, reason=reason)
        entries = found.commands_response.commands
        new = (entry for entry in entries if entry.leader_index > position.revision)
        try:
            async with aclosing(
                Converter(self._engine, position, table.skipped).batches(() if end else new)
            ) as batches:
                async for batch in batches:
                    yield FollowResponse(batches=[batch])
        except OutOfRange as error:
            end = FollowResponse.End(table=name, reason=str(error))
        if end:
            del self._positions[name]
            yield FollowResponse(ends=[end])


def end_of(position: TablePosition, found: ReplicateResponse) -> FollowResponse.End | None:
    """Return why a table cannot continue with a response, or None if it can."""
    name, revision, entries = position.table, position.revision, found.commands_response.commands
    if found.error_response.error == LEADER_BEHIND:
        reason = f"the leader has not reached revision {revision}"
    elif found.HasField("error_response"):
        return FollowResponse.End(table=name, reason="the leader's log no longer has its changes")
    elif (
        entries
        and entries[0].leader_index == revision
        and checksum_of(entries[0]) != position.checksum
    ):
        reason = f"the leader has a different write at revision {revision}"
    else:
        return None
    return FollowResponse.End(table=name, has_diverged=True, reason=reason)
