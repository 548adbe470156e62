"""Format detection never silently changes or drops bytes, and a flag resolves every ambiguity."""

import csv
import io
import json
import re
from collections.abc import Sequence
from random import Random

import pytest

from regatta.cli.formats.json_lines import field, to_json
from regatta.cli.importers.validation import Refused
from tests.integration.cli.reading import with_flags

Pairs = list[tuple[str, str]]
NUMBERED = "--columns=1,2"
FILLER = "".join(f"{number}\tx\n" for number in range(300))  # more rows than detection samples
FILLED = [(str(number), "x") for number in range(300)]
TABS = "key\tvalue\n"


def read(text: str, *flags: str, step: int = 0) -> tuple[Pairs, str]:
    pairs, said = with_flags(text.encode(), *flags, step=step)
    return [(key.decode(), value.decode()) for key, value in pairs], said


def short(value: object) -> str:
    return repr(value)[-50:]


@pytest.mark.parametrize(
    ("text", "flags", "pairs", "said"),
    [
        ('key,value\na,"1\r\n2\r3\n\ufeff4\x1a"\n', "", [("a", "1\r\n2\r3\n\ufeff4\x1a")], ""),
        ("key,value\n , \n\n  \n,\n", "", [(" ", " ")], ""),
        ("key,value\na, 1 \n", "", [("a", " 1 ")], ""),
        ("key,value\r\r\na,1\r\r\n", "", [("a", "1")], ""),
        ("key,value\na,1\r\n", "", [("a", "1")], "--line-end"),
        ("key,value\na,1\n\x1a", "", [("a", "1")], ""),
        ("key,value\na,1\x1a", "", [("a", "1\x1a")], "Ctrl-Z"),
        ("key,value\na,1,\n", "", [("a", "1")], "empty cells after the last column"),
        ("key,value\nkey,value\n", "", [("key", "value")], "look like a header"),
        ("\ufeffkey,value\na,1\n" * 2, "", [("a", "1")] * 2, "concatenated files"),
        ('"key", "value"\n"a", "1"\n', "", [("a", "1")], ""),
        ("key, value\na, 1\n", "", [("a", "1")], "space after each separator"),
        ("a,b\n1,2\n", NUMBERED, [("a", "b"), ("1", "2")], "no header"),
        ("a,1,x\nb,2,y\n", NUMBERED, [("a", "1"), ("b", "2")], "ignored: column 3"),
        ("a;1\nb;2,5\n", NUMBERED, [("a", "1"), ("b", "2,5")], "semicolons"),
        ('"a;b",1\n', NUMBERED, [("a;b", "1")], "commas"),
        ('a,"1\n2"\n', NUMBERED, [("a", "1\n2")], "commas"),
        ('a\t{"b":1,"c":2}\n', NUMBERED, [("a", '{"b":1,"c":2}')], "tabs"),
        ("sep=;\na;0,4\n", NUMBERED, [("a", "0,4")], "starting at line 2"),
        ("sep=;\na;0,4\n", f"{NUMBERED} --separator=,", [("a;0", "4")], "commas"),
        ("2023,2024\na,1\n", "--columns=2023,2024", [("a", "1")], "the header is line 1"),
        ("0,1\na,1\n", "--columns=0,1", [("a", "1")], "the header is line 1"),
        ("x,x\na,1\n", f"{NUMBERED} --header=1", [("a", "1")], "the header is line 1"),
        ("key:value\na:1\n", "--separator=:", [("a", "1")], 'separated by ":"'),
        (TABS + 'a\t"Hi," he said\n', "", [("a", '"Hi," he said')], "--quotes=none"),
        (TABS + 'a\t"open\nb\t2\n', "", [("a", '"open'), ("b", "2")], "--quotes=none"),
        (TABS + 'a\t"1"\nb\t5" disk\n', "", [("a", '"1"'), ("b", '5" disk')], "--quotes=none"),
        (TABS + 'a\t"1\t2"\nb\t"3"\n', "", [("a", "1\t2"), ("b", "3")], "--quotes=csv"),
        (TABS + "a\tC:\\new\n", "", [("a", "C:\\new")], "backslash escapes"),
        ('"key"\t"value"\n"a"\t"1"\n', "", [("a", "1")], ""),
        ('key\tvalue\tnote\na\t1\t"x"\n', "", [("a", "1")], 'ignored: "note"'),
        ('{"key":"a","value":"true","flags":"on"}', "", [("a", "true")], '"flags" is ignored'),
        ('{"key":"a","flags":0,"value":"a b"}', "", [("a", "a b")], '"flags" is ignored'),
        ('{"key":"a","value":"1","version":2}', "", [("a", "1")], '"version" is ignored'),
        ('{"key":"user","value":"data","create_revision":"new"}', "", [("user", "data")], ""),
        ('{"key":"user","value":"data","create_revision":1}', "", [("user", "data")], ""),
        ('{"a":"x","b":"Anna","flags":0}', "--columns=a,b", [("x", "Anna")], "ignored"),
        ('{"a":"x","b_base64":"YQ=="}', "--columns=a,b_base64", [("x", "YQ==")], "not decoded"),
        ('{"a":"x","A":"y"}', "--columns=A,a", [("y", "x")], ""),
        ('{"logo_base64":"YQ=="}', "", [("logo_base64", "YQ==")], ""),
        ('{"value_base64":"YQ=="}', "--format=map", [("value_base64", "YQ==")], ""),
        ('{"header":{"title":1}}', "", [("header", '{"title":1}')], "as written"),
        ('[{"key":"a"}]', "--format=map", [("key", "a")], ""),
        ('{"a":1.50,"b":-1e+10}', "", [("a", "1.50"), ("b", "-1e+10")], "as written"),
        ('{"a":[1,\r\n2]}', "", [("a", "[1,\r\n2]")], "as written"),
    ],
    ids=short,
)
def test_unambiguous_file_is_loaded(text: str, flags: str, pairs: Pairs, said: str) -> None:
    found = read(text, *flags.split())
    assert found[0] == pairs
    assert said in found[1]
    for step in range(1, 12):
        assert read(text, *flags.split(), step=step) == found


