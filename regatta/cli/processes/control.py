"""The messages between `regatta` and its supervisor: a name and numbers, separated by spaces."""

import signal

message_bytes_max = 256

# To the supervisor. Times are those of the monotonic clock, in seconds.
START = "start"
DEADLINE = "deadline"  # arguments: time to send SIGTERM, time to send SIGKILL
SIGNAL = "signal"  # arguments: signal number, 1 if the caller's process group already received it
STOP = "stop"  # arguments: signal for the whole tree, seconds until SIGKILL
DETACH = "detach"  # the response to DETACHING

# From the supervisor.
WAITING = "waiting"  # the command has exited but its background jobs run; argument: a job's PID
DETACHING = "detaching"  # only processes that may keep running are left
# The final message carries the command's exit code, or the negated number of the fatal signal.
EXITED = "exited"
STOPPED = "stopped"  # after STOP
EXPIRED = "expired"  # after the deadline

# Options of the supervisor.
OWN_GROUP = "own-group"
AWAIT_JOBS = "await-jobs"

# These ask a program to exit. SIGHUP may also ask a server to reload its configuration.
TERMINATING = (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM)
grace_s = 10.0  # from such a signal until SIGKILL, unless a deadline comes sooner

CANNOT_EXECUTE = 126  # the exit code that shells use


def encode(name: str, *numbers: float) -> bytes:
    """Encode a message."""
    return " ".join([name, *map(str, numbers)]).encode()


def decode(message: bytes) -> tuple[str, list[float]]:
    """Return the name and the numbers of a message. The name is empty at the end of the stream."""
    name, *numbers = message.decode().split(" ")
    return name, [float(number) for number in numbers]
