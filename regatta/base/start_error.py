"""The error that ends a command or a start.

It imports nothing, so that the command can report an installation without `regatta_client`.
"""


class StartError(Exception):
    """The node cannot start. str() is one line; *remedy* says what to do, and may be empty."""

    def __init__(self, problem: str, remedy: str = "", *, usage: bool = False) -> None:
        super().__init__(problem)
        self.remedy = remedy
        # True if the command line was invalid: the exit code is then 2, not 1.
        self.usage = usage
