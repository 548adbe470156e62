"""The asyncio version of `time_limit`."""

import asyncio
from typing import Any


def time_limit(call: Any, seconds: float) -> asyncio.Timeout:
    """Raise TimeoutError if the block exceeds *seconds*. gRPC cancels *call* with its read."""
    return asyncio.timeout(seconds)
