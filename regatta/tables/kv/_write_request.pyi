from typing import Self, final

@final
class SingleWrite:
    """Converts a write request other than a transaction to a command for the log."""

    def __new__(cls, method: str, message: bytes) -> Self:
        """Decode a request for *method* of regatta.v1.KV. Raises ValueError if it is malformed."""
    @property
    def is_new(self) -> bool:
        """Whether versions without TTL support would misinterpret the command."""
    @property
    def adds_ttl(self) -> bool:
        """Whether the command needs the feature ADDED_TTLS."""
    @property
    def adds_data(self) -> bool:
        """Whether it may increase the size of the data."""
    @property
    def empties(self) -> bool:
        """Whether it deletes all keys of its table without returning them."""
    def check(self) -> None:
        """Validate the request. Raises InvalidArgument or FailedPrecondition."""
    def limit_step(self, pairs_max: int) -> None:
        """Make the command for a range end after that many keys."""
    def command(self, time_ms: int) -> bytes:
        """Return the Command for the log. For a range, the command performs one step.

        TTLs start at *time_ms*, which only `is_new` commands need.
        """