@pytest.mark.parametrize(
    ("text", "flags", "line", "readings"),
    [
        (
            "a;0,4\n",
            NUMBERED,
            1,
            {"--separator=semicolon": [("a", "0,4")], "--separator=comma": [("a;0", "4")]},
        ),
        ('a\tx,"y"\n', NUMBERED, 1, {"--separator=tab": [("a", 'x,"y"')]}),
        ("a\tx, y\n", NUMBERED, 1, {"--separator=tab": [("a", "x, y")]}),
        ('5" a\t3" b, c\n', NUMBERED, 1, {"--separator=tab": [('5" a', '3" b, c')]}),
        ("a,x, y\nb,z\n", NUMBERED, 1, {"--drop-extra-cells": [("a", "x"), ("b", "z")]}),
        (FILLER + "a\tx\ty\n", NUMBERED, 301, {"--drop-extra-cells": [*FILLED, ("a", "x")]}),
        (
            FILLER.replace("x", "x\ty") + "a\tx\n",
            NUMBERED,
            301,
            {"--drop-extra-cells": [*FILLED, ("a", "x")]},
        ),
        ("key,value\na,x, \n", "", 2, {"--drop-extra-cells": [("a", "x")]}),
        (
            TABS + FILLER + 'a\t"1"\n',
            "--format=csv",
            302,
            {"--quotes=csv": [*FILLED, ("a", "1")], "--quotes=none": [*FILLED, ("a", '"1"')]},
        ),
        (
            'key|value\na|"1\nb|2"\n',
            "",
            2,
            {"--quotes=csv": [("a", "1\nb|2")], "--quotes=none": [("a", '"1'), ("b", '2"')]},
        ),
        (
            TABS + 'a\t"1\t2"\n' + FILLER + 'b\t5"\n',
            "",
            303,
            {"--quotes=csv": [("a", "1\t2"), *FILLED, ("b", '5"')]},
        ),
        ('key,value\na,"1" x\n', "", 2, {"--quotes=none": [("a", '"1" x')]}),
        ("a,1\nkey,value\nb,2\n", "", 1, {"--header=2": [("b", "2")]}),
        (
            "key, value\na,  1\n",
            "",
            2,
            {"--spaces=trim": [("a", "1")], "--spaces=keep": [("a", "  1")]},
        ),
        ("key, value\na,1\nb, 2\n", "", 3, {"--spaces=keep": [("a", "1"), ("b", " 2")]}),
        ("key | value\na   | 1\n", "", 2, {"--spaces=trim": [("a", "1")]}),
        (
            "key,value\na,1\rb,2\n",
            "--drop-extra-cells",
            2,
            {"--line-end=any": [("a", "1"), ("b", "2")], "--line-end=lf": [("a", "1\rb")]},
        ),
        ("key,value\r\n\ra,1\r\n", "", 2, {"--line-end=crlf": [("\ra", "1")]}),
        (
            "key,value\n\ufeffa,1\n",
            "",
            2,
            {"--encoding=utf-8-sig": [("a", "1")], "--encoding=utf-8": [("\ufeffa", "1")]},
        ),
        (
            '[{"key":"a","flags":0,"value":"file"}]',
            "",
            1,
            {"--format=json": [("a", "file")], "--format=consul": [("a", "~)^")]},
        ),
        ('{"key":"a","value":"YQ==","flags":1}', "", 1, {"--format=json": [("a", "YQ==")]}),
        (
            '{"key":"a","flags":0,"value":"YQ=="}\r{"key":"b","flags":0,"value":"x y"}',
            "",
            2,
            {"--format=json": [("a", "YQ=="), ("b", "x y")]},
        ),
        (
            '{"key":"user","create_revision":1,"mod_revision":1,"version":1,"value":"data"}',
            "",
            1,
            {"--format=json": [("user", "data")]},
        ),
        (
            '{"kvs":[{"key":"YQ==","value":"Yg=="}]}',
            "",
            1,
            {"--format=json": [("YQ==", "Yg==")], "--format=etcd": [("a", "b")]},
        ),
        (
            '{"header":{"revision":1}}\n{"a":"1"}',
            "",
            2,
            {"--format=map": [("header", '{"revision":1}'), ("a", "1")]},
        ),
        (
            '{"a":"1"}\n{"key":"b","value":"2"}',
            "",
            2,
            {"--format=map": [("a", "1"), ("key", "b"), ("value", "2")]},
        ),
        (
            '{"id":"1","name":"a"}\n{"id":"2","name":"b","age":"3"}',
            "",
            2,
            {"--columns=id,name": [("1", "a"), ("2", "b")]},
        ),
    ],
    ids=short,
)
@pytest.mark.quick_cases(5)
def test_ambiguous_file_requires_flag(
    text: str, flags: str, line: int, readings: dict[str, Pairs]
) -> None:
    for step in (0, 3):
        with pytest.raises(Refused, match=f"^line {line}: ") as caught:
            read(text, *flags.split(), step=step)
        for flag, pairs in readings.items():
            assert flag in caught.value.remedy
            assert read(text, *flags.split(), flag, step=step)[0] == pairs


