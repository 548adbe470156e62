"""Handles the news that a cluster was promoted in place of the one that accepts the writes.

A promoted cluster tells its former leader, and each follower passes the news on in its reports. The
news cannot be verified, so only a subject with the failover permission makes a cluster step down.
"""

import logging
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import RegattaError
from regatta.pb.following_pb2 import Successor
from regatta.pb.members_pb2 import SWITCHOVERS, ClusterRole
from regatta.replication.follower_node import Follower
from regatta.replication.roles import mark_replaced, settle
from regatta.tables.engine import Engine
from regatta.tables.history.epochs import are_rivals, replaces

log = logging.getLogger("regatta.following")

HAS_SUCCESSOR = (
    "a follower was promoted to replace this cluster, and writes made here do not reach it: "
    "start all nodes here with its address as --replication.leader-address"
)
HAS_RIVAL = (
    "another cluster was promoted too, and both accept writes: run `regatta replication promote "
    "--force` at the one that is to continue, and then rewind the other"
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

    @property
    def claim(self) -> Successor | None:
        """The cluster that was recently said to replace or rival the origin. Thread-safe."""
        is_recent = clock.monotonic() < self._claimed_s + limits.successor_claim_s
        claim, origin = self._claim, self._follower.origin
        is_news = replaces(claim.cluster, origin) or are_rivals(claim.cluster, origin)
        return claim if is_recent and is_news else None

    @property
    def notice(self) -> str:
        """A warning if this cluster accepts writes although another was promoted. Thread-safe."""
        claim, follower = self.claim, self._follower
        if claim and follower.accepts_writes and replaces(claim.cluster, follower.origin):
            return HAS_SUCCESSOR
        return HAS_RIVAL if follower.has_rival else ""

    async def note(self, claim: Successor, caller: str, *, is_plausible: bool) -> None:
        """Handle a caller's claim. Unless it *is_plausible* or trusted, it is only logged."""
        follower, role = self._follower, self._engine.tables.role
        if are_rivals(claim.cluster, follower.origin):
            if claim.is_trusted or is_plausible:
                self._claim, self._claimed_s = claim, clock.monotonic()
                follower.note_rival()
        elif not replaces(claim.cluster, follower.origin):
            is_replaced = role is not None and role.kind == ClusterRole.REPLACED
            if is_replaced and claim.cluster == follower.origin and follower.problem:
                await self._step_down(claim)  # the first news may have had no addresses
        elif claim.is_trusted or is_plausible:
            was_known, known = bool(self.notice), self.claim
            is_outranked = (
                known is not None
                and known.is_trusted
                and not replaces(claim.cluster, known.cluster)
            )
            if claim.is_trusted or not is_outranked:
                self._claim, self._claimed_s = claim, clock.monotonic()
            if follower.accepts_writes and await self._step_down(claim):
                log.error("%s (reported by %s)", STEPPED_DOWN, caller)
            elif self.notice and not was_known:
                log.error("%s (reported by %s)", self.notice, caller)
        elif follower.accepts_writes and clock.monotonic() >= self._next_warning_s:
            self._next_warning_s = clock.monotonic() + claim_warning_interval_s
            log.warning(UNTRUSTED_SUCCESSOR, caller)

    async def _step_down(self, claim: Successor) -> bool:
        """Stop accepting writes and follow the successor, if the claim is trusted and new."""
        engine, role = self._engine, self._engine.tables.role
        if not (claim.is_trusted and engine.peers.all_have(SWITCHOVERS)):
            return False
        if role and role.origin == claim.cluster and set(claim.addresses) <= set(role.addresses):
            return False
        with suppress(RegattaError):  # the caller repeats its claim
            local = self._follower.options.local_tables
            await mark_replaced(engine, claim.cluster, claim.addresses, local)
            await settle(engine)
            return True
        return False
