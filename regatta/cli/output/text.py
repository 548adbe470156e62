"""Writes text and bytes to standard output and standard error."""

import os
import sys
from collections.abc import Iterable
from contextlib import suppress

from regatta.base.printable import printable
from regatta.cli.exits import CommandError
from regatta.cli.output.commands import with_connection


def is_terminal() -> bool:
    """Return whether standard output is a terminal."""
    return sys.stdout.isatty()


def write(chunks: Iterable[bytes]) -> None:
    """Write chunks of bytes to standard output. Raises CommandError if a write fails."""
    try:
        for chunk in chunks:
            written = 0
            while written < len(chunk):  # with PYTHONUNBUFFERED a write may be partial
                written += sys.stdout.buffer.write(chunk[written:]) or 0
        sys.stdout.buffer.flush()
    except BrokenPipeError:
        raise  # the reader has closed the pipe
    except OSError as error:
        raise CommandError(f"cannot write to standard output: {error.strerror}") from None


def print_text(text: str) -> None:
    """Print lines of text. If the reader has closed the pipe, the command continues."""
    try:
        write([f"{text}\n".encode("utf-8", "backslashreplace")])
    except BrokenPipeError:
        discard()


def discard() -> None:
    """Discard all further output: Python would fail to flush it when it exits."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def counted(count: int, noun: str) -> str:
    """Format a count with its noun, such as "1 key" or "2,000 keys"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def duration_text(duration_s: float) -> str:
    """Format a positive duration in the largest unit that divides it, such as 7d or 90m."""
    duration_ms = round(duration_s * 1000)
    for unit, unit_ms in (("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)):
        if duration_ms % unit_ms == 0:
            return f"{duration_ms // unit_ms}{unit}"
    return f"{duration_ms}ms"


def time_text(time_ms: int) -> str:
    """Format Unix milliseconds as a local time that means the same moment in any flag."""
    from regatta_client import times  # most commands print no time

    return times.time_text(time_ms)


def print_notice(text: str, end: str = "\n") -> None:
    """Print on standard error, ignoring write errors."""
    with suppress(OSError):
        print(text, end=end, file=sys.stderr, flush=True)


def print_dry_run_warning(problem: str) -> None:
    """Print a problem that would stop the real run, but does not fail a dry run."""
    text = printable(with_connection(problem))
    print_notice(f"regatta: warning: without --dry-run, this would fail: {text}")


def replace_notice(text: str = "") -> None:
    """Overwrite the current line of standard error, which must be a terminal, with *text*."""
    print_notice(f"\r\x1b[K{text}", end="")
