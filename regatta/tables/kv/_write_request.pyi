from typing import Self, final

@final
class SingleWrite:
    """Converts a request to write that is no transaction to a command for the log."""

    def __new__(cls, method: str, message: bytes) -> Self:
        """*method* is that of regatta.v1.KV. Raise ValueError if *message* can't be decoded."""
    @property
    def is_new(self) -> bool:
        """Whether versions without deadlines would misunderstand the command."""
    @property
    def adds_ttl(self) -> bool:
        """Whether the command needs the feature ADDED_TTLS."""
    @property
    def adds_data(self) -> bool:
        """Whether it may increase the size of the data."""
    @property
    def empties(self) -> bool:
        """Whether it deletes all pairs of its table without returning them."""
    def check(self) -> None:
        """Raise InvalidArgument or FailedPrecondition for the first fault, if there is any."""
    def command(self, time_ms: int) -> bytes:
        """Return the Command for the log; for a range, it does one step.

        Times to live begin at *time_ms*, which only `is_new` commands need.
        """
