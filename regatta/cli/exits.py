"""Exit codes, and the errors that carry them."""

from regatta.base.start_error import StartError

SUCCESS = 0
FAILED = 1  # a server error or a local error
WRONG_USAGE = 2
NOT_FOUND = 3  # the key or table does not exist
CONDITION_FALSE = 4  # the conditional write was not applied
NO_RESPONSE = 5  # no connection, a timeout, or the node is overloaded or stopping
DENIED = 6
INTERRUPTED = 130  # the shell convention for Ctrl-C


class CommandError(StartError):
    """A command failure: str() is a one-line reason, and *remedy* says what to do next."""

    def __init__(self, problem: str, remedy: str = "", *, exit_code: int = FAILED) -> None:
        super().__init__(problem, remedy, usage=exit_code == WRONG_USAGE)
        self.exit_code = exit_code


class UsageError(StartError):
    """A command line cannot be parsed. *remedy* is shown if no correction can be suggested."""

    def __init__(self, problem: str, remedy: str = "") -> None:
        super().__init__(problem, remedy, usage=True)


def exit_code_of(error: StartError) -> int:
    """Return the exit code for an error."""
    if isinstance(error, CommandError):
        return error.exit_code
    return WRONG_USAGE if error.usage else FAILED
