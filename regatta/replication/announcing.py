"""Tells former leaders of the current generation, and finds out whether they still write.

Every cluster that has led calls those that it used to follow, also after it has handed over, since
nobody else may know their addresses.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, RegattaError, Unavailable
from regatta.pb.following_pb2 import FollowRequest, FollowResponse, Successor
from regatta.replication.follower_node import Follower
from regatta.replication.leader_connection import LeaderConnection
from regatta.replication.listing import generation_in
from regatta.replication.roles.events import StreamBegun
from regatta.replication.roles.machine import RoleAction, announcement_targets
from regatta.replication.roles.role import Generation
from regatta.replication.successors import Successors

NO_TABLE = b"/"  # a pattern that matches no valid name
follower_rounds = 5  # a leader calls this many times as often as a follower


class Announcer:
    """Calls each address repeatedly. Use it only on the event loop's thread."""

    def __init__(self, follower: Follower, successors: Successors) -> None:
        self._follower, self._roles = follower, follower.roles
        self._successors = successors
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._writers: dict[str, Generation] = {}  # earlier leaders that accepted writes just now
        self._roles.listeners.append(self._on_role)
        self._on_role()

    async def close(self) -> None:
        """Stop calling."""
        self._roles.listeners.remove(self._on_role)
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    @property
    def writer(self) -> tuple[str, Generation] | None:
        """An address at which another cluster accepts writes, and its generation. Thread-safe."""
        return min(self._writers.copy().items(), default=None)

    @property
    def has_twin(self) -> bool:
        """Whether such a cluster has the origin of this leader: it has forgotten a hand-over."""
        role = self._roles.role
        return role.leads and any(
            writer.origin == role.identity for writer in self._writers.values()
        )

    def _targets(self) -> tuple[str, ...]:
        return announcement_targets(self._roles.role, self._roles.leaders)

    def _on_role(self, *_: object) -> None:
        for address in self._targets():
            if address not in self._tasks:
                self._tasks[address] = asyncio.create_task(self._run(address))

    async def _run(self, address: str) -> None:
        while address in self._targets():
            with suppress(RegattaError):
                link = self._follower.link.to(address)
                try:
                    await self._call_repeatedly(address, link)
                finally:
                    self._writers.pop(address, None)
                    await link.close()
            await asyncio.sleep(limits.follower_retry_s)
        del self._tasks[address]

    async def _call_repeatedly(self, address: str, link: LeaderConnection) -> None:
        while address in self._targets():
            await self._call(address, link)
            for _ in range(follower_rounds):
                await asyncio.sleep(limits.follower_retry_s)
                if self._roles.role.leads:
                    break

    async def _call(self, address: str, link: LeaderConnection) -> None:
        writer = None
        if self._follower.accepts_writes or self._follower.reaches_origin:
            try:
                writer = await self._announce(address, link)
            except FailedPrecondition:  # it is outdated, or has this leader's ID in its chain
                writer = await self._find_writer(link)
        if writer is None:
            self._writers.pop(address, None)
        else:
            self._writers[address] = writer

    async def _announce(self, address: str, link: LeaderConnection) -> Generation | None:
        """Request a stream, from which a leader may learn that it was replaced.

        Return the stream's generation if a cluster with unrelated tables accepts writes there.
        """
        role, (origin, number) = self._roles.role, self._follower.generation
        options = self._follower.options
        is_fit_to_follow = role.leads or not (options.selected.patterns or options.delay_s)
        addresses = options.own_addresses() if is_fit_to_follow else ()
        request = FollowRequest(
            cluster=role.identity if role.leads else b"",
            origin=origin,
            generation=number,
            addresses=addresses[: limits.successor_addresses_max],
            tables=[NO_TABLE],
        )
        first = await first_response(link.follow(request))
        if not (role.leads and self._roles.role.leads):
            return None
        match await self._roles.handle(StreamBegun(role.identity, generation_in(first), b"")):
            case RoleAction.REJECT_RIVAL:
                claim = Successor(cluster=first.path[0])
                await self._successors.note(claim, link.address, is_plausible=True)
            # An operator can remove only an address in the flags.
            case RoleAction.REJECT_UNRELATED if address in self._roles.leaders:
                return generation_in(first) if len(first.path) == 1 else None
        return None

    async def _find_writer(self, link: LeaderConnection) -> Generation | None:
        """Return the generation of a cluster that accepts writes although it has ended."""
        current = self._follower.generation  # has begun before the call
        found = await link.identify()
        theirs = Generation(found.cluster, found.generation or None)
        return theirs if found.accepts_writes and current.is_after(theirs) else None


async def first_response(responses: AsyncGenerator[FollowResponse]) -> FollowResponse:
    """Return the first response of a stream, and close the stream. Raises RegattaError."""
    async with aclosing(responses):
        first = await anext(responses, None)
    if first is None or not first.path:
        raise Unavailable("the stream has ended before its first response")
    return first
