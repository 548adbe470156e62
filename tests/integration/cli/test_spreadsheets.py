"""Tests of `regatta dump --format=spreadsheet`, and of loading its output."""

import csv
import io
import shutil
import subprocess
from pathlib import Path
from random import Random
from xml.etree import ElementTree

import pytest

from regatta.cli.exits import FAILED, SUCCESS, CommandError
from regatta.cli.formats import spreadsheet_cells
from regatta.cli.formats.spreadsheet_cells import HEADER, TooLong, row_of
from regatta.cli.subcommands import dump
from regatta_client import Table
from tests.integration.cli.reading import read, times_left, with_flags
from tests.integration.cli.user import User

AS_CSV = "csv:Text - txt - csv (StarCalc):44,34,76"
PADDED_DATES = [
    *("1" + " " * 300 + "AM", "Jan" + " " * 300 + "1", "Jan" + "\xa0" * 300 + "1"),
    *("Jan " + "0" * 300 + "1", "1:00:00." + "1" * 280 + " AM"),
]
LONG_LISTS = [start + "\n* item" * 1000 for start in ("# Title", "* item", "> 1", "// a", "• a")]
TEXTS = [
    *PADDED_DATES,
    *LONG_LISTS,
    *("=1+1", "+1", "-1", "-a", "@SUM(1)", "\t=1+1", "\r=1+1", " =1+1", "\n=1+1", '="007"', "="),
    *("007", "1.50", "1,5", "1E5", "12345678901234567890", "9" * 600, "50%", "$5", "(5)", "1 1/2"),
    *("2024-01-02", "1/2", "12:30", "MARCH1", "Jan 5", "TRUE", "false", "WAHR", "#N/A", "'a"),
    *("é", "漢字", "\ufeffa", "1" + "😀" * 300, "a", " a ", "a ", 'a"b', '"', "a,b", "a;=1+1"),
    *("a\nb", "a\r\nb", "a\n", "a\n\nb", "a\tb", "a\x01", "- a\n- b\n", '{"a": [1, 2]}', "[1]"),
    *("a" * 30_000, "=" + '"a' * 900, "1a" * 5000, "key"),
]


def random_texts(count: int) -> list[str]:
    chance = Random(1)
    parts = [*"=+-@\t\r\n ;,.:/'\"&{[<%E01aé", "TRUE", "Jan", "CHAR(9)"]
    return ["".join(chance.choices(parts, k=chance.randint(1, 5))) for _ in range(count)]


def pairs_of(texts: list[str]) -> list[tuple[bytes, bytes]]:
    return [(text[:200].encode(), text.encode()) for text in texts] + [(b"empty", b"")]


def dumped(pairs: list[tuple[bytes, bytes]], ttl_ms: int = 0) -> bytes:
    return HEADER + b"".join(row_of(*pair, ttl_ms) for pair in pairs)


def test_load_restores_each_text() -> None:
    pairs = pairs_of(TEXTS + random_texts(500))
    for flags in ((), ("--format=csv",), ("--columns=1,2",), ("--encoding=utf-8",)):
        assert with_flags(dumped(pairs), *flags)[0] == pairs
    assert times_left(dumped([(b"a", b"")], 123_456_789_012))[0] == {b"a": 123_456_789_012}
    row = b'{"key":"007","value":"=1","ttl_ms":""}'
    assert with_flags(dumped([(b"007", b"=1")]), "--whole-row")[0] == [(b"007", row)]


def test_edited_header_is_recognized() -> None:
    data = b'"=""Value""";"=""KEY"""\n"=""1""";"=""007"""\n'
    assert read(data) == [(b"007", b"1")]
    assert with_flags(b"Title\n" + data, "--header=2", "--columns=2,1")[0] == [(b"007", b"1")]


def test_formulas_are_data_in_plain_csv() -> None:
    assert read(b'key,value\na,"=""007"""\n') == [(b"a", b'="007"')]


@pytest.mark.parametrize("cell", [b"=1+1", b"=", b'"=""a""&B2"', b"=CHAR(200)"])
def test_other_formula_is_rejected(cell: bytes) -> None:
    with pytest.raises(ValueError, match="line 2: a cell has a formula"):
        read(HEADER + b"a,%s,\r\n" % cell)


