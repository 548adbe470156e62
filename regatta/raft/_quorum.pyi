from collections.abc import Collection, Mapping
from enum import IntEnum

class VoteResult(IntEnum):
    """The result of an election."""

    PENDING = 0
    LOST = 1
    WON = 2

def committed_index(
    incoming: Collection[int], outgoing: Collection[int], acknowledged: Mapping[int, int]
) -> int:
    """Return the highest index that a majority of each half has acknowledged.

    *incoming* and *outgoing* are voters' ids; a half without voters never blocks, and without any
    voter the result is 2**64 - 1. Voters that are not in *acknowledged* have acknowledged nothing.
    """

def vote_result(
    incoming: Collection[int], outgoing: Collection[int], votes: Mapping[int, bool]
) -> VoteResult:
    """Return the result of *votes* (True means granted). Missing voters have not responded yet.

    The vote is won if both halves are won, and lost if either is lost. An empty half counts as won.
    """
