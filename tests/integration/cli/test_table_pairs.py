"""Reading CSV as spreadsheets and databases write it."""

import csv
import io

import pytest
from hypothesis import given, strategies as some

from tests.integration.cli.reading import read, reported, with_flags

EXPECTED = [(b"ada", b"Countess of Lovelace"), (b"alan", b"Turing, Alan"), (b"007", b"a\nb")]
PLAIN = 'key,value\nada,Countess of Lovelace\nalan,"Turing, Alan"\n007,"a\nb"\n'


@pytest.mark.parametrize(
    "text",
    [
        PLAIN,
        '"Key";"VALUE "\n"ada";"Countess of Lovelace"\nalan;Turing, Alan\n007;"a\nb"\n',
        'key\tvalue\nada\tCountess of Lovelace\nalan\tTuring, Alan\n007\t"a\nb"',
        "sep=,\n" + PLAIN,
        'key, value\nada, Countess of Lovelace\nalan, "Turing, Alan"\n007, "a\nb"\n',
        "Our users,\n\n" + PLAIN,
        ',,\n,key,value\n,ada,Countess of Lovelace\n,,\n,alan,"Turing, Alan"\n,007,"a\nb",\n,,\n',
        'id,value,key\n1,Countess of Lovelace,ada\n2,"Turing, Alan",alan\n3,"a\nb",007\n',
    ],
)
def test_common_csv_variants_are_read(text: str) -> None:
    for encoding in ("utf-8", "utf-8-sig", "utf-16"):
        for end in ("\n", "\r\n", "\r"):
            expected = [(key, value.replace(b"\n", end.encode())) for key, value in EXPECTED]
            assert read(text.replace("\n", end).encode(encoding)) == expected


def test_notes_report_layout_duplicates_and_rounded_numbers() -> None:
    _, said = reported(b"Users\nid;key;value;\n1;ada;1,5E+12;\n2;ada;x;\n")
    first, repeated, shortened = said.splitlines()
    assert first == (
        'Reading a table separated by semicolons; the header is line 2; ignored: "id", column 4.'
    )
    assert "Duplicate keys (the last value wins): 1 (first on line 4)" in repeated + shortened
    assert "rounded numbers or spreadsheet errors" in repeated + shortened


def test_columns_flag_selects_columns_by_number_or_name() -> None:
    assert read(b"ada\t1\nbob\t2\n", columns=("1", "2")) == [(b"ada", b"1"), (b"bob", b"2")]
    assert read(b"x,ada,1\n", columns=("3", "2")) == [(b"1", b"ada")]
    assert read(b"id,Name\n1,ada\n", columns=("id", "name")) == [(b"1", b"ada")]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("ada\t1\nbob\t2\n", 'line 1: missing header .*"ada", "1"'),
        ("ada: 1\n", "line 1: expected a JSON object or a CSV header"),
        ("key,value\nalan,Turing, Alan\n", "line 2: cell 3 is beyond the header"),
        ("key,value\nada,1\n2 rows\n", "line 3: this row has 1 cell"),
        ("key,value\n,1\n", "line 2: the key is empty"),
        ('key,value\nada,"1\nbob,2\n', "line 2: a cell has an unterminated quote"),
        ('key,value\nada,"1"x\nbob,2\n', "line 2: a cell has an unterminated quote"),
        ("key,value,value\nada,1,2\n", "line 1: two columns are named value"),
    ],
)
def test_invalid_csv_error_names_cause(text: str, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        read(text.encode())


@given(
    some.lists(some.tuples(some.text("aé,;\t\"'\n|=# ", min_size=1), some.text("a,;\t\"'\n|"))),
    some.sampled_from(",;\t|"),
    some.integers(0, 9),
)
def test_arbitrary_cells_round_trip(
    pairs: list[tuple[str, str]], separator: str, step: int
) -> None:
    file = io.StringIO()
    csv.writer(file, delimiter=separator).writerows([("key", "value"), *pairs])
    expected = [(key.encode(), value.encode()) for key, value in pairs]
    flags = [] if separator in ",;" else ["--quotes=csv"]
    assert with_flags(file.getvalue().encode(), *flags, step=step)[0] == expected
