import os
from typing import Self, final

from regatta.base.measure import Histogram

@final
class Journal:
    """The journal with the id *identity*, to be read or written in *epoch*.

    *sync_time* records the durations of its syncs. With *read_only*, the file may belong to any
    user. Raises StartError if the file is missing or damaged.
    """

    def __new__(
        cls,
        path: str | os.PathLike[str],
        identity: bytes,
        epoch: int,
        sync_time: Histogram,
        *,
        read_only: bool = False,
    ) -> Self: ...
    @property
    def path(self) -> str: ...
    @property
    def epoch(self) -> int: ...
    @property
    def page_count(self) -> int: ...
    @property
    def next_page(self) -> int: ...
    @property
    def batch_bytes_max(self) -> int: ...
    def read(self, page: int) -> tuple[bytes, int] | None:
        """Return the items of the batch that begins at *page*, and the page of the next one.

        Returns None after the last batch. Raises StartError if synced data is missing.
        """
