"""A scenario's output: the harness's lines, and the core's log lines above a chosen level."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

# Each level also shows all higher levels.
LEVELS = {
    "DEBUG": logging.DEBUG,
    "INFO": logging.INFO,
    "WARN": logging.WARNING,
    "ERROR": logging.ERROR,
    "FATAL": logging.CRITICAL,
    "NONE": logging.CRITICAL + 10,
}
NAMES = {level: name for name, level in LEVELS.items()}


class UnknownLevel(Exception):
    """There is no such level."""

    def __init__(self) -> None:
        super().__init__(f"log levels must be either of [{' '.join(LEVELS)}]")


class Output:
    """Collects text. At level NONE, all text is discarded."""

    def __init__(self) -> None:
        """Start at level DEBUG."""
        self._level = LEVELS["DEBUG"]
        self._text = ""

    @property
    def silent(self) -> bool:
        """Whether all text is discarded."""
        return self._level == LEVELS["NONE"]

    def take(self) -> str:
        """Return the collected text and clear it."""
        text, self._text = self._text, ""
        return text

    def write(self, text: str) -> None:
        """Append text."""
        if not self.silent:
            self._text += text

    def log(self, level: int, text: str) -> None:
        """Add a line of a core's log."""
        if level >= self._level:
            self.write(f"{NAMES[level]} {text}\n")

    def set_level(self, name: str) -> None:
        """Show lines of this level or above. Raises UnknownLevel."""
        if name.upper() not in LEVELS:
            raise UnknownLevel
        self._level = LEVELS[name.upper()]

    @contextmanager
    def at_level(self, name: str | None) -> Iterator[None]:
        """Change the level temporarily, unless *name* is None."""
        before = self._level
        if name is not None:
            self.set_level(name)
        try:
            yield
        finally:
            self._level = before

    @contextmanager
    def indented(self) -> Iterator[None]:
        """Indent the lines added in this context by two spaces."""
        outer = self.take()
        try:
            yield
        finally:
            inner = self.take()
            lines = inner.removesuffix("\n").split("\n") if inner else []
            self._text = outer + "".join(f"  {line}\n" for line in lines)

    @contextmanager
    def block(self, heading: str) -> Iterator[None]:
        """Add a heading, and indent what follows."""
        self.write(f"> {heading}\n")
        with self.indented():
            yield
