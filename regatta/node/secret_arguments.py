"""Hides secrets in the command line, which `ps` shows to every user."""

import os
from collections.abc import Sequence
from pathlib import Path

from regatta.base.errors import StartError

BEGIN, END = 45, 46  # arg_start and arg_end in /proc/self/stat, counted after the name (proc(5))


def hide(secrets: Sequence[str]) -> None:
    """Overwrite secrets with asterisks where they are arguments or values of flags.

    Raises StartError if the system doesn't allow that.
    """
    if not secrets:
        return
    try:
        fields = Path("/proc/self/stat").read_text().rpartition(")")[2].split()
        begin, end = int(fields[BEGIN]), int(fields[END])
        with open("/proc/self/mem", "r+b", buffering=0) as memory:
            memory.seek(begin)
            kept = memory.read(end - begin)
            memory.seek(begin)
            memory.write(starred(kept, [os.fsencode(text) for text in secrets if text]))
    except OSError as error:
        raise StartError(
            f"cannot hide the secrets in the command line: {error.strerror}",
            "Pass them in the environment or the configuration file instead.",
        ) from None


def starred(arguments: bytes, secrets: Sequence[bytes]) -> bytes:
    """Return zero-terminated arguments with asterisks in place of the secrets."""
    shown = arguments.split(b"\0")
    for number, argument in enumerate(shown):
        for secret in secrets:
            if argument == secret or argument.endswith(b"=" + secret):
                shown[number] = argument[: -len(secret)] + b"*" * len(secret)
    return b"\0".join(shown)
