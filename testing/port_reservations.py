"""Keeps other test runs and benchmarks from taking a port before its server has bound it.

A reserved port is a locked byte of a file that all processes of a user share.
"""

import fcntl
import functools
import os
import tempfile
from collections import deque
from pathlib import Path

RESERVED_MAX = 500  # by one process, so that long runs do not use up all ports

_reserved: deque[int] = deque()


def try_reserve(port: int) -> bool:
    """Reserve a port in place of the oldest one. Returns False if another process has it."""
    try:
        fcntl.lockf(_lock_file(), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
    except BlockingIOError:
        return False
    _reserved.append(port)
    if len(_reserved) > RESERVED_MAX:
        fcntl.lockf(_lock_file(), fcntl.LOCK_UN, 1, _reserved.popleft())
    return True


@functools.cache
def _lock_file() -> int:
    path = Path(tempfile.gettempdir(), f"regatta-ports-{os.getuid()}.lock")
    return os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
