"""The same as `time_limit`, for asyncio."""

import asyncio
from typing import Any


def time_limit(call: Any, seconds: float) -> asyncio.Timeout:
    """Raise TimeoutError if the block takes longer. gRPC cancels *call* along with its read."""
    return asyncio.timeout(seconds)
