"""Builds log lines about a topic's consumer lag. This module uses no clock."""

from dataclasses import dataclass

period_s = 5.0  # between two log lines about a topic that is behind
behind_s_min = 2.0  # a topic is behind if the remaining records would take longer
behind_records_min = 1_000
unknown = -1  # the lag, while it is not known


@dataclass
class CatchUp:
    """The progress of one topic."""

    begin_s: float  # when the topic began to catch up
    begin_count: int = 0  # records read before that
    catching_up: bool = True
    last_s: float = 0.0
    last_count: int = 0

    def __post_init__(self) -> None:
        self.last_s, self.last_count = self.begin_s, self.begin_count

    def line(self, now_s: float, count: int, lag: int) -> str:
        """Return a line for the log, or "" if there is nothing new.

        *count* is the number of records read so far, and *lag* the number remaining, or `unknown`.
        """
        elapsed_s = now_s - self.last_s
        if elapsed_s < period_s and not (self.catching_up and lag == 0):
            return ""
        rate = (count - self.last_count) / elapsed_s if elapsed_s > 0 else 0.0
        self.last_s, self.last_count = now_s, count
        if lag == unknown:
            return ""
        is_behind = lag > max(behind_records_min, behind_s_min * rate)
        if self.catching_up and not is_behind:
            self.catching_up = False
            return self._finished(now_s, count)
        if is_behind and not self.catching_up:
            self.catching_up, self.begin_s, self.begin_count = True, now_s, count
        return f"{rate:,.0f} records/s, {lag:,} behind, {remaining(lag, rate)}" if is_behind else ""

    def _finished(self, now_s: float, count: int) -> str:
        records, elapsed_s = count - self.begin_count, now_s - self.begin_s
        if not records:
            return "up to date"
        rate = f" ({records / elapsed_s:,.0f} records/s)" if elapsed_s > 0 else ""
        return f"caught up: {records:,} records in {duration(elapsed_s)}{rate}"


def remaining(lag: int, rate: float) -> str:
    """Describe the time needed for *lag* records at *rate* records/s."""
    return f"caught up in about {duration(lag / rate)}" if rate > 0 else "stalled"


def duration(seconds: float) -> str:
    """Return a human-readable duration."""
    if seconds < 60:
        return f"{seconds:.1f} s"
    if seconds < 5_400:
        return f"{seconds / 60:.1f} min"
    return f"{seconds / 3_600:.1f} h"
