"""Parsing the input of `regatta txn`."""

import io

import pytest
from hypothesis import given, strategies as some

from regatta.cli.formats.encoding import DECODERS, escape
from regatta.cli.formats.txn_language import Comparison, Operation, Txn, parse
from regatta.cli.subcommands.txn import read_txn


@pytest.mark.parametrize(
    ("lines", "encoding", "expected"),
    [
        (["then put a 1"], "text", Txn([], [Operation("put", b"a", b"1")], [])),
        (
            ["# first", "", "if a == 1", "  if exists b  ", "then get a", "else del b"],
            "text",
            Txn(
                [Comparison(b"a", "==", b"1"), Comparison(b"b", "exists")],
                [Operation("get", b"a")],
                [Operation("del", b"b")],
            ),
        ),
        (
            ["if exists == 1", "if a != 1", "if a < 1", "if a > 1", "then get exists"],
            "text",
            Txn(
                [
                    Comparison(b"exists", "==", b"1"),
                    *(Comparison(b"a", how, b"1") for how in ("!=", "<", ">")),
                ],
                [Operation("get", b"exists")],
                [],
            ),
        ),
        (
            [r'then put "a b" "say \"hi\"\n"', r"then put a\ {}"],
            "text",
            Txn([], [Operation("put", b"a b", b'say "hi"\n'), Operation("put", b"a\\", b"{}")], []),
        ),
        (
            ["then put 'a b' 'say \"hi\"\\n'", 'then put O\'Brien {"a":1}', "# 'tis"],
            "text",
            Txn(
                [],
                [
                    Operation("put", b"a b", b'say "hi"\\n'),
                    Operation("put", b"O'Brien", b'{"a":1}'),
                ],
                [],
            ),
        ),
        (
            [
                "then put \xab\xa0a\xa0\xbb \u2039b\u203a",
                "then put \u201ca b\u201d \u2018c\u2019",
                "then put \xaba\xbb \u201eb\u201c",
                'then put "\u201ca\u201d" it\u2019s',
            ],
            "text",
            Txn(
                [],
                [
                    Operation("put", b"a", b"b"),
                    Operation("put", b"a b", b"c"),
                    Operation("put", b"a", b"b"),
                    Operation("put", "\u201ca\u201d".encode(), "it\u2019s".encode()),
                ],
                [],
            ),
        ),
        (['then put 00ff ""'], "hex", Txn([], [Operation("put", b"\0\xff", b"")], [])),
    ],
)
def test_valid_lines_are_parsed(lines: list[str], encoding: str, expected: Txn) -> None:
    assert parse(lines, DECODERS[encoding]) == expected


@pytest.mark.parametrize(
    "word",
    [
        "'90s",
        "'",
        "'a'b",
        "\u201ca",
        "a\u201d",
        "{\u201ca\u201d:1}",
        "\u2019tis",
        "`a`",
        "\xab\\q\xbb",
    ],
)
def test_word_with_unbalanced_quote_is_literal(word: str) -> None:
    lines = [f"if {word} != 1", f'then put "a b" {word}', "then put 'c d' 1"]
    assert parse(lines, DECODERS["text"]) == Txn(
        [Comparison(word.encode(), "!=", b"1")],
        [Operation("put", b"a b", word.encode()), Operation("put", b"c d", b"1")],
        [],
    )


def test_apostrophes_are_literal_if_quoting_would_leave_too_few_words() -> None:
    found = parse(["then put 'tis dogs'"], DECODERS["text"])
    assert found.then == [Operation("put", b"'tis", b"dogs'")]


def test_carriage_return_in_quotes_is_kept() -> None:
    found = read_txn(io.BytesIO(b'then put a "b\rc"\r\n'), DECODERS["text"])
    assert found.then == [Operation("put", b"a", b"b\rc")]


@given(some.binary(), some.binary())
def test_any_bytes_can_be_written_in_double_quotes(key: bytes, value: bytes) -> None:
    words = [escape(data).replace('"', '\\"') for data in (key, value)]
    found = parse(['then put "{}" "{}"'.format(*words)], DECODERS["text"])
    assert found.then == [Operation("put", key, value)]


@pytest.mark.parametrize(
    ("lines", "encoding", "reason"),
    [
        ([], "text", "has no operations"),
        (["if a == 1"], "text", "has no operations"),
        (["then get a", "put a 1"], "text", 'line 2: expected if, then or else, not "put"'),
        (["x" * 5000], "text", f'line 1: expected if, then or else, not "{"x" * 40}..."'),
        (["if a = 1"], "text", "line 1: expected `if KEY == VALUE`"),
        (["if exists"], "text", "line 1: expected `if KEY == VALUE`"),
        (["then"], "text", "line 1: expected `put KEY VALUE`"),
        (["then put a"], "text", "line 1: expected `put KEY VALUE`"),
        (["then get a b"], "text", "line 1: expected `put KEY VALUE`"),
        (['then get "a'], "text", "line 1: unterminated quote"),
        (['then get "a"b'], "text", "line 1: unterminated quote, or missing space after it"),
        *(
            (
                [f"then put a {wrong}"],
                "text",
                "line 1: unterminated quote, or missing space after it",
            )
            for wrong in ("'b c", "'b c'd", "\u201cb c", "b c\u201d", "\u2018b c")
        ),
        (["then get `a` b"], "text", "line 1: ` is an accent, not a quote: put the word in quotes"),
        (["then get xy"], "hex", "line 1: invalid hex: use two digits"),
    ],
)
def test_syntax_error_names_line(lines: list[str], encoding: str, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        parse(lines, DECODERS[encoding])
