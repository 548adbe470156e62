"""Compares all parts of a table at once, to find the replicas that agree on the whole of it."""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.cluster.replica.opening import nodes_in
from regatta.cluster.replica.replica import Replica
from regatta.tables.consistency.comparer import Comparer
from regatta.tables.consistency.suspects import ComparedRange, PartDigest

retry_s = 0.5  # after the table has rejected an entry, such as during an election


@dataclass(slots=True)
class Agreement:
    """What the parts that were compared so far show."""

    voters: Collection[int]
    # The nodes that agree on every part. They include a majority of the voters, or there are none.
    equal: set[int]
    differing: set[int] = field(default_factory=set)  # the nodes that disagree with them on a part
    silent: set[int] = field(default_factory=set)  # the nodes that sent no digest of some part

    def add(self, part: ComparedRange) -> bytes:
        """Take a part into account, and return its last key; empty if the comparison has ended."""
        self.silent |= self.equal - part.found.keys()
        groups: dict[PartDigest, set[int]] = {}
        for node in self.equal & part.found.keys():
            groups.setdefault(part.found[node], set()).add(node)
        for finding, group in groups.items():
            if finding.digest and 2 * len(group & set(self.voters)) > len(self.voters):
                self.differing |= {node for node, other in part.found.items() if other != finding}
                self.equal = group
                return finding.end
        self.equal = set()
        return b""


async def find_agreement(comparer: Comparer, replica: Replica) -> Agreement:
    """Compare the replicas of a table, and clear the reports about those that agree."""
    members = replica.core.conf_state
    agreement = Agreement(members.voters, set(nodes_in(members)))
    part = await compare_part(comparer, replica, b"", agreement.equal)
    first_index = part.index
    while behind := agreement.add(part):
        part = await compare_part(comparer, replica, behind, agreement.equal)
    comparer.trust(replica, agreement.equal, first_index)
    return agreement


async def compare_part(
    comparer: Comparer, replica: Replica, behind: bytes, nodes: set[int]
) -> ComparedRange:
    """Compare one part, and try again while the digest of one of *nodes* is missing."""
    best = ComparedRange(0, behind)
    for _ in range(limits.compare_tries_max):
        with suppress(RegattaError, TimeoutError):
            part = await comparer.compare_part(replica, behind, nodes)
            if nodes <= part.found.keys():
                return part
            best = max(part, best, key=lambda tried: len(nodes & tried.found.keys()))
        await asyncio.sleep(retry_s)
    return best
