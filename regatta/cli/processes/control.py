"""The messages between `regatta` and its supervisor: a name and numbers, separated by spaces."""

import signal

message_bytes_max = 256

# To the supervisor. Times are those of the monotonic clock, in seconds.
START = "start"
DEADLINE = "deadline"  # when to send SIGTERM, and when to send SIGKILL
SIGNAL = "signal"  # its number, and 1 if the caller's process group has received it already
STOP = "stop"  # a signal for the whole tree, and the seconds until SIGKILL
DETACH = "detach"  # the response to DETACHING

# From the supervisor.
WAITING = "waiting"  # for background jobs of a command that has exited; the id of one
DETACHING = "detaching"  # only processes that may keep running are left
# Its last message has the command's exit code, or the negative number of the fatal signal.
EXITED = "exited"
STOPPED = "stopped"  # after STOP
EXPIRED = "expired"  # after the deadline

# Options of the supervisor.
OWN_GROUP = "own-group"
AWAIT_JOBS = "await-jobs"

# These ask a program to exit. SIGHUP may also ask a server to reload its configuration.
TERMINATING = (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM)
grace_s = 10.0  # from such a signal until SIGKILL, where no deadline requires less

CANNOT_EXECUTE = 126  # the exit code of shells


def encode(name: str, *numbers: float) -> bytes:
    """Return a message."""
    return " ".join([name, *map(str, numbers)]).encode()


def decode(message: bytes) -> tuple[str, list[float]]:
    """Return the name and the numbers of a message. The name is empty at the end of the stream."""
    name, *numbers = message.decode().split(" ")
    return name, [float(number) for number in numbers]
