"""Ensures that a read sees data as fresh as the client or the node's settings require."""

import asyncio
import math
import re
from contextlib import suppress
from typing import Protocol

from regatta.base import clock, limits
from regatta.base.durations import parse_duration
from regatta.base.errors import Internal, InvalidArgument, Reason, Unavailable
from regatta.server.api.call_context import Context
from regatta.tables.engine import Engine, Moment, patience_s

min_revision_header = "regatta-min-revision"
max_age_header = "regatta-max-age"
revision_digits_max = 19  # of a 64-bit number
SECONDS = re.compile(r"[0-9]{1,9}(?:\.[0-9]{1,9})?")
END_TO_END = "end-to-end"  # older nodes reject the parameter, so that it is never ignored


class OriginLag(Protocol):
    """What a node knows about the cluster that accepts the writes."""

    def is_local(self, name: bytes) -> bool:
        """Return whether this cluster accepts the writes to a table."""

    def measured_as_of(self, name: bytes) -> float:
        """Return the time up to which this node has all writes to any other table."""

    async def wait_for_beat(self) -> None:
        """Wait until that time may have advanced."""


class Recency:
    """Delays a read until the local replica of the table is fresh enough."""

    def __init__(
        self, engine: Engine, age_s_max: float = 0.0, follower: OriginLag | None = None
    ) -> None:
        """*age_s_max* is the limit for all reads, 0 for none; a client may ask for a lower one."""
        self._engine, self._follower = engine, follower
        self._age_s_max = age_s_max or None

    async def wait_for(self, table: bytes, context: Context, *, linearizable: bool) -> None:
        """Wait until this node has all writes that the response must include."""
        revision, (age_s, is_end_to_end) = min_revision(context), max_age(context)
        if is_end_to_end and age_s is not None:
            await self._wait_for_origin(table, age_s, context)
        if linearizable or age_s == 0:
            await self._engine.catch_up(table)
        elif bounds := [bound for bound in (age_s, self._age_s_max) if bound is not None]:
            await self._catch_up(table, min(bounds), context)
        elif table not in self._engine.tables:
            await self._engine.tables.look_up(table, limits.learn_tables_s_max)
        if revision:
            await self._engine.wait_for_revision(table, revision, context.deadline_s)

    async def _wait_for_origin(self, table: bytes, age_s: float, context: Context) -> None:
        """Wait for all writes that any cluster acknowledged *age_s* ago. Raises Unavailable."""
        follower, now_s = self._follower, clock.monotonic()
        end_s = now_s + patience_s(context.deadline_s) - limits.follower_beat_s
        while follower is not None and (
            not follower.is_local(table) or self._engine.tables.is_followed(table)
        ):
            lag_s = now_s - follower.measured_as_of(table)
            if lag_s <= age_s:
                return
            if lag_s - age_s > limits.revision_wait_s_max or clock.monotonic() > end_s:
                lag = f"{lag_s:.1f} s" if lag_s < math.inf else "unknown"
                raise Unavailable(
                    f"this follower cluster may be missing writes to the table made more than "
                    f"{age_s:g} s ago: its lag is {lag}; use another cluster, or raise "
                    f"{max_age_header}",
                    reason=Reason.STALE_FOLLOWER,
                )
            await follower.wait_for_beat()

    async def wait_until(self, table: bytes, moment: Moment, context: Context) -> None:
        """Wait for a revision or a time that a request names, if this node may be lagging."""
        revision = moment.revision
        if moment.time_ms and moment.time_ms >= self._changed_ms(table):
            await self._engine.catch_up(table)
        if not revision or self._engine.revision_of(table)[0] >= revision:
            return
        if self._engine.tables.is_followed(table):
            await self._engine.wait_for_revision(table, revision, context.deadline_s)
        else:
            await self._engine.catch_up(table)

    async def wait_for_view(self, table: bytes, moment: Moment, context: Context) -> None:
        """Wait until a table can be read at a moment. Raises OutOfRange for a lost revision."""
        await self.wait_until(table, moment, context)
        self._engine.check_not_skipped(table, moment.revision)

    def _changed_ms(self, table: bytes) -> int:
        """Return the time of the last change that this node has of a table; 0 if unknown."""
        with self._engine.snapshot() as snapshot:
            found = snapshot.find(table)
        return found.era.changed_ms if found else 0

    async def _catch_up(self, table: bytes, age_s: float, context: Context) -> None:
        """Wait until this node has all writes acknowledged *age_s* ago. Raises Unavailable."""
        try:
            async with asyncio.timeout(patience_s(context.deadline_s)):
                await self._engine.catch_up(table, age_s)
                return
        except TimeoutError:
            cause = "the table's leader did not respond in time"
        except (Internal, Unavailable) as error:
            cause = str(error)
        bound = max_age_header if age_s != self._age_s_max else "--api.max-read-age"
        raise Unavailable(
            f"this node may be missing writes to the table made more than {age_s:g} s ago: "
            f"{cause}; use another node, or raise {bound}",
            reason=Reason.STALE_NODE,
        )


def min_revision(context: Context) -> int:
    """Return the revision that the response must include, 0 for any. Raises InvalidArgument."""
    text = context.metadata(min_revision_header)
    if text is None:
        return 0
    if not (text.isascii() and text.isdigit() and len(text) <= revision_digits_max):
        raise InvalidArgument(f"{min_revision_header} must be a revision, got {text!r:.40}")
    return int(text)


def max_age(context: Context) -> tuple[float | None, bool]:
    """Return the maximum age that the client accepts, or None, and whether it spans clusters.

    Raises InvalidArgument.
    """
    text = context.metadata(max_age_header)
    if text is None:
        return None, False
    age, semicolon, parameter = text.partition(";")
    age = age.rstrip(" ")
    with suppress(ValueError):
        age_s = float(age) if SECONDS.fullmatch(age) else parse_duration(age)
        if age_s >= 0 and (not semicolon or parameter.lstrip(" ") == END_TO_END):
            return age_s, bool(semicolon)
    raise InvalidArgument(
        f"{max_age_header} must be a number of seconds or a duration, such as 5 or 300ms, "
        f"got {text!r:.40}",
        reason=Reason.INVALID_MAX_AGE,
    )
