from typing import Self, final

from typing_extensions import Buffer, disjoint_base

@disjoint_base
class Leaders:
    """Term, leader and age of every group. The thread that sets them also reads natively."""

    def set(self, group: int, term: int, node: int, may_lag: bool = False) -> bool:
        """Set term and leader of *group*, which is not 0; *node* is 0 if no leader is known.

        *may_lag* says that this node may lack acknowledged writes. Returns whether anything of this
        is new.
        """
    def note_current(self, group: int, time_ns: int) -> None:
        """Note that all writes acknowledged at *time_ns*, on CLOCK_BOOTTIME, are applied here."""
    def is_current(self, group: int, since_ns: int) -> bool:
        """Return whether this node has applied all writes acknowledged at *since_ns*, likewise."""
    def confirmed_ns(self, group: int) -> int:
        """Return the latest time that was passed to `note_current`, 0 if there is none."""
    @property
    def age_ns_max(self) -> int:
        """The maximum age of the data of native answers, 0 for no limit."""
    def bound_age(self, seconds: float) -> None:
        """Limit the age of the data for handlers that are made from now on."""
    def get(self, group: int) -> tuple[int, int]:
        """Return (term, leader) of a group, zeroes if nothing is known of it."""
    def share(self, memory: Buffer) -> None:
        """Copy everything to *memory*, for SharedLeaders, now and after each change.

        *memory* is of unsigned 64-bit numbers, all zeroes so far. Groups that it has no room for
        are left out.
        """

@final
class SharedLeaders(Leaders):
    """What another process shares by Leaders.share(), for one thread."""

    def __new__(cls, memory: Buffer) -> Self: ...
