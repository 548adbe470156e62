"""Determines which replicas of a table differ, from the digests of its parts."""

from collections.abc import Collection, Container
from dataclasses import dataclass, field
from typing import NamedTuple

from regatta.base import limits

every_key = b"\xff" * (limits.key_bytes_max + 1)  # greater than any key


class PartDigest(NamedTuple):
    """A node's digest of a part of a table."""

    digest: int  # 0 if the part is damaged
    end: bytes  # the last key, empty at the end of the table


@dataclass(slots=True)
class ComparedRange:
    """A part of a table as of one log entry, and each node's digest of it."""

    index: int
    behind: bytes  # the part begins after this key
    voters: Collection[int]
    found: dict[int, PartDigest] = field(default_factory=dict)  # by node
    is_evaluated: bool = False  # further digests are late

    @property
    def end(self) -> bytes:
        """The last key that any node has in this part."""
        return max(result.end or every_key for result in self.found.values())

    def outliers(self) -> set[int]:
        """Return the nodes that differ from the majority, or all nodes if there is no majority."""
        groups = self.groups(self.found.keys())
        is_disputed = len(groups) > 1
        right = (group for group in groups.values() if not is_disputed or self.is_majority(group))
        return self.found.keys() - next(right, set())

    def groups(self, nodes: Collection[int]) -> dict[PartDigest, set[int]]:
        """Group *nodes* by their digests, without those that have none or are damaged."""
        groups: dict[PartDigest, set[int]] = {}
        for node, finding in self.found.items():
            if finding.digest and node in nodes:
                groups.setdefault(finding, set()).add(node)
        return groups

    def is_majority(self, nodes: set[int]) -> bool:
        """Return whether *nodes* can outvote the others.

        Learners have no vote, since they may all have copied one wrong replica. A single voter
        needs a learner that agrees, since nothing else shows that the voter is right.
        """
        return len(nodes) > 1 and 2 * len(nodes.intersection(self.voters)) > len(self.voters)

    def unlike(self, node: int) -> set[int]:
        """Return the nodes whose digest differs from that of *node*."""
        own = self.found[node].digest
        return {other for other, result in self.found.items() if result.digest != own}


class Suspects:
    """The nodes whose replica of a table differs."""

    def __init__(self) -> None:
        self.ends: dict[int, bytes] = {}  # by node: end of the last part in which it differed
        self._index = 0  # log index of the newest part
        self._trusted_at: dict[int, int] = {}  # by node: log index at which it matched again
        self._reported: set[frozenset[int]] = set()  # the sets of nodes that were reported

    def evaluate(self, part: ComparedRange, members: Container[int]) -> bool:
        """Compare the digests of *part*; return whether they show a new difference.

        Nodes without a digest keep their state while they are *members*. A replica is trusted again
        once the part where it last differed matches another replica, since the round has covered
        all earlier parts.
        """
        part.is_evaluated = True
        self.ends = {node: end for node, end in self.ends.items() if node in members}
        if len(part.found) < 2:
            return False
        right = part.found.keys() - part.outliers()
        outliers = {node for node in part.outliers() if part.index >= self._trusted_at.get(node, 0)}
        self.ends.update(dict.fromkeys(outliers, part.end))
        if part.index >= self._index and len(right) > 1:
            self._index = part.index
            for node in right & self.ends.keys():
                if part.behind < self.ends[node] <= part.end:
                    self.trust(node, part.index)
        if not self.ends:
            self._reported.clear()
        is_new = bool(outliers) and outliers not in self._reported
        self._reported.add(frozenset(outliers))
        return is_new

    def trust(self, node: int, index: int) -> None:
        """Record that a replica matches as of a log index, whatever earlier parts have shown."""
        self.ends.pop(node, None)
        self._trusted_at[node] = max(index, self._trusted_at.get(node, 0))
