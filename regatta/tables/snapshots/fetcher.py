"""Fetches table snapshots from other nodes when their logs no longer have the missing entries."""

import asyncio
import contextlib
import logging
import struct
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from dataclasses import dataclass

from google.protobuf.message import DecodeError

from regatta.base import clock, limits
from regatta.base.errors import Outcome, Unavailable
from regatta.base.waiting import Backoff
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.opening import nodes_in
from regatta.cluster.replica.replica import Replica
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse
from regatta.raft import Snapshot, decode_conf_state
from regatta.storage import META_GROUP
from regatta.storage._env import Environment
from regatta.storage._snapshot_transfer import stored_transfers
from regatta.tables.snapshots.chunk_writer import ChunkWriter
from regatta.tables.snapshots.chunks import HEAD, is_catalogue

logger = logging.getLogger("regatta.copies")

PROGRESS = struct.Struct(">2Q")  # index and copied bytes, followed by the last key
retry_s = 0.1  # initial retry delay


@dataclass(frozen=True, slots=True)
class TransferProgress:
    """The progress of a snapshot transfer."""

    index: int = 0
    last: bytes = b""
    incarnation: bytes = b""
    transferred_bytes: int = 0  # size of the key-value pairs received
    table_bytes: int = 0  # size of all key-value pairs in the table, as of the last chunk
    is_staged: bool = False  # the table is complete, and these chunks are of its staged table


class ChosenSources:
    """The only nodes that a transfer may ask. It ends if they let it stall."""

    def __init__(self, nodes: Sequence[int]) -> None:
        self.nodes = deque(nodes)  # the first is asked until it fails
        self.problem = ""  # why the last request got no chunk
        self._most_bytes = 0
        self._advanced_s: float | None = None  # None while the transfer waits for its first slot

    def note(self, progress: TransferProgress) -> None:
        """Record the progress. What a transfer fetches again after starting over does not count."""
        if self._advanced_s is None or progress.transferred_bytes > self._most_bytes:
            self._most_bytes, self._advanced_s = progress.transferred_bytes, clock.monotonic()

    @property
    def is_stalled(self) -> bool:
        """Whether the transfer has not advanced for `repair_stall_s_max`."""
        since_s = self._advanced_s
        return since_s is not None and clock.monotonic() > since_s + limits.repair_stall_s_max


