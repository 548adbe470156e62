"""Tells a call that its client was closed after it began, although a later call may reconnect."""

from regatta_client.errors import CLOSED, Cancelled, unsent


class Closes:
    """Counts the calls of close()."""

    def __init__(self) -> None:
        self.count = 0

    def check(self, count: int) -> None:
        """Raise Cancelled if there was a close() since *count* was read. Call it before sending."""
        if self.count != count:
            raise unsent(Cancelled(CLOSED))