def test_no_formula_appears_if_rows_are_split_at_semicolons() -> None:
    for text in ("a;=1+1", 'a;"=1+1', "a; +1", "a\n=1+1", "1;@a"):
        rows = csv.reader(io.StringIO(row_of(b"a", text.encode(), 0).decode()), delimiter=";")
        assert not [cell for row in rows for cell in row if cell.strip(' "')[0] in "=+-@"]


def test_limits_of_excel_are_kept() -> None:
    formula = spreadsheet_cells.cell_of("1" + "😀" * 300)
    assert max(len(part.encode("utf-16-le")) for part in formula.split('"')) <= 2 * 255
    for text in ("a" * 32_768, "a" + "😀" * 16_384, "=" * 32_768, "a" + '"\n' * 200_000):
        with pytest.raises(TooLong):
            row_of(b"a", text.encode(), 0)
    for text in ("=" * 8192, "- item\n" * 600):
        with pytest.raises(CommandError, match=r"the value of a .* formula.* allows 8,192"):
            row_of(b"a", text.encode(), 0)


def test_padding_does_not_hide_date() -> None:
    assert not any(map(spreadsheet_cells.stays_text, PADDED_DATES))


def test_long_text_with_markup_needs_no_formula() -> None:
    assert list(map(spreadsheet_cells.cell_of, LONG_LISTS)) == LONG_LISTS


def test_table_with_more_keys_than_rows_is_refused(
    users: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spreadsheet_cells, "rows_max", 2)
    users.put("007", "=1+1")
    assert b"".join(dump.chunks(users, {}, None, None, "spreadsheet")) == dumped(
        [(b"007", b"=1+1")]
    )
    users.put("a", "")
    with pytest.raises(CommandError, match="has 2 keys, but a spreadsheet has room for 1"):
        next(dump.chunks(users, {}, None, None, "spreadsheet"))


@pytest.mark.long
def test_dump_stops_at_value_that_no_cell_can_hold(user: User, users: Table) -> None:
    for value, problem in ((b"a" * 40_000, "too long"), (b"\xff", "binary"), (b"\0", "binary")):
        users.put("a", value)
        done = user.run("dump", users.name.decode(), "--format=spreadsheet")
        assert done.code == FAILED
        assert f"the key a or its value is {problem}" in done.err
    users.put("a", "007")
    done = user.run("dump", users.name.decode(), "--format=spreadsheet")
    assert done == (SUCCESS, HEADER + b'"a","=""007""",\r\n', "")


def converted(path: Path, form: str, reading: str) -> bytes:
    """Open a CSV file in LibreOffice, and return it as saved in another format."""
    command = ["soffice", f"-env:UserInstallation={(path.parent / 'profile').as_uri()}"]
    # Each start as root creates and removes a file in this cache, so concurrent starts can crash.
    command += [f"-env:UNO_SHARED_PACKAGES_CACHE={(path.parent / 'cache').as_uri()}"]
    command += ["--headless", f"--infilter=CSV:{reading}", "--convert-to", form]
    subprocess.run([*command, "--outdir", path.parent / "saved", path], check=True)
    return (path.parent / "saved" / path.name).with_suffix(f".{form.split(':')[0]}").read_bytes()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("soffice"), reason="LibreOffice is not installed")
@pytest.mark.parametrize("language", [1033, 1031], ids=["English", "German"])
def test_cells_stay_text_in_libreoffice(tmp_path: Path, language: int) -> None:
    pairs = pairs_of(TEXTS + random_texts(3000))
    (path := tmp_path / "dump.csv").write_bytes(dumped(pairs, 123_456_789_012))
    reading = f"44/59/9,34,76,1,,{language},false,true"  # with the detection of dates
    cells = ElementTree.fromstring(converted(path, "fods", reading)).iterfind(".//{*}table-cell")
    kinds = {kind for cell in cells for name, kind in cell.items() if name.endswith("value-type")}
    assert kinds == {"string"}
    saved = converted(path, AS_CSV, reading)
    assert next(csv.reader(io.StringIO(saved.decode()))) == ["key", "value", "ttl_ms"]
    assert with_flags(saved, "--encoding=utf-8")[0] == pairs  # a key begins with U+FEFF
    assert saved.count(b"123456789012\n") + saved.count(b'"123456789012"') == len(pairs)
    unevaluated = converted(path, AS_CSV, f"44,34,76,1,,{language},true")
    assert unevaluated.startswith(b'"=""key"""')
    assert read(unevaluated) == pairs