def test_summary_row_does_not_hide_separator() -> None:
    with pytest.raises(Refused, match="commas or by semicolons"):
        read("a;0,4\nb;1,2\nTotal 1,6\n", NUMBERED)


@pytest.mark.parametrize(
    ("value", "encoding"), [("zoë", "cp1252"), ("zoë", "utf-16-le"), ("a\0b", "utf-8")]
)
def test_error_suggests_encoding_flag_that_works(value: str, encoding: str) -> None:
    data = f"key,value\na,{value}\n".encode(encoding)
    with pytest.raises(Refused) as caught:
        with_flags(data)
    assert f"--encoding={encoding}" in caught.value.remedy
    assert with_flags(data, f"--encoding={encoding}")[0] == [(b"a", value.encode())]


def test_byte_order_mark_is_not_part_of_first_key() -> None:
    assert read("\ufeffa,1\n", NUMBERED, "--encoding=utf8", step=1)[0] == [("a", "1")]


HOSTILE = [
    *'\t,;|"" \r\n\\\0\x1a\x1e\x85\u2028\U000e0001[{12',
    *("\r\n", "a\ufeff", "é", "0,40", "true", "YQ==", "key", "value", "_base64", "flags", "kvs"),
    *("header", "PAR1", "BZh", "<html>", '"a"', '{"a": 1, "b": 2}', "a", "b", "c"),
]


