from typing import final

from regatta.storage._read_snapshot import ReadSnapshot

@final
class DiffScan:
    """Reads one page of the differences between two states of a table, in time slices."""

    def __new__(
        cls,
        snapshot: ReadSnapshot,
        before: tuple[int, int],
        after: tuple[int, int],
        key: bytes,
        range_end: bytes,
        *,
        number: int,
        listed_max: int,
        changes_max: int,
        keys_only: bool = False,
        now_ms: int = 0,
        is_exact: bool = False,
        with_writes: bool = False,
        with_ttls: bool = False,
        is_undelete: bool = False,
        after_ms: int = 0,
    ) -> DiffScan:
        """*before* and *after* are a table id and a revision of its era, or 0 for its newest.

        The page ends after *changes_max* differences, of which the first *listed_max* are encoded
        as the field *number*. With *now_ms*, the page also has the writes that lead from *before*
        to *after* at that time; *with_writes* gives them regardless of the time. With *is_exact*,
        keys also differ in their expiry times; *with_ttls* and *now_ms* only if they were written.
        With *is_undelete*, the puts are whole records, and include those of leases. *after_ms* is
        the time of the state *after*.
        """

    @property
    def snapshot(self) -> ReadSnapshot: ...
    @property
    def created(self) -> int: ...
    @property
    def changed(self) -> int: ...
    @property
    def deleted(self) -> int: ...
    @property
    def unchanged(self) -> int:
        """The number of equal keys, if *before* and *after* have different table ids."""
    @property
    def expired(self) -> int:
        """The number of keys that count as missing in *after*, since they expire by *now_ms*."""
    @property
    def locks(self) -> int:
        """The number of differing keys of etcd's locks, which the writes at *now_ms* leave out."""
    @property
    def added_bytes(self) -> int:
        """How much more *after* counts against a quota; may be negative."""

    def changed_range(self) -> tuple[bytes, bytes] | None:
        """Return the first and the last key that differ."""

    def work(self, slice_ns: int) -> bool:
        """Continue for *slice_ns*, without the GIL. Returns True at the end, or when cancelled."""

    def take(self) -> tuple[bytes, bytes, bytes, bytes | None]:
        """Return the Differences, the puts, the deletes, and the first key of the next page.

        Puts and deletes are the field `batch` of a Command. With *now_ms*, they have the key's
        mod_revision *before*, or 0 if the write is also right for a missing key.
        """
