from typing import NamedTuple, Self, final

from regatta.storage._env import Environment

class ScrubFinding(NamedTuple):
    """Damage that was found in two snapshots in a row."""

    page: int
    what: str
    tables: tuple[int, int]  # first and last id of those that may lack pairs or have wrong ones
    in_free_list: bool  # no pair is lost yet, and the check at the next start repairs it

class Slice(NamedTuple):
    """The result of a slice."""

    pages: int
    finding: ScrubFinding | None
    is_last: bool  # of its round

@final
class Scrub:
    """Checks the pages of an environment in endless rounds, for one thread.

    It verifies the checksum of each page, the bounds of its keys, the checksum of each pair, and
    the counts of each table that has not changed meanwhile.
    """

    def __new__(cls, environment: Environment) -> Self: ...
    def run_slice(self, slice_bytes: int) -> Slice:
        """Check about *slice_bytes* bytes, without the GIL.

        Raises Internal if that is not possible, for example if no reader slot is free.
        """
