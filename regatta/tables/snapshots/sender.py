"""Sends snapshot chunks of this node's tables to other nodes, at a limited rate."""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress

from google.protobuf.message import DecodeError

from regatta.base import clock, limits
from regatta.base.errors import RegattaError, ResourceExhausted
from regatta.base.threads import in_background
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.table_commands import Encode
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse
from regatta.storage import META_GROUP, ReadSnapshot
from regatta.storage._env import Environment
from regatta.storage._read_snapshot import RestoreState
from regatta.tables.snapshots.chunks import (
    index_of,
    make_catalogue,
    make_chunk,
    size_without_entries,
)

logger = logging.getLogger("regatta.copies")


class Sender:
    """Serves requests for chunks. Between them, a transfer has only a hold on the log."""

    def __init__(
        self,
        driver: Driver,
        data: Environment,
        encode: Encode,
        better_sources: Callable[[Replica], set[int]],
    ) -> None:
        """*better_sources* returns the nodes that a replica differs from, if they are right."""
        self._better_sources = better_sources
        self._driver = driver
        self._data = data
        self._encode = encode
        self._free_s = 0.0  # when the next chunk may be sent
        # By group: the progress of a restore that blocks transfers, and when it last changed.
        self._restores: dict[int, tuple[RestoreState | None, float]] = {}
        self._stalled: dict[int, RestoreState] = {}  # by group: where its last restore stalled
        self._making: set[asyncio.Future[ChunkResponse]] = set()
        self._is_closed = False
        self.sent_count = 0  # chunks sent
        self.failed_count = 0  # requests that did not get a chunk

    async def close(self) -> None:
        """Reject further requests, and wait for running reads to finish."""
        self._is_closed = True
        await asyncio.gather(*self._making, return_exceptions=True)

    async def respond(self, request: bytes) -> bytes:
        """Return an encoded ChunkResponse."""
        is_sent = False
        try:
            respond = await self._respond(request)
            is_sent = not respond.problem
        finally:  # also if the other node has disconnected
            if is_sent:
                self.sent_count += 1
            else:
                self.failed_count += 1
        return respond.SerializeToString()

    async def _respond(self, request: bytes) -> ChunkResponse:
        try:
            return await self._continue_transfer(ChunkRequest.FromString(request))
        except (DecodeError, RegattaError) as error:
            return ChunkResponse(problem=str(error))

    async def _continue_transfer(self, request: ChunkRequest) -> ChunkResponse:
        """Return a chunk, and move the transfer's hold on the log to the end of the chunk."""
        if (replica := self._driver.handler.by_group.get(request.group)) is None:
            return await self.make(request)
        # A second wrong replica could outvote the right ones.
        if better := sorted(self._better_sources(replica) - {request.node}):
            return ChunkResponse(
                problem=f"its replica differs from that of the majority, such as node {better[0]}"
            )
        holds, applied = replica.log_holds, replica.done
        holds.add(applied)  # the chunk is read before it waits for its turn
        try:
            response = await self.make(request)
        finally:
            holds.remove(applied)
            holds.remove(request.index)
        if response.chunk and not response.is_last:
            holds.add(index_of(response.chunk))
        return response

    async def make(
        self, request: ChunkRequest, snapshot: ReadSnapshot | None = None
    ) -> ChunkResponse:
        """Return a chunk of the current data or of *snapshot*, or the reason why there is none."""
        replica = self._driver.handler.by_group.get(request.group)
        if replica is None or replica.failure or self._is_closed:
            return ChunkResponse(problem="this node does not have the table")
        making = asyncio.ensure_future(in_background(self._make, replica, request, snapshot))
        self._making.add(making)
        making.add_done_callback(self._making.discard)
        response = await asyncio.shield(making)  # a cancellation doesn't stop the thread
        if response.is_restoring:
            self._cancel_idle_restore(replica)
        # Entries do not count, or new writes could outrun a transfer or a backup.
        if size := size_without_entries(response.chunk):
            await self._pace(size)
        return response

    def _cancel_idle_restore(self, replica: Replica) -> None:
        """Cancel a stalled restore, and offer its staged table in case there is no quorum."""
        with ReadSnapshot(self._data) as snapshot:
            state = snapshot.restoring(replica.id)
        before, since_s = self._restores.get(replica.id, (None, 0.0))
        now_s = clock.monotonic()
        if state != before:
            self._restores[replica.id] = state, now_s
        elif state is not None and now_s - since_s > limits.restore_idle_s_max:
            logger.warning("cancelling a stalled restore of group %d", replica.id)
            self._restores.pop(replica.id)
            self._stalled[replica.id] = state
            with suppress(RegattaError):  # too many writes may be pending
                command = self._encode(Command(type=Command.CANCEL_RESTORE))
                applied = self._driver.propose(replica, command, work_us=0, adds_data=False)
                applied.add_done_callback(lambda future: future.cancelled() or future.exception())

    def _make(
        self, replica: Replica, request: ChunkRequest, existing: ReadSnapshot | None
    ) -> ChunkResponse:
        """Build a chunk. Runs in a thread."""
        try:
            if existing is not None:
                return self._read(existing, replica, request)
            with ReadSnapshot(self._data) as snapshot:
                return self._read(snapshot, replica, request)
        except ResourceExhausted as error:
            return ChunkResponse(problem=str(error))

    def _read(
        self, snapshot: ReadSnapshot, replica: Replica, request: ChunkRequest
    ) -> ChunkResponse:
        if request.group == META_GROUP:
            return make_catalogue(snapshot, request)
        stalled = self._stalled.get(replica.id)
        return make_chunk(snapshot, self._driver.storage.log, replica, request, stalled)

    async def _pace(self, size: int) -> None:
        """Wait so that the total rate of all transfers stays within `transfer_bytes_per_second`."""
        now_s = clock.monotonic()
        wait_s = self._free_s - now_s
        self._free_s = max(now_s, self._free_s) + size / limits.transfer_bytes_per_second
        if wait_s > 0:
            await asyncio.sleep(wait_s)
