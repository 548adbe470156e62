from typing import NamedTuple, Self, final

from regatta.storage._env import Environment

class ScrubFinding(NamedTuple):
    """Damage that was found in two snapshots in a row."""

    page: int
    what: str
    tables: tuple[int, int]  # first and last id of tables that may have missing or wrong keys
    in_free_list: bool  # no key is lost yet, and the check at the next startup repairs it
    in_history: bool = False  # in the undo records or tombstones; `tables` does not apply

class Slice(NamedTuple):
    """The result of a slice."""

    pages: int
    finding: ScrubFinding | None
    is_last: bool  # this slice ended the round

@final
class Scrub:
    """Checks the pages of an environment in repeated rounds. Not thread-safe.

    It verifies each page's checksum and key bounds, each record's checksum, and the counts of each
    table that has not changed during the check.
    """

    def __new__(cls, environment: Environment) -> Self: ...
    def run_slice(self, slice_bytes: int) -> Slice:
        """Check about *slice_bytes* bytes, without the GIL.

        Raises Internal if that is not possible, for example if no reader slot is free.
        """
