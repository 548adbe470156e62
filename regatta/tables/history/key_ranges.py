"""Compares and merges ranges of keys."""

from collections.abc import Iterable
from typing import NamedTuple

from regatta.base import limits

Keys = tuple[bytes, bytes]  # key and range_end, as in a RangeRequest
NO_END = b"\0"
ALL_KEYS = b"\0", NO_END
ABOVE_ALL_KEYS = b"\xff" * (limits.key_bytes_max + 1)


class Span(NamedTuple):
    """The keys from `low` up to `high`, which is excluded."""

    low: bytes
    high: bytes

    @classmethod
    def of(cls, key: bytes, range_end: bytes) -> "Span":
        """Return the keys that a request selects."""
        return cls(key, ABOVE_ALL_KEYS if range_end == NO_END else range_end or key + b"\0")

    @property
    def range_end(self) -> bytes:
        """The upper bound, as a request has it."""
        return NO_END if self.high == ABOVE_ALL_KEYS else self.high

    def overlaps(self, other: "Span") -> bool:
        """Return whether a key can be in both spans."""
        return max(self.low, other.low) < min(self.high, other.high)


def common_prefix_size(span: Span) -> int:
    """Return the number of leading bytes in which the ends of a span agree."""
    differing = (at for at, (low, high) in enumerate(zip(*span, strict=False)) if low != high)
    return next(differing, min(map(len, span)))


def covering(spans: Iterable[Span], count_max: int) -> list[Span]:
    """Merge *spans* into at most *count_max*, by closing the gaps between similar keys."""
    first, *others = sorted(spans)
    high, gaps = first.high, []
    for span in others:
        if span.low > high:
            gaps.append(Span(high, span.low))
        high = max(high, span.high)
    gaps.sort(key=common_prefix_size)
    kept = sorted(gaps[: count_max - 1])
    lows, highs = [first.low, *(gap.high for gap in kept)], [*(gap.low for gap in kept), high]
    return list(map(Span, lows, highs))
