import os
from typing import NamedTuple, final

from regatta.base.measure import Histogram
from regatta.storage._damage import Damage

READERS_FULL: int  # the errno of an OSError when all reader slots are taken
MAP_BYTES: int  # address space of environments opened from now on, not disk space

@final
class Environment:
    """An LMDB environment with two databases, ``data`` and ``meta``.

    With *checkpointed*, commits are not synced: after a power cut or a crash, the environment is
    restored to the newest checkpoint. With *read_only*, it must be open in another process, which
    has checked it; *damage* is that process's Damage. Raises StartError if the environment cannot
    be opened or is damaged.
    """

    def __init__(
        self,
        path: str | os.PathLike[str],
        *,
        checkpointed: bool = False,
        read_only: bool = False,
        damage: Damage | None = None,
    ) -> None: ...
    @property
    def damage(self) -> Damage:
        """The tables in which damage was found."""
    @property
    def path(self) -> str: ...
    def close(self) -> None:
        """Close the environment, now or when its last reader ends. Writers must have stopped."""
    def create_history(self) -> None: ...
    def checkpoint(self) -> None:
        """Make everything committed so far survive a power cut or a crash.

        Call from one thread at a time; others may commit meanwhile. Raises OSError on failure, and
        may be retried unless a sync has failed.
        """
    def read_checkpoint(self, key: bytes) -> bytes | None:
        """Return the bytes stored under *key* in ``meta`` as of the newest checkpoint, or None.

        Only call this from the checkpoint thread.
        """
    def free_dead_readers(self) -> int:
        """Free the slots of readers whose processes have died, and return their number."""
    def read_meta(self, key: bytes) -> bytes | None:
        """Return the bytes stored under *key* in ``meta``, or None."""
    def write_meta(self, pairs: dict[bytes, bytes]) -> None:
        """Store all items of *pairs* in ``meta`` in one transaction, synced or checkpointed."""
    @property
    def entry_count(self) -> int:
        """Return the number of records in ``data``."""
    def free_page_count(self) -> int:
        """Return the number of pages in the file that are free, now or soon.

        Pages that the newest checkpoint needs are not counted.
        """
    def hole_bytes(self) -> int:
        """Return the size of the free pages that take no disk space, since they were released."""
    def take_growth_bytes(self) -> int:
        """Return how much more disk space the pages take than at the last call; it may be less."""
    def release_free_pages(self, byte_count: int) -> int:
        """Return about *byte_count* bytes of free pages to the file system; return the amount.

        Writers wait meanwhile. Pages that a reader or the newest checkpoint needs are kept.
        """
    def disk_bytes(self) -> tuple[int, int]:
        """Return (bytes by which the file can still grow, size of its file system)."""
    @property
    def sync_time(self) -> Histogram:
        """How long the syncs of its data file took."""
    def state(self) -> EnvironmentState:
        """Return the current statistics, without the GIL."""

class EnvironmentState(NamedTuple):
    """Statistics of an environment."""

    page_bytes: int
    page_count: int
    free_page_count: int
    map_bytes: int
    entry_count: int
    depth: int
    reader_count: int
    reader_slots: int

def sync_counts() -> tuple[int, int]:
    """Return (number of syncs, nanoseconds spent in them) for this process's environments."""
