"""Has clients begin anew in a process that was forked from theirs."""

import os
import weakref
from typing import Protocol


class Forked(Protocol):
    """Holds what a child can't use: connections, or a lock that another thread may have."""

    def after_fork(self) -> None:
        """Replace those; called in the child."""


inherited: list[object] = []  # channels of gRPC, which may hang in a child when they are freed
_told: weakref.WeakSet[Forked] = weakref.WeakSet()


def tell(holder: Forked) -> None:
    """Have after_fork() called in each child, as long as *holder* lives."""
    _told.add(holder)


def _tell_all() -> None:
    for holder in list(_told):
        holder.after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_tell_all)
