"""Files that commands read; - is standard input."""

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import chain
from typing import BinaryIO, cast

from regatta.base.errors import StartError
from regatta.base.saved_text import NotText, Readable, pieces_of
from regatta.cli.formats.encoding import from_text

word_characters_max = 1 << 16


@contextmanager
def opened(name: str) -> Iterator[BinaryIO]:
    """Open a file to read it. Raises StartError if it can't be read."""
    with ExitStack() as stack:
        try:
            file = sys.stdin.buffer if name == "-" else stack.enter_context(open(name, "rb"))
        except OSError as error:
            raise StartError(f"can't read {name}: {error.strerror}", usage=True) from None
        yield file


def words_in(name: str) -> Iterator[str]:
    """Yield the lines of a file that are not empty, as words of the command line.

    Raises StartError.
    """
    rest = ""
    try:
        with opened(name) as file:
            for piece in chain(pieces_of(cast(Readable, file), "surrogateescape"), "\n"):
                *lines, rest = (rest + piece).split("\n")
                if len(rest) > word_characters_max:
                    raise NotText("a line is far longer than a key: write one key on each line")
                words = (line.removeprefix("\ufeff").removesuffix("\x1a") for line in lines)
                yield from (os.fsdecode(from_text(word)) for word in words if word)
    except (NotText, OSError) as error:
        shown = "standard input" if name == "-" else name
        raise StartError(f"can't read {shown}: {error}", usage=True) from None
