"""Compares all parts of a table at once, to find the replicas that agree on the whole of it."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.cluster.replica.opening import nodes_in
from regatta.cluster.replica.replica import Replica
from regatta.tables.consistency.comparer import Comparer
from regatta.tables.consistency.suspects import ComparedRange

retry_s = 0.5  # after the table has rejected an entry, such as during an election


@dataclass(slots=True)
class Agreement:
    """What the parts that were compared so far show."""

    # The nodes that agree on every part. They are a majority, or there are none.
    equal: set[int]
    differing: set[int] = field(default_factory=set)  # the nodes that disagree with them on a part
    silent: set[int] = field(default_factory=set)  # the nodes that sent no digest of some part

    def add(self, part: ComparedRange) -> bytes:
        """Take a part into account, and return its last key; empty if the comparison has ended."""
        self.silent |= self.equal - part.found.keys()
        for finding, group in part.groups(self.equal).items():
            if part.is_majority(group):
                self.differing |= {node for node, other in part.found.items() if other != finding}
                self.equal = group
                return finding.end
        self.equal = set()
        return b""


async def find_agreement(comparer: Comparer, replica: Replica) -> Agreement:
    """Compare the replicas of a table, and clear the reports about those that agree."""
    agreement = Agreement(set(nodes_in(replica.core.conf_state)))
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
    best = ComparedRange(0, behind, replica.core.conf_state.voters)
    for _ in range(limits.compare_tries_max):
        with suppress(RegattaError, TimeoutError):
            part = await comparer.compare_part(replica, behind, nodes)
            if nodes <= part.found.keys():
                return part
            best = max(part, best, key=lambda tried: len(nodes & tried.found.keys()))
        await asyncio.sleep(retry_s)
    return best
