"""Lets clients that have just received a response add their next writes to the pending batch.

Otherwise, clients that write one key after another form two groups that take turns, and each
group pays for its own sync and transaction.
"""

responses_min = 8  # for fewer, another iteration of the event loop costs more than it saves
polls_max = 3


class BatchWait:
    """Decides how often the event loop polls its connections before the next batch begins."""

    __slots__ = ("_expected_count", "_polls_left", "_seen_count")

    def __init__(self, expected_count: int) -> None:
        """*expected_count* is the number of writes that were in flight before the responses."""
        self._expected_count = expected_count
        self._polls_left = polls_max
        self._seen_count: int | None = None

    def needs_poll(self, count: int) -> bool:
        """Return whether more writes are likely to arrive, now that *count* are in flight."""
        has_stalled = self._seen_count is not None and count <= self._seen_count
        if has_stalled or count >= self._expected_count or not self._polls_left:
            return False
        self._seen_count = count
        self._polls_left -= 1
        return True
