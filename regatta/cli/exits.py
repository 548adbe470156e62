"""What the exit codes of commands mean, and the error that ends a command with its own."""

from regatta.base.errors import StartError

SUCCESS = 0
FAILED = 1  # an error of the node, or on this machine
WRONG_USAGE = 2
NOT_FOUND = 3  # a key or a table
CONDITION_FALSE = 4  # so nothing was written
NO_ANSWER = 5  # no connection, or not in time, or the node is busy or stopping
DENIED = 6
INTERRUPTED = 130  # as shells have it for Ctrl-C


class CommandError(StartError):
    """A command has failed: str() is the reason in one line, and *remedy* what to do about it."""

    def __init__(self, problem: str, remedy: str = "", *, exit_code: int = FAILED) -> None:
        super().__init__(problem, remedy, usage=exit_code == WRONG_USAGE)
        self.exit_code = exit_code


class Misread(StartError):
    """A command line can't be read. *remedy* is for one where nobody can tell what was meant."""

    def __init__(self, problem: str, remedy: str = "") -> None:
        super().__init__(problem, remedy, usage=True)


def exit_code_of(error: StartError) -> int:
    """Return the exit code of a command that an error has ended."""
    if isinstance(error, CommandError):
        return error.exit_code
    return WRONG_USAGE if error.usage else FAILED