def source_for(replica: Replica, nodes: list[int], failed_count: int) -> int:
    """Return which node to ask next, alternating between the leader and the other members.

    While the members are unknown, each of *nodes* is asked. There must be at least one.
    """
    leader = replica.core.leader
    if leader and leader != replica.node and not failed_count % 2:
        return leader
    members = replica.core.conf_state
    others = [node for node in members.voters + members.learners if node != replica.node] or nodes
    return others[failed_count // 2 % len(others)]


def can_install(replica: Replica, snapshot: Snapshot) -> bool:
    """Return whether a snapshot can replace a replica's data.

    A replica without a membership may still have acknowledged entries earlier. The snapshot
    includes all committed ones if it reaches the end of the replica's log or is from the current
    term. The snapshot must also list this node as a member.
    """
    core = replica.core
    return replica.has_members or (
        (snapshot.index >= core.last_index or snapshot.term == core.term)
        and replica.node in nodes_in(snapshot.conf_state)
    )


class Fetcher:
    """Requests snapshot chunks from other nodes one by one, and installs the complete snapshot.

    Progress is stored with the data, so after a crash the transfer resumes, from any node.
    """

    def __init__(
        self,
        driver: Driver,
        data: Environment,
        ask: Callable[[int, bytes], Awaitable[bytes]],
        name_of: Callable[[int], bytes],
    ) -> None:
        """*ask* sends a request to a node and returns the response.

        *name_of* returns the name of a group's table.
        """
        self._driver, self._writer = driver, ChunkWriter(driver)
        self._data = data
        self._ask = ask
        self._name_of = name_of
        self._slots = asyncio.Semaphore(limits.transfers_at_once_max)
        self._tasks: dict[Replica, asyncio.Task[None]] = {}
        self._progress: dict[Replica, TransferProgress] = {}  # transfers that are receiving chunks
        self._chosen: dict[Replica, ChosenSources] = {}  # transfers that may not ask every node
        self.received_count = 0  # chunks received

    @property
    def count(self) -> int:
        """The number of running and queued transfers."""
        return len(self._tasks)

    @property
    def transferred_bytes(self) -> tuple[int, int]:
        """Copied bytes and total bytes of the tables that are being copied."""
        found = self._progress.values()
        return sum(progress.transferred_bytes for progress in found), sum(
            progress.table_bytes for progress in found
        )

    def start_transfer(self, replica: Replica, *, force: bool = False) -> asyncio.Task[None]:
        """Start a snapshot transfer for *replica*, or return the task of the running transfer.

        Without *force*, the snapshot is discarded if the replica catches up from the log first.
        """
        return self._tasks.get(replica) or self._start(
            replica,
            self._replace(replica) if force and replica.has_members else self._fetch(replica),
        )

    def start_transfer_from(self, replica: Replica, sources: Sequence[int]) -> asyncio.Task[None]:
        """Start to replace a replica with a snapshot whose chunks all come from *sources*.

        No transfer may be running for it. The task raises Unavailable if the transfer stalls.
        """
        assert replica not in self._tasks
        self._chosen[replica] = ChosenSources(sources)
        return self._start(replica, self._replace(replica))

    def discard_unfinished(self, replica: Replica) -> None:
        """Free the chunks that an interrupted transfer has stored, unless a transfer is running."""
        if replica not in self._tasks and self._stored(replica.id).index:
            self._writer.discard(replica)

    def progress_of(self, replica: Replica) -> TransferProgress | None:
        """Return the progress of a replica's running or queued transfer, or None."""
        return self._progress.get(replica, TransferProgress()) if replica in self._tasks else None

    def _start(self, replica: Replica, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = self._tasks[replica] = asyncio.create_task(work)
        task.add_done_callback(lambda _: self._on_done(replica))
        return task

    def _is_futile(self, replica: Replica) -> bool:
        """Return whether a transfer must end: its replica has stopped, or no source is left."""
        chosen = self._chosen.get(replica)
        is_stalled = chosen is not None and chosen.is_stalled
        return bool(replica.failure) or not self._driver.other_nodes or is_stalled

    def _on_done(self, replica: Replica) -> None:
        del self._tasks[replica]
        self._progress.pop(replica, None)
        self._chosen.pop(replica, None)

    async def close(self) -> None:
        """Stop all transfers. They resume when the node restarts."""
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _fetch(self, replica: Replica) -> None:
        """Fetch and install a snapshot of a table that cannot catch up from the log."""
        logger.info("copying group %d from another node", replica.id)
        # The catalogue needs no slot: it lists the tables, so it is copied immediately.
        async with contextlib.nullcontext() if replica.id == META_GROUP else self._slots:
            snapshot, progress = await self._transfer(replica, self._stored(replica.id))
            while not (can_install(replica, snapshot) or self._is_futile(replica)):
                await asyncio.sleep(retry_s)
                snapshot, progress = await self._transfer(replica, progress)
            if self._is_futile(replica):
                self._writer.discard(replica)
                return
        # Outside the slot, so that other tables are copied while this one waits for a checkpoint.
        await self._writer.install(replica, snapshot)
        logger.info("installed snapshot of group %d at entry %d", replica.id, snapshot.index)

    async def _replace(self, replica: Replica) -> None:
        """Replace a table with a new snapshot; the table stays in use meanwhile."""
        logger.info("copying group %d from another node", replica.id)
        chosen = self._chosen.get(replica)
        async with self._slots:
            # The stored chunks of an earlier transfer may be from any node.
            progress = TransferProgress() if chosen else self._stored(replica.id)
            if chosen:
                chosen.note(progress)
            while True:
                snapshot, progress = await self._transfer(replica, progress)
                if self._is_futile(replica):
                    break
                # Briefly hold back new entries, until the snapshot has caught up and replaces the
                # table.
                replica.is_held = True
                deadline_s = asyncio.get_running_loop().time() + limits.transfer_hold_s_max
                try:
                    while 0 < snapshot.index < replica.queued_index:
                        snapshot, progress = await self._transfer(replica, progress, deadline_s)
                except BaseException:
                    self._driver.handler.release(replica)
                    raise
                if replica.failure:
                    break
                if snapshot.index >= replica.queued_index:
                    await self._writer.replace(replica, snapshot)
                    logger.info(
                        "replaced group %d with a snapshot at entry %d", replica.id, snapshot.index
                    )
                    return
                self._driver.handler.release(replica)
            self._writer.discard(replica)
        if chosen:
            problem = chosen.problem or "it has not advanced"
            raise Unavailable(problem, outcome=Outcome.NOT_APPLIED)

    async def _transfer(
        self, replica: Replica, progress: TransferProgress, deadline_s: float | None = None
    ) -> tuple[Snapshot, TransferProgress]:
        """Run a transfer to completion; return the snapshot's metadata and the progress.

        The snapshot's index is 0 if the transfer becomes futile, or if the next chunk does not
        arrive by *deadline_s*, which is on the event loop's clock.
        """
        failed_count, backoff = 0, Backoff(retry_s, limits.transfer_retry_s_max)
        while not self._is_futile(replica):
            if chosen := self._chosen.get(replica):
                source = chosen.nodes[0]
            else:
                source = source_for(replica, self._driver.other_nodes, failed_count)
            response = await self._next_chunk(replica, source, progress, deadline_s)
            if response is not None and replica.id != META_GROUP:
                added = await self._add(replica, response)
                progress = added or TransferProgress()
                if added and response.is_last and response.is_restoring:
                    added = await self._transfer_staged(replica, source, response.index, deadline_s)
                response = response if added else None
            if response is None:
                if chosen:
                    chosen.nodes.rotate(-1)
                if deadline_s is not None:
                    break
                async with self._without_slot(replica):
                    await asyncio.sleep(backoff.next_s())
                failed_count += 1
                continue
            failed_count = 0
            backoff.reset()
            self.received_count += 1
            if response.is_last:
                members = decode_conf_state(response.membership)
                return Snapshot(response.index, response.term, members, response.sources), progress
        return Snapshot(0, 0, replica.core.conf_state), progress

    async def _transfer_staged(
        self, replica: Replica, source: int, index: int, deadline_s: float | None
    ) -> TransferProgress | None:
        """Fetch the whole staged table as of *index*. Returns None if that fails."""
        progress: TransferProgress | None = TransferProgress(index, is_staged=True)
        while progress and not self._is_futile(replica):
            response = await self._next_chunk(replica, source, progress, deadline_s)
            if response is None:
                break
            progress = await self._add(replica, response, is_staged=True)
            if response.is_last:
                return progress
        return None

    @contextlib.asynccontextmanager
    async def _without_slot(self, replica: Replica) -> AsyncIterator[None]:
        """Release the slot to other tables while no node can send a chunk of this table."""
        if replica.id == META_GROUP:
            yield
            return
        self._slots.release()
        try:
            yield
        finally:
            await self._slots.acquire()

    def _stored(self, group: int) -> TransferProgress:
        """Return the stored progress of an unfinished transfer."""
        for transfer in stored_transfers(self._data):
            if transfer.group == group and not transfer.is_installed:
                return TransferProgress(
                    transfer.applied_index, transfer.last, transfer.incarnation, transfer.byte_count
                )
        return TransferProgress()

    async def _next_chunk(
        self, replica: Replica, source: int, progress: TransferProgress, deadline_s: float | None
    ) -> ChunkResponse | None:
        """Return the chunk after *progress*, or None if the node cannot send it in time."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout_at(deadline_s):
                return await self._request_chunk(replica, source, progress)
        return None

    async def _request_chunk(
        self, replica: Replica, source: int, progress: TransferProgress
    ) -> ChunkResponse | None:
        request = ChunkRequest(
            group=replica.id,
            table=self._name_of(replica.id),
            index=progress.index,
            last_key=progress.last,
            incarnation=progress.incarnation,
            reads_table_meta=True,
            reads_staged_table=True,
            for_staged_table=progress.is_staged,
            node=replica.node,
        )
        try:
            response = ChunkResponse.FromString(
                await self._ask(source, request.SerializeToString())
            )
            if response.is_too_old:
                logger.info("restarting the snapshot transfer of group %d", replica.id)
                request.index, request.last_key, request.incarnation = 0, b"", b""
                response = ChunkResponse.FromString(
                    await self._ask(source, request.SerializeToString())
                )
        except (OSError, TimeoutError, DecodeError) as error:
            self._note_refusal(replica, source, str(error), logging.WARNING)
            return None
        if response.problem:
            self._note_refusal(replica, source, response.problem, logging.INFO)
            return None
        if replica.id == META_GROUP and not is_catalogue(response.sources):
            logger.warning("node %d sent an invalid catalogue", source)
            return None
        return response

    def _note_refusal(self, replica: Replica, source: int, problem: str, level: int) -> None:
        logger.log(level, "node %d sent no chunk of group %d: %s", source, replica.id, problem)
        if chosen := self._chosen.get(replica):
            chosen.problem = f"node {source}: {problem or 'no response'}"

    async def _add(
        self, replica: Replica, response: ChunkResponse, *, is_staged: bool = False
    ) -> TransferProgress | None:
        """Store a chunk and return the new progress, or None if the transfer must start over."""
        code, _, payload = await self._writer.add(replica, response.chunk, is_staged=is_staged)
        if code:
            logger.warning(
                "restarting the snapshot transfer of group %d: %s", replica.id, payload.decode()
            )
            return None
        index, transferred_bytes = PROGRESS.unpack_from(payload)
        _, _, _, _, _, table_bytes, incarnation, _, _ = HEAD.unpack_from(response.chunk)
        last = payload[PROGRESS.size :]
        progress = TransferProgress(
            index, last, incarnation, transferred_bytes, table_bytes, is_staged
        )
        self._progress[replica] = progress
        if chosen := self._chosen.get(replica):
            chosen.note(progress)
        return progress
