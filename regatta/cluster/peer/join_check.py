"""Asks the other members whether this node may join, before it votes or serves clients.

Raft is safe only if each node keeps its votes and the entries that it acknowledged. A node whose
directories were lost or restored from a backup may lack some, and only its peers can detect that.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from enum import Enum

from regatta.base import clock
from regatta.base.waiting import DOWN_TO_HALF, Backoff
from regatta.cluster.peer._frames import BadFrameError
from regatta.cluster.peer.dial import call
from regatta.cluster.peer.identity import (
    Identity,
    LostStateError,
    NotAMemberError,
    OwnRemovalError,
    RefusedError,
    replacement_remedy,
)
from regatta.cluster.peer.known import KnownPeers
from regatta.cluster.peer.transport import PeerTls
from regatta.pb.peer_pb2 import ChunkResponse, Handshake
from regatta.raft import Message

retry_s = (0.05, 1.0)  # initial and maximum delay between requests to one member
poll_s = 0.25  # between checks of the responses
# How long a node with unchanged directories waits for slow members.
patience_s = 1.0
# How long a node waits before it bootstraps a cluster, or runs alone on copied directories. Members
# that it does not know may connect in that time.
unknown_s = 3.0


class Directories(Enum):
    """The state of a node's directories."""

    KEPT = 1  # the same as at the last start
    EMPTY = 2  # the node bootstraps a cluster, unless one exists
    COPIED = 3  # copied or moved to another disk, or possibly so


