"""A timeout for one wait on a gRPC call. gRPC's own timeout covers the whole call."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


@contextmanager
def time_limit(call: Any, seconds: float) -> Iterator[None]:
    """Cancel *call* and raise TimeoutError if the block exceeds *seconds*."""
    expired = threading.Event()

    def expire() -> None:
        expired.set()
        call.cancel()

    timer = threading.Timer(seconds, expire)
    timer.daemon = True
    try:
        timer.start()  # it waits for the thread, so a greenlet can be killed here
        yield
    except Exception:
        if not expired.is_set():
            raise
    finally:
        timer.cancel()
        if timer.is_alive():
            timer.join()  # the call must not be cancelled after the block has succeeded
    if expired.is_set():
        raise TimeoutError
