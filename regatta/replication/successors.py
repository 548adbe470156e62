"""Handles the news that a later generation has replaced the cluster that accepts the writes.

A leader tells its former leader (`announcing`), and each follower passes the news on in its
reports. It cannot be verified, so only a subject with the failover permission makes a cluster step
down.
"""

import logging
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import RegattaError
from regatta.pb.following_pb2 import Successor
from regatta.pb.members_pb2 import SWITCHOVERS
from regatta.replication.follower_node import Follower
from regatta.replication.roles.events import Superseded
from regatta.replication.roles.role import Generation, RoleState
from regatta.tables.engine import Engine
from regatta.tables.history.epochs import are_rivals, first_id

log = logging.getLogger("regatta.following")

HAS_SUCCESSOR = (
    "a follower was promoted to replace this cluster, and writes made here do not reach it: "
    "start all nodes here with its address as --replication.leader-address"
)
HAS_RIVAL = (
    "another cluster was promoted too, and both accept writes: run `regatta replication promote "
    "--force` at the one that is to continue, and then rewind the other"
)
HAS_FORGOTTEN = (
    "this cluster has lost the record of a switchover, and both it and its successor accept "
    "writes: run `regatta replication promote --force` at the successor, and then start all nodes "
    "here with its address as --replication.leader-address"
)
STEPPED_DOWN = (
    "a follower was promoted to replace this cluster, which no longer accepts writes: "
    "run `regatta replication rewind` here"
)
UNTRUSTED_SUCCESSOR = (
    "ignoring the claim of %s that another cluster has replaced this one: only a subject with "
    "failover, read or admin permission on all tables can announce that. Check `regatta "
    "replication status` at the caller"
)
claim_warning_interval_s = 600.0  # a rejected follower retries every second


class Successors:
    """The latest news of a promotion. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Follower) -> None:
        self._engine, self._follower = engine, follower
        self._claim, self._claimed_s = Successor(), 0.0
        self._next_warning_s = 0.0  # about an ignored claim, on the monotonic clock

    def _is_news(self, claim: Successor) -> bool:
        known = self._follower.generation
        return generation_of(claim).is_after(known) or are_rivals(claim.cluster, known.origin)

    @property
    def claim(self) -> Successor | None:
        """The cluster that was recently said to replace or rival the origin. Thread-safe."""
        is_recent = clock.monotonic() < self._claimed_s + limits.successor_claim_s
        return claim if is_recent and self._is_news(claim := self._claim) else None

    @property
    def has_rival(self) -> bool:
        """Whether this leader and another were promoted in place of the same one. Thread-safe."""
        claim, role = self.claim, self._follower.roles.role
        return claim is not None and role.leads and are_rivals(claim.cluster, role.identity)

    @property
    def notice(self) -> str:
        """A warning if this cluster accepts writes although another was promoted. Thread-safe."""
        if (claim := self.claim) is None or not self._follower.accepts_writes:
            return ""
        if claim.cluster == self._follower.origin:
            return HAS_FORGOTTEN
        return HAS_RIVAL if self.has_rival else HAS_SUCCESSOR

    async def note(self, claim: Successor, caller: str, *, is_plausible: bool) -> None:
        """Handle a caller's claim. Unless it *is_plausible* or trusted, it is only logged."""
        if claim.is_trusted and self._follower.problem and self._engine.peers.all_have(SWITCHOVERS):
            await self._step_down(claim, caller)
        if not self._is_news(claim):
            return
        if claim.is_trusted or is_plausible:
            self._remember(claim, caller)
        elif self._follower.accepts_writes and clock.monotonic() >= self._next_warning_s:
            self._next_warning_s = clock.monotonic() + claim_warning_interval_s
            log.warning(UNTRUSTED_SUCCESSOR, caller)

    def _remember(self, claim: Successor, caller: str) -> None:
        was_known, known = bool(self.notice), self.claim
        is_later = known is None or generation_of(claim).is_after(generation_of(known))
        if claim.is_trusted or is_later or not self._claim.is_trusted:
            self._claim, self._claimed_s = claim, clock.monotonic()
        if self.notice and not was_known:
            log.error("%s (reported by %s)", self.notice, caller)

    async def _step_down(self, claim: Successor, caller: str) -> None:
        """Stop accepting writes and follow the successor, if the claim is new."""
        roles = self._follower.roles
        before = roles.role.state
        with suppress(RegattaError):  # the caller repeats its claim
            await roles.handle(Superseded(generation_of(claim), tuple(claim.addresses), first_id()))
        if roles.role.state is RoleState.REPLACED is not before:
            log.error("%s (reported by %s)", STEPPED_DOWN, caller)


def generation_of(claim: Successor) -> Generation:
    """Return the generation that a claim names."""
    return Generation(claim.cluster, claim.generation or None)
