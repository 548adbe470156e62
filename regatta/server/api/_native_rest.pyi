from collections.abc import Sequence
from typing import Self, final

from typing_extensions import Buffer

from regatta.base.http2 import NativeHandler

POSTS: tuple[str, ...]
"""The paths of the native POST routes."""
NAMES: tuple[str, ...]
"""The names of all native routes, as in the metrics."""
COUNT_NUMBERS: int
"""The number of 64-bit integers in which a NativeRest counts its responses."""

def counts_in(numbers: Sequence[int]) -> list[tuple[tuple[str, int], int]]:
    """Return the counts in that memory, with route and status; these may occur more than once."""

@final
class NativeRest(NativeHandler):
    """Serves the REST requests whose methods *handler* serves, and passes gRPC calls on to it."""

    def __new__(cls, handler: NativeHandler, counts: Buffer) -> Self: ...
