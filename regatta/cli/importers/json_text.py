"""JSON of any size: lists and objects are gone through, and only single values read as a whole."""

import re
from collections.abc import Callable, Iterator
from json import JSONDecodeError, JSONDecoder

from regatta.cli.importers.text_stream import Text

# Also what stands between texts that were put together: byte-order marks, and separators of jq.
SPACE = re.compile(r"[ \t\r\n\ufeff\x1e\x1a]*")
longest_word = 12  # that may be cut off by the end of what is held, such as -Infinity and \ud83d


class Written(str):
    """A number as it is written: as a number, it could lose digits."""

    __slots__ = ()


Hook = Callable[[list[tuple[str, object]]], object]


class Json:
    """Reads values one after the other; the hook makes something of each object."""

    def __init__(self, text: Text, hook: Hook) -> None:
        self._text, self._begin = text, 0
        decoder = JSONDecoder(
            object_pairs_hook=hook, parse_float=Written, parse_int=Written, parse_constant=Written
        )
        self._scan = decoder.raw_decode
        self._skip = SPACE.match

    @property
    def line(self) -> int:
        """The line in which the value that was read last begins."""
        return self._text.line_of(self._begin)

    @property
    def written(self) -> str:
        """The value that was read last, as it is written."""
        return self._text.held[self._begin : self._text.at]

    def begins_with(self, pattern: re.Pattern[str], size: int) -> bool:
        """Tell whether the next *size* characters begin with a match of *pattern*."""
        text = self._text
        while len(text.held) - text.at < size and text.more():
            pass
        return bool(pattern.match(text.held, text.at, text.at + size))

    def peek(self) -> str:
        """Return the next character that means something; empty at the end."""
        text = self._text
        while True:
            found = self._skip(text.held, text.at)
            text.at = at = found.end() if found else text.at
            if at < len(text.held):
                return text.held[at]
            if not text.more():
                return ""

    def value(self) -> object:
        """Return the value that begins where peek() has looked. Raises ValueError with the line."""
        text = self._text
        while True:
            self._begin = at = text.at
            try:
                found, end = self._scan(text.held, at)
            except JSONDecodeError as error:
                problem, where = error.msg.lower(), error.pos
                is_cut = where >= len(text.held) - longest_word or problem.startswith("untermin")
            except RecursionError:
                raise ValueError(f"line {self.line}: lists are nested too deeply") from None
            else:
                # A number may continue in the next piece, also after "1." or "1e+".
                if type(found) is not Written or end < len(text.held) - 2:
                    text.at = end
                    return found
                if not text.more():  # which moves the value to the start of what is held
                    self._begin, text.at = 0, end - at
                    return found
                continue
            if not (is_cut and text.more()):
                raise self.wrong(problem, where - at + text.at)

    def names(self) -> Iterator[str]:
        """Go through an object: yield each name, whose value is read before the next one."""
        self.take("{")
        if self.peek() != "}":
            while True:
                if self.peek() != '"':
                    raise self.wrong("a name in double quotes is expected")
                name = str(self.value())
                self.take(":")
                self.peek()
                yield name
                if self.peek() == "}":
                    break
                self.take(",")
        self._text.at += 1

    def elements(self) -> Iterator[str]:
        """Go through a list: yield what each element begins with, which is read before the next."""
        self.take("[")
        if self.peek() != "]":
            while True:
                yield self.peek()
                if self.peek() == "]":
                    break
                self.take(",")
        self._text.at += 1

    def take(self, character: str) -> None:
        """Go behind a character that must be next."""
        if self.peek() != character:
            raise self.wrong(f"{character} is expected")
        self._text.at += 1

    def wrong(self, problem: str, where: int | None = None) -> ValueError:
        """Return an error that names the place; without one, it is the next character."""
        text = self._text
        where = text.at if where is None else where
        found = re.split("[\r\n]", text.held[where : where + 20])[0]
        place = f"at {found}" if found else "where the line ends"
        if where >= len(text.held):
            place = "where the text ends"
        return ValueError(f"line {text.line_of(where)}: this is no JSON: {problem} {place}")
