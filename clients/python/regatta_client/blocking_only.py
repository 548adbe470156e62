"""Python operators that only the blocking client supports, since they cannot be awaited."""

from collections.abc import Callable
from typing import Any, NoReturn


def blocking_only(call: Callable[..., Any], instead: str) -> Callable[..., NoReturn]:
    """Return a method that rejects an operator in the asyncio client, and suggests *instead*.

    In the blocking client the operator is *call*.
    """

    def refuse(*_: object) -> NoReturn:
        raise TypeError(f"AsyncTable does not support this operator: write `{instead}`")

    refuse.__doc__ = call.__doc__
    return refuse
