"""Progress of long commands on standard error: a bar on a terminal, else a line every 10 s."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Protocol

from regatta.base import clock
from regatta.cli.output.text import print_notice

line_s = 10.0  # interval between progress lines


class ProgressCallback(Protocol):
    """Called with the progress of a command."""

    def __call__(self, count: int, done: int) -> None:
        """Report *count* processed keys; *done* is in the unit of the total, such as bytes."""


@contextmanager
def shown(what: str, total: int | None, *, prints: bool = False) -> Iterator[ProgressCallback]:
    """Show progress until the block exits; without a *total*, show only the key count.

    A command that *prints* its result to the same terminal gets lines instead of a bar.
    """
    if sys.stderr.isatty() and not (prints and sys.stdout.isatty()):
        with bar(what, total) as progress:
            yield progress
    else:
        yield PeriodicLines(what, total)


class PeriodicLines:
    """Prints a line every ten seconds."""

    def __init__(self, what: str, total: int | None) -> None:
        self._what, self._total = what, total
        self._begun_s = self._printed_s = clock.monotonic()

    def __call__(self, count: int, done: int) -> None:
        """Print a progress line if one is due."""
        now_s = clock.monotonic()
        if now_s < self._printed_s + line_s:
            return
        self._printed_s = now_s
        share = f" ({done / self._total:.0%})" if self._total else ""
        rate = count / (now_s - self._begun_s)
        print_notice(f"{self._what}: {count:,} keys{share}, {rate:,.0f} per second")


@contextmanager
def bar(what: str, total: int | None) -> Iterator[ProgressCallback]:
    """Show a progress bar until the block exits."""
    from rich.console import Console
    from rich.progress import BarColumn, Progress as Bar, TextColumn, TimeRemainingColumn

    columns = (
        TextColumn("{task.description}", markup=False),
        BarColumn(),
        TextColumn("{task.fields[pairs]:,} keys"),
        TimeRemainingColumn(),
    )
    with Bar(*columns, console=Console(stderr=True), transient=True) as shown_bar:
        task = shown_bar.add_task(what, total=total, pairs=0)
        yield lambda count, done: shown_bar.update(task, completed=done, pairs=count)
