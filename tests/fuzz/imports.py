"""Compares the scanners of `regatta load` with its Python readers, on generated files."""

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random
from unittest.mock import patch

from regatta.base import limits
from regatta.cli.importers import json_pairs, table_pairs
from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.read_file import Pairs, compared
from tests.fuzz.mutation import mutate_bytes
from tests.integration.cli.reading import Slow, wanted_by

USUAL = [
    "ada",
    "Turing",
    "42",
    "x y",
    "zoë",
    "漢字",
    "🦆",
    "YWJj",
    "YQ==",
    '{"a":1,"b":"c"}',
    "a/b",
]
ODD = [
    *("", " ", " a", "a ", "\t", "\n", "\r", "\r\n", "a\nb", '"', 'a"b', '"a"', ",", ";", "|", "-"),
    *("key", "Value", " KEY ", "\u212aey", "value\xa0", "\ufeffkey", "\ufeff", "id", "name", "\0"),
    *("1.2E+15", "-1E10", "\u0661E\u0661\u0662", "1E5", "###", "#N/A", "#REF!", "#NAME?", "#fff"),
    *("\\n", "\\N", "a\\", "\\x00", ":--:", "---", '{"a":1', '["a"', '"b"]', "}", " [{", "\x1a"),
    *("\x01\b\f\x7f", "\u2028", "YQ=", "=", "====", "Y===", "YR==", "k" * limits.key_bytes_max),
]
TTLS = ["0", "1", "60000", str(limits.ttl_ms_max)]
ODD_TTLS = [
    "",
    "-1",
    "1.0",
    "1e3",
    "007",
    " 5",
    "null",
    "true",
    str(limits.ttl_ms_max + 1),
    "9" * 30,
]
SOURCES = [
    *("1", "-0", "1.5e-3", "2E+2", "true", "false", "[]", "{}", "[1, [2,\n{}], null]"),
    *(
        '{"key":"a","value":"b"}',
        '{"a" : "\\ud800",\r\n"a":[]}',
        '"\\u00e9\\/\\ud83e\\udd86\\u0000"',
    ),
]
ODD_SOURCES = [
    *("null", "NaN", "-Infinity", "01", "1.", "-", "1e", "tru", "[1,]", '{"a"}', '{"a":1,}', "[1}"),
    *(
        '"\\ud800"',
        '"\\udc00"',
        '"\\ud800\\u0041"',
        '"\\u12"',
        '"\\q"',
        '"\t"',
        "[" * 40 + "]" * 40,
    ),
]
NAMES = [
    *("key", "value", "ttl_ms", "Key", "VALUE", "TTL_MS", "key_base64", "value_base64", "key_text"),
    *("id", "ID", "Id", "name", "note", "é", "", "flags", "create_revision", "mod_revision"),
    *("version", "name_base64"),
]
SHAPES = [
    *(["key", "value"],) * 4,
    *(["key", "value", "ttl_ms"], ["value", "note", "key"], ["key_base64", "value_base64"]),
    *(["Key", "VALUE", "TTL_MS"], ["key", "flags", "value"], ["key", "value", "mod_revision"]),
    *(["id", "name"], ["id", "name", "note", "ttl_ms"], ["é", "ID", "name"], ["", "id", "name"]),
]


