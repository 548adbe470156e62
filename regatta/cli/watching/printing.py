"""Prints the changes of a watch as they arrive."""

import asyncio
import os
import stat
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from regatta.cli.output.text import is_terminal, write
from regatta.cli.watching.change_lines import as_json, as_text

if TYPE_CHECKING:
    from regatta_client import Position, Update


async def print_all(updates: "AsyncIterator[Update]", form: str, *, keys_only: bool) -> None:
    """Print updates until the watch ends. Raises BrokenPipeError if the reader closes the pipe."""
    before: Position | None = None
    with closed_pipe_noticed():
        async for update in updates:
            if update.kind == "progress" and update.position == before:
                continue  # nothing new
            before = update.position
            if form == "text":
                write(as_text(update, for_people=is_terminal(), keys_only=keys_only))
            else:
                write(as_json(update, keys_only=keys_only))


@contextmanager
def closed_pipe_noticed() -> Iterator[None]:
    """Raise BrokenPipeError in this block as soon as the reader closes standard output.

    Otherwise only the next write would detect it, and the next change may be a long time away.
    """
    output = sys.stdout.fileno()
    if not stat.S_ISFIFO(os.fstat(output).st_mode):
        yield
        return
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    is_closed = False

    def end() -> None:
        nonlocal is_closed
        is_closed = True
        loop.remove_reader(output)
        if task is not None:
            task.cancel()

    loop.add_reader(output, end)  # a pipe's write end polls as readable only once the reader closes
    try:
        yield
    except asyncio.CancelledError:
        if is_closed:
            raise BrokenPipeError from None
        raise
    finally:
        loop.remove_reader(output)
