"""Buffers text of any size, keeping only the part being parsed in memory."""

import re
from collections.abc import Iterator

from regatta.cli.importers._line_ends import count_line_ends

held_max = 16 << 20  # a value of 2 MiB, with an escape for every byte
LINE_ENDS = {"lf": "\n", "crlf": "\r\n", "cr": "\r", "any": "\r\n?|\n"}


class Text:
    """A text buffer. *held* is unread from the index *at* on, and is refilled on demand."""

    def __init__(self, chunks: Iterator[str]) -> None:
        self._chunks = chunks
        self._dropped_lines = 0
        self.held, self.at = "", 0

    def more(self) -> bool:
        """Read more text; return False at the end. Raises ValueError if the buffer is too large."""
        self._dropped_lines += count_line_ends(self.held, self.at)
        kept = [self.held[self.at :]]
        size = goal = len(kept[0])
        if size > held_max:
            line = self._dropped_lines + 1
            raise ValueError(f"line {line}: a single value exceeds {held_max >> 20} MiB")
        # Double the buffer, because the caller parses it again from the start.
        while size <= goal * 2 and (chunk := next(self._chunks, None)) is not None:
            kept.append(chunk)
            size += len(chunk)
        self.held, self.at = "".join(kept), 0
        return size > goal

    def line_of(self, position: int) -> int:
        """Return the line number of a position in the buffer."""
        return self._dropped_lines + count_line_ends(self.held, position) + 1

    def lines(self, line_end: str) -> Iterator[tuple[str, str]]:
        """Yield the remaining lines, each with its line ending, which the last one may lack."""
        search = re.compile(LINE_ENDS[line_end]).search
        while True:
            if found := search(self.held, self.at):
                line = self.held[self.at : found.start()]
                self.at = found.end()
                yield line, found[0]
            elif not self.more():
                if self.held not in ("", "\x1a"):  # Ctrl-Z marks the end of a file in DOS
                    yield self.held, ""
                return