class Files:
    """Generates a file in which most rows are usual."""

    def __init__(self, chance: Random) -> None:
        self.chance, self.oddity = chance, chance.choice([0, 0.003, 0.02, 0.1])
        self.usual = chance.sample(USUAL, chance.choice([1, 2, len(USUAL)]))
        self.usual += chance.sample(ODD, chance.choice([0, 0, 1]))
        self.end = chance.choice(["\n", "\n", "\r\n", "\r"])
        self.names = chance.choice(SHAPES)
        self.flags = []
        if chance.random() < 0.25:
            self.flags += ["--whole-row", f"--columns={'id' if 'name' in self.names else 'key'}"]
        elif self.is_odd(3):
            self.flags.append(f"--columns={','.join(chance.choices(NAMES[:12], k=2))}")
        elif "name" in self.names:
            self.flags.append("--columns=id,name")
        self.flags += ["--encoding=utf-8"] * self.is_odd(3)

    def is_odd(self, weight: float = 1) -> bool:
        return self.chance.random() < self.oddity * weight

    def either(self, usual, odd):
        return self.chance.choice(odd if self.is_odd() else usual)

    def text(self, name: str) -> str:
        if name.lower() == "ttl_ms":
            return self.either(TTLS, ODD_TTLS)
        if name.endswith("base64"):
            return self.either(["YQ==", "YWI=", "/+8A"], ODD)
        is_key = name.lower() in ("key", "id") and not self.is_odd(3)
        return self.either(self.usual, ODD) + (str(self.chance.randrange(99)) if is_key else "")

    def line_end(self) -> str:
        return self.either([self.end], ["\n", "\r\n", "\r", "", self.end * 2, "\n\ufeff", "\x1e"])

    def json(self) -> str:
        chance = self.chance
        comma, colon = chance.choice([(", ", ": "), (",", ":"), (f" ,{self.end}\t", " : ")])
        is_ascii, sources = chance.random() < 0.5, chance.choice([0, 0, 0.3])
        self.flags += ["--format=json"] * (chance.random() < 0.2)

        def member(name: str) -> str:
            text = self.text(name)
            source = json.dumps(text, ensure_ascii=is_ascii)
            if name.lower() in ("ttl_ms", "flags") and chance.random() < 0.8:
                source = text if name != "flags" else "0"
            elif self.is_odd() or (chance.random() < sources and name.lower() != "ttl_ms"):
                is_key = name.lower() in ("key", "id") and not self.is_odd(3)
                source = self.either(SOURCES[:4] if is_key else SOURCES, ODD_SOURCES)
            return json.dumps(name, ensure_ascii=is_ascii) + colon + source

        def record() -> str:
            names = list(self.names)
            if self.is_odd(2):
                at = chance.randrange(len(names) + 1)
                names[at : at + chance.randrange(2)] = chance.sample(NAMES, chance.randrange(2))
            if self.is_odd(2):
                chance.shuffle(names)
            return "{" + comma.join(map(member, names)) + "}"

        records = [record() for _ in range(chance.randrange(30))]
        if chance.random() < 0.25:
            return (
                "[" + ("," + self.line_end()).join(records) + self.either(["]"], [",]", "", "]["])
            )
        return "".join(record + self.line_end() for record in records)

    def table(self) -> str:
        chance = self.chance
        separator, quoting = chance.choice(",,,;\t\t|"), chance.choice([0, 0, 0.5, 1])
        escapes = separator in ",;" or chance.random() < 0.5
        flags = [
            "--quotes=csv",
            "--quotes=none",
            "--spaces=trim",
            "--drop-extra-cells",
            "--header=1",
        ]
        self.flags += [flag for flag in [*flags, "--line-end=lf"] if chance.random() < 0.08]

        def cell(text: str) -> str:
            needs_quotes = escapes and any(mark in text for mark in f'{separator}"\r\n')
            if (needs_quotes and not self.is_odd()) or (escapes and chance.random() < quoting):
                return '"' + text.replace('"', '""') + '"'
            return text

        def row() -> list[str]:
            cells = list(map(self.text, self.names))
            return self.either([cells], [cells[1:], [*cells, ""], self.names, self.names[::-1], []])

        rows = [row() for _ in range(chance.randrange(30))]
        if "--whole-row" in self.flags or chance.random() < 0.8:
            rows.insert(0, self.names)
        else:  # the first 200 rows are read ahead
            rows[:0] = [[f"{number}{name}" for name in self.names] for number in range(200)]
            self.flags.append("--columns=1,2")
        return "".join(separator.join(map(cell, cells)) + self.line_end() for cells in rows)


def generated(chance: Random) -> tuple[bytes, tuple[str, ...], int]:
    """Return a file, the flags for it, and how many bytes each read returns."""
    files = Files(chance)
    data = (files.json() if chance.random() < 0.5 else files.table()).encode()
    if chance.random() < 0.15:
        data = mutate_bytes(chance, data)
    return data, tuple(files.flags), chance.choice([1 << 20, 1 << 20, 300, 61])


@contextmanager
def without_scanners() -> Iterator[None]:
    """Make the scanners decline every row."""
    with ExitStack() as stack:
        for module, name in ((json_pairs, "JsonScanner"), (table_pairs, "CsvScanner")):
            declining = type(name, (getattr(module, name),), {"scan": lambda self, text: None})
            stack.enter_context(patch.object(module, name, declining))
        yield


def outcome(data: bytes, flags: tuple[str, ...], step: int):
    """Return all that a user can observe, and how many records came in lists of several."""
    notes, records, error, in_bulk = Notes(), [], None, 0
    pairs = Pairs(Slow(data, step), wanted_by(flags), notes)
    try:
        for puts in compared(pairs, notes):
            records += [(*pair, pairs.line + puts.lines_before(at)) for at, pair in enumerate(puts)]
            in_bulk += len(puts) * (len(puts) > 1)
    except ValueError as raised:
        error = type(raised), str(raised), getattr(raised, "remedy", "")
    return (records, list(notes.lines()), error), in_bulk


def check(chance: Random) -> int:
    """Check that the scanners make no difference; return how many records they converted."""
    file = generated(chance)
    found, in_bulk = outcome(*file)
    with without_scanners():
        expected, _ = outcome(*file)
    assert found == expected, file
    return in_bulk


@contextmanager
def files(directory: Path) -> Iterator[Callable[[Random], object]]:
    """Fuzz the readers of JSON and CSV."""
    yield check
