"""Briefly delays TTL renewals while many are arriving, so that they share a sync."""

import asyncio
from collections.abc import Callable

from regatta.base import clock, limits
from regatta.cluster.replica._pending import PendingWrite
from regatta.cluster.replica.replica import Replica

gap_s_max = limits.renewal_hold_s_max / 2  # maximum gap between the renewals of a stream
stream_count_min = 20  # consecutive renewals that count as a stream
pause_s = 2.0  # how long batching is suspended after it only made clients wait


class RenewalBatcher:
    """Batches the renewals of all tables. Call its methods on the event loop's thread.

    Sessions renew their keys independently, so each renewal would need its own sync. If renewals
    stop arriving while some are held, clients are waiting for responses and batching gains nothing.
    """

    def __init__(self, schedule: Callable[[Replica], None]) -> None:
        """*schedule* is called with a replica that has new proposals."""
        self._schedule = schedule
        self._held: dict[Replica, list[PendingWrite]] = {}
        self._timer: asyncio.TimerHandle | None = None  # while any are held
        self._last_s = 0.0  # when the last renewal arrived
        self._stream_count = 0
        self._paused_until_s = 0.0

    def hold(self, replica: Replica, write: PendingWrite) -> bool:
        """Hold a renewal to propose it later. If this returns False, the caller proposes it."""
        now_s = clock.monotonic()
        self._stream_count = self._stream_count + 1 if now_s - self._last_s < gap_s_max else 1
        self._last_s = now_s
        if self._timer is None:
            if self._stream_count < stream_count_min or now_s < self._paused_until_s:
                return False
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(limits.renewal_hold_s_max, self.release)
        self._held.setdefault(replica, []).append(write)
        return True

    def release(self) -> None:
        """Propose all held renewals."""
        if self._timer is None:
            return
        self._timer.cancel()
        held, self._held, self._timer = self._held, {}, None
        if (now_s := clock.monotonic()) - self._last_s > gap_s_max:
            self._paused_until_s = now_s + pause_s
        for replica, writes in held.items():
            replica.proposed.extend(writes)
            self._schedule(replica)