def hostile_pairs(chance: Random) -> Pairs:
    """Return pairs built from few distinct fragments, so that all rows may share a fragment."""
    chunks = chance.sample(HOSTILE, chance.randint(1, 5))

    def cell(least: int) -> str:
        return "".join(chance.choices(chunks, k=chance.randint(least, 3)))

    return [(cell(1), cell(0)) for _ in range(chance.randint(1, 4))]


def assert_exact(text: str, pairs: Pairs, given: list[str], truth: list[str], step: int) -> int:
    """Add the *truth* flags that errors name until the text loads; return how many were added."""
    flags = list(given)
    while True:
        try:
            found, _ = read(text, *flags, step=step)
            break
        except ValueError as error:
            message = f"{error} {getattr(error, 'remedy', '')}"
        named = re.findall(r"--[a-z-]+", message)
        more = [flag for flag in truth if flag.partition("=")[0] in named and flag not in flags]
        assert more, (text, flags, message)
        flags += more
    assert found == pairs, (text, flags)
    assert read(text, *given, *truth, step=step)[0] == pairs, text
    return len(flags) - len(given)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.long
def test_csv_loads_exactly_or_error_names_required_flag(seed: int) -> None:
    chance, refused, count = Random(seed), 0, 1000
    for _ in range(count):
        pairs, separator = hostile_pairs(chance), chance.choice("\t,;|")
        has_header, is_quoted = chance.random() < 0.5, chance.random() < 0.7
        rows = [("key", "value"), *pairs] if has_header else pairs
        file = io.StringIO()
        if (
            is_quoted
            or separator in ",;"
            or any({*"".join(row)} & {separator, *"\r\n"} for row in rows)
        ):
            quotes_all = chance.random() < 0.5
            csv.writer(
                file,
                delimiter=separator,
                quoting=csv.QUOTE_ALL if quotes_all else csv.QUOTE_MINIMAL,
            ).writerows(rows)
            quotes = "csv"
        else:
            file.writelines(f"{separator.join(row)}\n" for row in rows)
            quotes = "none"
        truth = [
            "--format=csv",
            "--encoding=utf-8",
            f"--separator={separator}",
            f"--quotes={quotes}",
        ]
        given = [] if has_header else [NUMBERED]
        refused += bool(assert_exact(file.getvalue(), pairs, given, truth, chance.randint(0, 5)))
    assert 0 < refused < count / 3


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.quick_cases(1)
def test_json_loads_exactly_or_error_names_required_flag(seed: int) -> None:
    chance = Random(seed)
    others: list[dict[str, object]] = [
        {},
        {"flags": 0},
        {"flags": ["a"]},
        {"create_revision": "1"},
        {"version": 1},
    ]
    for _ in range(1000):
        pairs, other = list(dict(hostile_pairs(chance)).items()), chance.choice(others)
        records = [{"key": key, "value": value} | other for key, value in pairs]
        forms: list[tuple[str, Sequence[object]]] = [
            ("json", records),
            ("json", [records]),
            ("map", [dict(pairs)]),
        ]
        form, found = chance.choice(forms)
        if form == "map" and "key" in dict(pairs) and {"value", "value_base64"} & {*dict(pairs)}:
            continue  # this is a record
        indent, is_ascii = chance.choice([None, 2, "\t"]), chance.random() < 0.5
        text = "\n".join(json.dumps(one, indent=indent, ensure_ascii=is_ascii) for one in found)
        assert_exact(text, pairs, [], [f"--format={form}"], chance.randint(0, 5))


def test_dump_output_loads_without_flags() -> None:
    chance = Random(0)
    for _ in range(500):
        pairs = [
            (key.encode() + chance.choice([b"", b"\xff"]), value.encode() + chance.randbytes(size))
            for key, value in hostile_pairs(chance)
            for size in (0, 1)
        ]
        text = "".join(to_json(field("key", k) | field("value", v)) + "\n" for k, v in pairs)
        assert with_flags(text.encode(), step=chance.randint(0, 5))[0] == pairs


