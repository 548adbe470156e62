from collections.abc import Callable, Iterable
from typing import Self, final

from regatta_client._calls import Session

@final
class Tally:
    """Request results, accumulated over any number of clients."""

    responded: int
    """The number of successful requests."""
    failures: dict[str, int]
    """The number of failed requests, by server error message."""

    def __new__(cls) -> Self: ...
    def latency_s(self, share: float) -> float:
        """Return the latency at quantile *share* (0 to 1), accurate to 1/32 of its value."""

@final
class Template:
    """A request template."""

    def __new__(cls, share_below: float, path: str, message: bytes, digits_at: int) -> Self:
        """Each request gets a random 12-digit number at offset *digits_at*. Raises ValueError."""

@final
class BusyClient(Session):
    """A session that sends a new request after each response. Closing it records no failures."""

    def __init__(
        self,
        headers: Iterable[tuple[str, str]],
        tally: Tally,
        templates: Iterable[Template],
        *,
        key_count: int,
        seed: int,
        clock_ns: Callable[[], int],
    ) -> None:
        """The key numbers in requests are less than *key_count*.

        Each request draws a random number from 0 to 1 and uses the first template with a higher
        *share_below*, or else the last one. Raises ValueError if there are no keys or templates.
        """
    def start(self, streams: int) -> None:
        """Start *streams* requests; the next output() contains them."""
