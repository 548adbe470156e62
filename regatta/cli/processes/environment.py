"""The environment that a command inherits."""

import os
from contextlib import suppress

COERCED = b"LC_CTYPE"  # Python sets it if it starts in the C locale, as under cron


def inherited_variables() -> dict[bytes, bytes]:
    """Return this process's environment, undoing Python's change to LC_CTYPE."""
    variables = dict(os.environb)
    with suppress(OSError), open("/proc/self/environ", "rb") as file:
        initial = dict(entry.partition(b"=")[::2] for entry in file.read().split(b"\0"))
        variables.pop(COERCED, None)
        if COERCED in initial:
            variables[COERCED] = initial[COERCED]
    return variables