@pytest.mark.parametrize(
    ("text", "flags", "said"),
    [
        ('a,{"x":1,"y":2}\n', NUMBERED, "line 1: the separator splits .* double the quotes"),
        ('a,{"x":1,"y":2}\n', f"{NUMBERED} --quotes=none", "splits .* --drop-extra-cells"),
        ('\na,"x" y\n', NUMBERED, "line 2: a cell has an unterminated quote.* --quotes=none"),
        ("a\nb\n", NUMBERED, "fewer than 2 cells"),
        ('{"key":"s","value":"1","host":"h"}', "", "--format=json .* --format=map"),
        ("key,value\na,1\nvalue,key\n2,b\n", "", "line 3: .* different order.* --header=1"),
        ("key,value,a,b\nk,v,,\na,b,Key,Value\n", "", "line 3: .* different order"),
        (
            "id,name\n1,a\n\ufeffname,id\n",
            "--columns=id,name --encoding=utf-8-sig",
            "different order",
        ),
        ("|key|value|\n|-|-|\n|a|x\\|y|\n", "", "line 3: .* escapes are not supported"),
        ('[["a","1"],["b","2"]]', "", "must be an object.*jq"),
        ('[["a","1"],["b","2"]]', NUMBERED, "must be an object.*jq"),
        ('{"_id":{"$oid":"5f"},"name":"x"}', "--columns=_id,name", r'\|= \.\["\$oid"\]'),
        ('[ {"id":"a"}]', "--columns=id,name", 'missing field "name"'),
        ('[{"key":"a","value":null}]', "", "is null"),
    ],
    ids=short,
)
def test_error_names_real_cause(text: str, flags: str, said: str) -> None:
    for step in (0, 1):
        with pytest.raises(Refused) as caught:
            read(text, *flags.split(), step=step)
        message = f"{caught.value} {caught.value.remedy}"
        assert re.search(said, message)
        assert "--format=csv" not in message


RECORD = '{"key":"s","value":"1","host":"h"}\n'
MORE = '{"header":{"revision":"2"},"kvs":[{"key_text":"a","value_text":"1"}],"more":true}'


@pytest.mark.parametrize(
    ("text", "flags", "pairs", "said"),
    [
        (RECORD, "--format=json", [("s", "1")], '"host" is ignored'),
        (RECORD, "--format=map", [("key", "s"), ("value", "1"), ("host", "h")], ""),
        (RECORD * 2, "", [("s", "1")] * 2, '"host" is ignored'),
        (f"[{RECORD}]", "", [("s", "1")], '"host" is ignored'),
        ("key,value\nvalue,key\n", "--header=1", [("value", "key")], "look like a header"),
        ("a,1\nvalue,key\n", NUMBERED, [("a", "1"), ("value", "key")], "look like a header"),
        (
            "| key | value |\n|---|:-:|\n| a | 1 |\n",
            "--spaces=trim",
            [("a", "1")],
            "2 is a Markdown",
        ),
        ("key|value\n---|---\na|1\n", "", [("a", "1")], "Line 2 is a Markdown delimiter row"),
        ("key|value\n-|-\n", "", [("-", "-")], "look like a Markdown delimiter row"),
        ("key,value\n---,---\n", "", [("---", "---")], ""),
        ('a,{"x":1,"y":2}', f"{NUMBERED} --quotes=none --drop-extra-cells", [("a", '{"x":1')], ""),
        ('a,{"x":1},{"y":2}', f"{NUMBERED} --quotes=none", [("a", '{"x":1}')], "column 3"),
        (r'{"a":"\\xff"}', "--format=redis", [("a", r"\xff")], "correct for `redis-cli --json`"),
        (MORE, "", [("a", "1")], "The response is truncated: its range has more than 1 key."),
    ],
    ids=short,
)
def test_flag_or_later_content_resolves_ambiguity(
    text: str, flags: str, pairs: Pairs, said: str
) -> None:
    for step in (0, 1):
        found, notes = read(text, *flags.split(), step=step)
        assert found == pairs
        assert said in notes
