"""Selects tables by name or pattern."""

from collections.abc import Iterable


class TablePatterns:
    """Table names in which * matches any bytes. Matching takes linear time."""

    def __init__(self, patterns: Iterable[bytes] = ()) -> None:
        self.patterns = tuple(patterns)
        self._names = frozenset(pattern for pattern in self.patterns if b"*" not in pattern)
        self._parts = [pattern.split(b"*") for pattern in self.patterns if b"*" in pattern]

    def __contains__(self, name: bytes) -> bool:
        """Return whether any pattern matches a name."""
        return name in self._names or any(matches(parts, name) for parts in self._parts)

    def selects(self, name: bytes) -> bool:
        """Return whether a pattern matches a name, or there are no patterns."""
        return not self.patterns or name in self


def matches(parts: list[bytes], name: bytes) -> bool:
    """Return whether a name consists of the *parts* of a pattern, with anything between them."""
    first, *middle, last = parts
    at, end = len(first), len(name) - len(last)
    if at > end or not (name.startswith(first) and name.endswith(last)):
        return False
    for part in middle:
        if (found := name.find(part, at, end)) < 0:
            return False
        at = found + len(part)
    return True
