"""Keeps a common time on all nodes of a cluster, regardless of their wall clocks.

Cluster time starts from the wall clock of the catalogue's leader and advances by monotonic clocks.
Each node sends its time to the others. Nodes follow the catalogue's leader; a node that does not
know the time yet follows any node.
"""

from collections.abc import Collection
from typing import Protocol

rate_max = 0.001  # limit on monotonic clock drift, and on the leader's slew rate
differs_ms_max = 10_000  # a larger difference from the wall clock means that one of them is wrong
late_ms_max = 1000  # a message delayed for longer is ignored
doubt_ms_max = 10_000  # how long a node assumes delayed messages before it corrects its own time
first_messages = 3  # needed to set the clock, since a single message may be delayed


class Clock(Protocol):
    """The interface of ClusterClock."""

    offset_ms: int
    is_set: bool

    @property
    def time_ms(self) -> int:
        """The cluster's time."""

    @property
    def steady_ms(self) -> int:
        """The monotonic clock: time since the machine booted."""

    @property
    def machine_ms(self) -> int:
        """The machine's wall clock."""


class ClusterTime:
    """Keeps a node's ClusterClock synchronized."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self._offset_ms = 0.0
        self._set_ms = 0  # monotonic time of the last adjustment
        self._doubted_ms: int | None = None  # monotonic time since which the leader has disagreed
        self._heard_count = 0  # messages received before the clock was set
        self._heard: set[int] = set()  # nodes that have sent messages since the start

    @property
    def is_sure(self) -> bool:
        """Whether this node knows the time and the leader's messages agree with it."""
        return self.clock.is_set and self._doubted_ms is None

    @property
    def ahead_ms(self) -> int:
        """How far cluster time is ahead of the wall clock; negative if it is behind."""
        return self.clock.time_ms - self.clock.machine_ms

    def go_on(self, offset_ms: int, noted_ms: int) -> None:
        """Resume after a process restart, with the clock's saved offset.

        *noted_ms* is the monotonic time at which it was saved. The clock may have drifted since.
        """
        self._offset_ms, self._set_ms = offset_ms, noted_ms
        self._approach(rate_max)
        self.clock.is_set = True

    def lead(self) -> None:
        """Advance by this machine's clocks. Call it regularly while following no other node."""
        self._doubted_ms = None
        if not self.clock.is_set:
            self._set(self.clock.machine_ms - self.clock.steady_ms)
            self.clock.is_set = True
        else:
            self._approach(rate_max / 2)

    def _approach(self, rate: float) -> None:
        """Slew towards the wall clock, unless the wall clock appears to be wrong.

        *rate* limits the slew. Without it, drift would accumulate until key expiry is suspended.
        """
        step_ms = (self.clock.steady_ms - self._set_ms) * rate
        missing_ms = self.clock.machine_ms - self.clock.steady_ms - self._offset_ms
        is_wrong = abs(missing_ms) > differs_ms_max + step_ms
        self._set(self._offset_ms + (0 if is_wrong else max(-step_ms, min(missing_ms, step_ms))))

    def time_to_report(self, others: Collection[int], *, leads: bool) -> int:
        """Return the time to send to *others*, or 0. *leads* means that they follow this node."""
        # A new leader may start from its wall clock only if a majority does not know the time.
        if leads and (
            self.clock.is_set or 2 * len(self._heard.intersection(others)) >= len(others)
        ):
            self.lead()
        return self.clock.time_ms if self.clock.is_set else 0

    def hear(self, node: int, time_ms: int, *, leads: bool) -> None:
        """Handle the time sent by *node*. *leads* means that this node follows it."""
        self._heard.add(node)
        if not time_ms:
            return
        reported_ms = time_ms - self.clock.steady_ms
        if not self.clock.is_set:
            self._set(max(reported_ms, self._offset_ms) if self._heard_count else reported_ms)
            self._heard_count += 1
            self.clock.is_set = self._heard_count >= first_messages
        elif leads:
            self._follow(reported_ms)

    def _follow(self, reported_ms: int) -> None:
        # Messages are delayed, so the latest time received is the best estimate. But allow for
        # this node's clock running faster than the leader's.
        now_ms = self.clock.steady_ms
        least_ms = self._offset_ms - (now_ms - self._set_ms) * rate_max
        if reported_ms < least_ms - late_ms_max:
            if self._doubted_ms is None:
                self._doubted_ms = now_ms
            if now_ms - self._doubted_ms < doubt_ms_max:
                return
            least_ms = reported_ms
        self._doubted_ms = None
        self._set(max(reported_ms, least_ms))

    def _set(self, offset_ms: float) -> None:
        self._offset_ms, self._set_ms = offset_ms, self.clock.steady_ms
        self.clock.offset_ms = round(offset_ms)
