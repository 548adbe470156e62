"""Prints keys and values on standard output, in the format selected by -o.

A pipe receives the stored bytes unchanged; on a terminal, control characters are escaped.
"""

import argparse
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from regatta.cli.formats.encoding import readable
from regatta.cli.output import results
from regatta.cli.output.text import is_terminal, write

if TYPE_CHECKING:
    from regatta_client import Pair

ENDS = {"text": b"\n", "raw": b"", "raw0": b"\0"}
FORMATS = (*results.FORMATS, "table", "raw", "raw0")
VALUE, KEYS, PAIRS = "value", "keys", "pairs"  # which parts to print


PARTS: "dict[str, Callable[[Pair], tuple[bytes, ...]]]" = {
    VALUE: lambda pair: (pair.value,),
    KEYS: lambda pair: (pair.key,),
    PAIRS: lambda pair: (pair.key, pair.value),
}


def add_format_flag(parser: argparse.ArgumentParser) -> None:
    """Add -o, which selects the output format."""
    text = "raw prints only the value bytes, raw0 adds a zero byte after each"
    results.add_flag(parser, FORMATS, default=None, text=text)


def print_pairs(
    pairs: "Iterable[Pair]", form: str | None, what: str, added: results.Fields | None = None
) -> None:
    """Stream keys, values or both. The default format depends on whether output is a terminal.

    Each JSON object also gets the fields in *added*.
    """
    if form is None:
        form = "raw" if what == VALUE and not is_terminal() else "text"
    if what == PAIRS and form in ("raw", "raw0"):
        what = VALUE
    if form == "json" and what != VALUE:
        write(as_list(as_json(pairs, what, added)))
    elif form in ("json", "jsonl"):
        write(as_json(pairs, what, added))
    elif form == "table":
        write(as_table(pairs, what))
    elif is_terminal():
        write(on_terminal(pairs, what))
    else:
        write(as_stored(pairs, what, ENDS[form]))


def on_terminal(pairs: "Iterable[Pair]", what: str) -> Iterator[bytes]:
    """Yield an escaped line for each key. A value printed on its own may span several lines."""
    if what == VALUE:
        for pair in pairs:
            yield readable(pair.value, lines=True).removesuffix("\n").encode() + b"\n"
        return
    for pair in pairs:
        yield "\t".join(map(readable, PARTS[what](pair))).encode() + b"\n"


def as_stored(pairs: "Iterable[Pair]", what: str, end: bytes) -> Iterator[bytes]:
    """Yield the stored bytes of each key-value pair, followed by *end*."""
    for pair in pairs:
        yield b"\t".join(PARTS[what](pair)) + end


def as_json(
    pairs: "Iterable[Pair]", what: str, added: results.Fields | None = None
) -> Iterator[bytes]:
    """Yield a JSON object for each key, one per line."""
    from regatta.cli.formats.json_lines import field, to_json, version_fields

    for pair in pairs:
        facts = field("key", pair.key) | version_fields(pair, keys_only=what == KEYS)
        if added:
            facts.update(added)
        yield to_json(facts).encode() + b"\n"


def as_list(lines: Iterable[bytes]) -> Iterator[bytes]:
    """Wrap JSON lines in a single JSON array."""
    before = b"[\n"
    for line in lines:
        yield before + line[:-1]
        before = b",\n"
    yield b"[]\n" if before == b"[\n" else b"\n]\n"


def as_table(pairs: "Iterable[Pair]", what: str) -> Iterator[bytes]:
    """Yield table rows with key, value and revisions, truncated to fit the terminal."""
    from regatta.cli.output.columns import aligned, clipped, terminal_width

    width = max((terminal_width() - 24) // 2, 8)  # the revisions take the rest

    def rows() -> Iterator[tuple[str, ...]]:
        yield ("KEY", *(() if what == KEYS else ("VALUE",)), "CREATED", "WRITTEN")
        for pair in pairs:
            texts = (readable(part) for part in PARTS[KEYS if what == KEYS else PAIRS](pair))
            revisions = str(pair.create_revision), str(pair.mod_revision)
            yield (*(clipped(text, width) for text in texts), *revisions)

    for line in aligned(rows()):
        yield f"{line}\n".encode()
