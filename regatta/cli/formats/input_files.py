"""Opens the input files of commands; - means standard input."""

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import chain
from typing import BinaryIO, cast

from regatta.base.errors import StartError
from regatta.base.saved_text import NotText, Readable, chunks_of
from regatta.cli.formats.encoding import from_text

word_characters_max = 1 << 16


@contextmanager
def opened(name: str) -> Iterator[BinaryIO]:
    """Open a file for reading. Raises StartError on failure."""
    with ExitStack() as stack:
        try:
            file = sys.stdin.buffer if name == "-" else stack.enter_context(open(name, "rb"))
        except OSError as error:
            raise StartError(f"cannot read {name}: {error.strerror}", usage=True) from None
        yield file


def words_in(name: str) -> Iterator[str]:
    """Yield the non-empty lines of a file, decoded like command-line arguments.

    Raises StartError.
    """
    rest = ""
    try:
        with opened(name) as file:
            for chunk in chain(chunks_of(cast(Readable, file), "surrogateescape"), "\n"):
                *lines, rest = (rest + chunk).split("\n")
                if len(rest) > word_characters_max:
                    raise NotText("a line is too long to be a key: write one key per line")
                words = (line.removeprefix("\ufeff").removesuffix("\x1a") for line in lines)
                yield from (os.fsdecode(from_text(word)) for word in words if word)
    except (NotText, OSError) as error:
        shown = "standard input" if name == "-" else name
        raise StartError(f"cannot read {shown}: {error}", usage=True) from None
