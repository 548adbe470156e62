from collections.abc import Callable, Iterable
from typing import Self, final

from regatta_client._calls import Session

@final
class Tally:
    """The results of the calls of any number of clients."""

    answered: int
    """The number of successful calls."""
    failures: dict[str, int]
    """The number of failed calls, by the server's error text."""

    def __new__(cls) -> Self: ...
    def latency_s(self, share: float) -> float:
        """Return the latency that *share* of the calls did not exceed, to 1/32 of its value."""

@final
class Template:
    """A kind of call."""

    def __new__(cls, share_below: float, path: str, message: bytes, digits_at: int) -> Self:
        """Each call has a random number of twelve digits at *digits_at*. Raises ValueError."""

@final
class BusyClient(Session):
    """A session that begins a new call after each response. Closing it counts no failures."""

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
        """The numbers in messages are below *key_count*.

        For each call a random number from 0 to 1 is drawn; the first template with a higher
        *share_below* is used, or else the last. Raises ValueError if there is nothing to ask for.
        """
    def start(self, streams: int) -> None:
        """Begin so many calls, which the next output() contains."""
