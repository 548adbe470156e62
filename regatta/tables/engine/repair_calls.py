"""Runs a repair on the node that it names, whichever node has received the request.

The repair is a task of that node, and outlives the request. The receiving node polls for its end
over the peer connection, whose handshake proves which node responds.
"""

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable

from regatta.base import effects, limits
from regatta.base.errors import (
    FailedPrecondition,
    Internal,
    Outcome,
    Reason,
    RegattaError,
    ResourceExhausted,
    Unavailable,
    error_of,
)
from regatta.base.printable import table_name
from regatta.base.waiting import Backoff
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse, RepairQuery, RepairState

log = logging.getLogger("regatta.copies")

poll_s = (0.02, 0.5)  # the first and the longest pause
id_bytes = 16


class Repairs:
    """Starts repairs on any node, and runs those of this node."""

    def __init__(
        self,
        node: int,
        repair: Callable[[bytes, str], Awaitable[RepairState.Result]],
        ask: Callable[[int, bytes], Awaitable[bytes]],
        is_reachable: Callable[[int], bool],
    ) -> None:
        """*repair* repairs a table of this node for a client; *ask* sends a request to a node."""
        self._node, self._repair, self._ask, self._is_reachable = node, repair, ask, is_reachable
        self._running: dict[bytes, tuple[bytes, asyncio.Task[None]]] = {}  # id and task, by table
        self._ended: dict[bytes, RepairState] = {}  # by id, oldest first
        self._is_closed = False

    async def close(self) -> None:
        """Stop this node's repairs."""
        self._is_closed = True
        tasks = [task for _, task in self._running.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    # On the node that has received the request.

    async def run(self, node: int, table: bytes, client: str) -> RepairState.Result:
        """Have *node* repair its replica of a table, and wait for the end. Raises RegattaError."""
        if node != self._node and not self._is_reachable(node):
            raise Unavailable(
                f"node {node} is unreachable: start it, and repeat the repair",
                outcome=Outcome.NOT_APPLIED,
            )
        query, backoff = RepairQuery(table=table, client=client), Backoff(*poll_s)
        with effects.single_step():
            while not (state := await self._state_at(node, query)).WhichOneof("end"):
                query.id = state.id
                await asyncio.sleep(backoff.next_s())
            if state.HasField("failure"):
                failure = state.failure
                outcome, metadata = Outcome(failure.outcome), dict(failure.metadata)
                raise error_of(failure.code, failure.text, failure.reason, outcome, metadata)
        return state.result

    async def _state_at(self, node: int, query: RepairQuery) -> RepairState:
        if node == self._node:
            return self.respond(query)
        try:
            encoded = await self._ask(node, ChunkRequest(repair=query).SerializeToString())
        except (OSError, TimeoutError):
            raise interrupted(node) from None
        response = ChunkResponse.FromString(encoded)
        if response.HasField("repair"):
            return response.repair
        if query.id:
            raise interrupted(node)
        raise FailedPrecondition(
            f"node {node} runs a version that cannot repair its replicas: upgrade it first",
            reason=Reason.UPGRADE_REQUIRED,
        )

    # On the node that is repaired.

    def respond(self, query: RepairQuery) -> RepairState:
        """Return the state of a repair, which a query without an id starts or joins."""
        if query.id in self._ended:
            return self._ended[query.id]
        running_id, _ = self._running.get(query.table, (b"", None))
        if running_id and query.id in (b"", running_id):
            return RepairState(id=running_id)
        if query.id or self._is_closed:
            return failed(interrupted(self._node))
        if len(self._running) >= limits.repairs_at_once_max:
            return failed(
                ResourceExhausted(
                    f"node {self._node} is already repairing {len(self._running)} tables: repeat "
                    "the repair later",
                    reason=Reason.OPERATION_IN_PROGRESS,
                )
            )
        new_id = os.urandom(id_bytes)
        task = asyncio.create_task(self._run_here(new_id, query.table, query.client))
        self._running[query.table] = new_id, task
        return RepairState(id=new_id)

    async def _run_here(self, repair_id: bytes, table: bytes, client: str) -> None:
        try:
            state = RepairState(result=await self._repair(table, client))
        except RegattaError as error:
            log.warning("the repair of table %s has failed: %s", table_name(table), error)
            state = failed(error)
        except Exception:
            log.exception("the repair of table %s has failed", table_name(table))
            state = failed(Internal(f"the repair has failed: see the log of node {self._node}"))
        finally:
            del self._running[table]
        self._ended[repair_id] = state
        if len(self._ended) > limits.repair_results_max:
            del self._ended[next(iter(self._ended))]


def failed(error: RegattaError) -> RepairState:
    """Return the state of a repair that has ended with an error."""
    failure = RepairState.Failure(
        code=error.code,
        text=str(error),
        reason=error.reason,
        outcome=error.outcome,
        metadata=error.metadata,
    )
    return RepairState(failure=failure)


def interrupted(node: int) -> Unavailable:
    """Return the error for a repair whose node has stopped, restarted or lost its connection."""
    return Unavailable(
        f"node {node} has stopped or was disconnected during the repair: start it if it is down",
        outcome=Outcome.UNKNOWN,
    )
