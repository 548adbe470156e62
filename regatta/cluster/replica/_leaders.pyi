from typing import Self, final

from typing_extensions import Buffer, disjoint_base

@disjoint_base
class Leaders:
    """Term, leader and data age of every group. Updates and native reads use the same thread."""

    def set(self, group: int, term: int, node: int, may_lag: bool = False) -> bool:
        """Set the term and leader of *group* (nonzero). *node* is 0 if no leader is known.

        *may_lag* means that this node may lack acknowledged writes. Return whether anything
        changed.
        """
    def note_current(self, group: int, time_ns: int) -> None:
        """Record that all writes acknowledged at *time_ns* (CLOCK_BOOTTIME) are applied here."""
    def is_current(self, group: int, since_ns: int) -> bool:
        """Return whether all writes acknowledged at *since_ns* (CLOCK_BOOTTIME) are applied."""
    def confirmed_ns(self, group: int) -> int:
        """Return the latest time that was passed to `note_current`, 0 if there is none."""
    @property
    def age_ns_max(self) -> int:
        """The maximum age of the data that native handlers return; 0 for no limit."""
    def bound_age(self, seconds: float) -> None:
        """Set the maximum data age for handlers created from now on."""
    def get(self, group: int) -> tuple[int, int]:
        """Return a group's (term, leader), or zeroes for an unknown group."""
    def share(self, memory: Buffer) -> None:
        """Copy everything to *memory*, for SharedLeaders, now and after each change.

        *memory* must be a zeroed buffer of unsigned 64-bit integers. Groups that do not fit are
        omitted.
        """

@final
class SharedLeaders(Leaders):
    """Read-only, single-threaded view of what another process publishes with Leaders.share()."""

    def __new__(cls, memory: Buffer) -> Self: ...
