"""Keeps one time on all nodes of a cluster, whatever their machines' clocks say.

It begins with the clock of the machine that leads the catalogue, and goes on by clocks that count
from a machine's start, which nobody sets. Each node tells the others its time. They follow the one
that leads the catalogue; who doesn't know the time yet follows anybody.
"""

from collections.abc import Collection
from typing import Protocol

rate_max = 0.001  # of the differences in speed of steady clocks, and of what the leader adds
differs_ms_max = 10_000  # from a machine's clock: if it is more, one of the two is wrong
late_ms_max = 1000  # a message that was longer on its way tells nothing
doubt_ms_max = 10_000  # for so long a node takes messages for late, rather than its time for wrong
first_messages = 3  # one alone may have been late


class Clock(Protocol):
    """What ClusterClock is; see there."""

    offset_ms: int
    is_set: bool

    @property
    def time_ms(self) -> int:
        """The cluster's time."""

    @property
    def steady_ms(self) -> int:
        """The time since the machine was started."""

    @property
    def machine_ms(self) -> int:
        """The machine's clock."""


class ClusterTime:
    """Sets the clock of a node."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self._offset_ms = 0.0
        self._set_ms = 0  # when it was set, by the steady clock, as is the next one
        self._doubted_ms: int | None = None  # since when messages have contradicted this node
        self._heard_count = 0  # messages before this node knew the time
        self._heard: set[int] = set()  # nodes that have sent messages since the start

    @property
    def is_sure(self) -> bool:
        """Whether this node knows the time, and no other one contradicts it."""
        return self.clock.is_set and self._doubted_ms is None

    @property
    def ahead_ms(self) -> int:
        """By how much the time is ahead of the machine's clock; negative if it is behind."""
        return self.clock.time_ms - self.clock.machine_ms

    def go_on(self, offset_ms: int, noted_ms: int) -> None:
        """Go on as before a restart of this process, with the offset that the clock had.

        *noted_ms* is the steady clock's time then: since then it may have run too fast or slowly.
        """
        self._offset_ms, self._set_ms = offset_ms, noted_ms
        self._approach(rate_max)
        self.clock.is_set = True

    def lead(self) -> None:
        """Go on by this machine's clocks; to be called regularly where no node is followed."""
        self._doubted_ms = None
        if not self.clock.is_set:
            self._set(self.clock.machine_ms - self.clock.steady_ms)
            self.clock.is_set = True
        else:
            self._approach(rate_max / 2)

    def _approach(self, rate: float) -> None:
        """Go towards the machine's clock, unless that is wrong.

        *rate* limits how fast that is. Small differences would add up, until no pair expires.
        """
        step_ms = (self.clock.steady_ms - self._set_ms) * rate
        missing_ms = self.clock.machine_ms - self.clock.steady_ms - self._offset_ms
        is_wrong = abs(missing_ms) > differs_ms_max + step_ms
        self._set(self._offset_ms + (0 if is_wrong else max(-step_ms, min(missing_ms, step_ms))))

    def tell(self, others: Collection[int], *, leads: bool) -> int:
        """Return the time to tell the *others*, 0 for none; *leads* says that they follow it."""
        # A new leader may only begin with its machine's clock if a majority knows no time.
        if leads and (
            self.clock.is_set or 2 * len(self._heard.intersection(others)) >= len(others)
        ):
            self.lead()
        return self.clock.time_ms if self.clock.is_set else 0

    def hear(self, node: int, time_ms: int, *, leads: bool) -> None:
        """Take the time that another node has told; *leads* says that this one follows it."""
        self._heard.add(node)
        if not time_ms:
            return
        told_ms = time_ms - self.clock.steady_ms
        if not self.clock.is_set:
            self._set(max(told_ms, self._offset_ms) if self._heard_count else told_ms)
            self._heard_count += 1
            self.clock.is_set = self._heard_count >= first_messages
        elif leads:
            self._follow(told_ms)

    def _follow(self, told_ms: int) -> None:
        # Messages take time, so that the latest of the times that they tell is the best one. But
        # this node's clock may be faster than the leader's.
        now_ms = self.clock.steady_ms
        least_ms = self._offset_ms - (now_ms - self._set_ms) * rate_max
        if told_ms < least_ms - late_ms_max:
            if self._doubted_ms is None:
                self._doubted_ms = now_ms
            if now_ms - self._doubted_ms < doubt_ms_max:
                return
            least_ms = told_ms
        self._doubted_ms = None
        self._set(max(told_ms, least_ms))

    def _set(self, offset_ms: float) -> None:
        self._offset_ms, self._set_ms = offset_ms, self.clock.steady_ms
        self.clock.offset_ms = round(offset_ms)
