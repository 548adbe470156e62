"""Flag names, as shared by the parser and the modules that build its hints."""

from typing import Protocol

# The hyphen, and the dashes that editors substitute for --.
DASHES = "-\u2010\u2011\u2012\u2013\u2014\u2015\u2212\ufe58\ufe63\uff0d"


class CommandFlags(Protocol):
    """The part of a command's parser that hints need."""

    prog: str  # such as "regatta get"

    @property
    def names(self) -> list[str]:
        """All flags that the command accepts, with their dashes."""


def name_of(word: str) -> str:
    """Return the name of a flag as it was typed, without its dashes and value."""
    return word.partition("=")[0].lstrip(DASHES)