class PermissionCheck:
    """Polls the other members until it is known whether this node may join."""

    def __init__(
        self,
        own: Identity,
        addresses: Callable[[], Mapping[int, Sequence[tuple[str, int]]]],
        known: KnownPeers,
        tls: PeerTls | None,
        state: Directories,
    ) -> None:
        """*addresses* returns the other members' addresses. Responses may add members."""
        self._own, self._addresses, self._known, self._tls = own, addresses, known, tls
        self._state = state
        self._tasks: dict[int, asyncio.Task[None]] = {}  # one per member
        # The last error from each member; None once it has accepted this node.
        self._problems: dict[int, Exception | None] = {}
        self._responded = asyncio.Event()
        self.cluster_exists = False  # if so, this node must not bootstrap one

    async def run(self, report: Callable[[str], None]) -> None:
        """Return once the node may join. *report* is called with the reason for any delay."""
        self._ask_all()
        begin_s = clock.monotonic()
        try:
            while (reason := self._objection()) or not self._has_enough_responses(
                clock.monotonic() - begin_s
            ):
                if reason:
                    report(reason)
                with suppress(TimeoutError):
                    async with asyncio.timeout(poll_s):
                        await self._responded.wait()
                self._responded.clear()
                self._ask_all()
        finally:
            for task in self._tasks.values():
                task.cancel()
            await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def _ask_all(self) -> None:
        """Start polling newly known members, and stop polling former ones."""
        addresses = self._addresses()
        for node in self._tasks.keys() - addresses.keys():
            self._tasks.pop(node).cancel()
            self._problems.pop(node, None)
        for node in addresses.keys() - self._tasks.keys():
            self._tasks[node] = asyncio.create_task(self._ask(node))

    def _has_enough_responses(self, waited_s: float) -> bool:
        """Return whether the node can stop waiting for responses."""
        if self._state is Directories.KEPT and waited_s > patience_s:
            return True
        is_unconfirmed = not self._tasks or any(self._problems.values())
        if waited_s <= unknown_s and (
            (self._begins_cluster and is_unconfirmed) or self._is_lone_copy
        ):
            return False
        return self._have_all_responded

    @property
    def _have_all_responded(self) -> bool:
        return len(self._problems) == len(self._tasks)

    @property
    def _begins_cluster(self) -> bool:
        """Whether this node would bootstrap a cluster, given the responses so far."""
        return self._state is Directories.EMPTY and not self.cluster_exists

    @property
    def _is_lone_copy(self) -> bool:
        """Whether the directories are copies, and name no member that could confirm them."""
        return self._state is Directories.COPIED and not self._known.directories

    def _objection(self) -> str:
        """Return the known reason why the node must not join, or "" if there is none."""
        problems = list(self._problems.values())
        if any(isinstance(problem, OwnRemovalError) for problem in problems):
            return ""  # the transport detects the removal again and stops the node
        refusals = (str(problem) for problem in problems if isinstance(problem, LostStateError))
        if refusal := next(refusals, ""):
            return refusal
        if self._begins_cluster and self._known.newer_caller and self._have_all_responded:
            return (
                f"{self._known.newer_caller} treats this node as a member of its cluster, but is "
                "not in --raft.initial-members: add it there. To start a separate cluster, "
                "set another --raft.cluster-id"
            )
        if self._is_lone_copy and self._known.newer_caller:
            return (
                f"the directories were copied before {self._known.newer_caller} joined the "
                f"cluster: {replacement_remedy(self._own.node_id)}. To take the whole cluster "
                "back to the copy, stop all other nodes, and restart this one"
            )
        members = self._known.directories
        missing = {
            node: problem for node, problem in self._problems.items() if problem and node in members
        }
        if self._state is not Directories.COPIED or not missing:
            return ""
        node, problem = next(iter(missing.items()))
        return (
            "the directories were copied or moved to another disk and may be out of date: the node "
            "joins once all other members confirm that they know of no later run"
            f". Node {node} has not confirmed: {problem}. If it never will, "
            f"{replacement_remedy(self._own.node_id)}. If no majority is left, run "
            "`regatta recover`"
        )

    async def _ask(self, node: int) -> None:
        """Poll one member until it accepts this node."""
        backoff = Backoff(*retry_s, jitter=DOWN_TO_HALF)
        while problem := await self._ask_once(node):
            self._set_response(node, problem)
            await asyncio.sleep(backoff.next_s())
        self._set_response(node, None)

    async def _ask_once(self, node: int) -> Exception | None:
        """Try each address of a member. Return the last error, or None if it accepts this node."""
        problem: Exception | None = None
        for address in self._addresses().get(node, ()):
            try:
                tls = self._tls[0] if self._tls else None
                caller, response = await call(self._own, node, address, self._check, tls)
            except (LostStateError, NotAMemberError, OwnRemovalError) as error:
                self.cluster_exists |= isinstance(error, NotAMemberError)
                return error
            except TimeoutError:
                problem = ConnectionError("connection timed out")
            except (OSError, RefusedError, BadFrameError) as error:
                problem = error
            else:
                caller.writer.abort()
                self.cluster_exists |= response.has_begun
                return None
        return problem

    async def _check(self, handshake: Handshake) -> None:
        self._known.check(self._own, handshake)

    def _set_response(self, node: int, problem: Exception | None) -> None:
        self._problems[node] = problem
        self._responded.set()


class InactiveReceiver:
    """Ignores all messages until the node has joined, so that it cannot vote."""

    def on_messages(self, messages: list[tuple[int, Message]]) -> None:
        """Ignore the messages."""

    def on_lost_message(self, group: int, message: Message) -> None:
        """Do nothing: this node sends no messages."""

    def on_connected(self, node: int) -> None:
        """Do nothing."""

    def on_down(self, node: int) -> None:
        """Do nothing."""

    def on_handshake(self, handshake: Handshake) -> None:
        """Do nothing: each connection begins with a handshake."""

    def on_excluded(self, reason: str, *, is_removed: bool) -> None:
        """Do nothing: PermissionCheck reports it."""

    async def respond(self, request: bytes) -> bytes:
        """Reject requests for snapshot chunks."""
        problem = "the node has not joined the cluster yet"
        return bytes(ChunkResponse(problem=problem).SerializeToString())
