"""The output formats of -o, in pipes and on terminals."""

import json

import pytest

from regatta.cli.exits import NOT_FOUND, SUCCESS
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_json_jsonl_and_table_formats(user: User, table: str) -> None:
    def scan(*arguments: str) -> str:
        return user.run("scan", table, *arguments).out.decode()

    pairs = json.loads(scan("-o", "json"))
    assert [(pair["key"], pair["value"]) for pair in pairs] == [("a", "1"), ("ab", "2"), ("b", "3")]
    assert [json.loads(line) for line in scan("-o", "jsonl").splitlines()] == pairs
    assert json.loads(user.run("get", table, "a", "-o", "json").out) == pairs[0]
    assert json.loads(scan("-o", "json", "--prefix=c")) == []
    assert "value" not in json.loads(scan("-o", "jsonl", "--keys", "--limit=1"))
    head, first, *_ = scan("-o", "table").splitlines()
    assert head.split() == ["KEY", "VALUE", "CREATED", "WRITTEN"]
    assert first.split()[:2] == ["a", "1"]


HOSTILE = b"\x1b[2J\x1b]0;owned\x07caf\xc3\xa9\xe2\x80\xae\xff"


SHOWN = r"\x1b[2J\x1b]0;owned\x07café\xe2\x80\xae\xff"


def test_values_cannot_inject_terminal_control_sequences(user: User, table: str) -> None:
    assert user.run("put", table, "hostile", "-", typed=HOSTILE).code == SUCCESS
    assert user.see("get", table, "hostile") == (SUCCESS, f"{SHOWN}\n")
    for form in ("text", "table", "raw", "raw0"):
        code, seen = user.see("scan", table, "-o", form)
        assert code == SUCCESS
        assert (SHOWN[:20] if form == "table" else SHOWN) in seen
        assert "\x1b" not in seen
    assert user.run("put", table, "text", "-", typed=HOSTILE[:-1]).code == SUCCESS
    for arguments in (["get", table, "text", "-o", "json"], ["dump", table]):
        code, seen = user.see(*arguments)
        assert code == SUCCESS
        assert r"\u001b[2J\u001b]0;owned\u0007café\u202e" in seen
        assert "\x1b" not in seen


def test_escaped_output_is_accepted_as_input(user: User, table: str) -> None:
    assert user.run("put", table, "--in=escaped", "copy", SHOWN).code == SUCCESS
    assert user.run("get", table, "copy").out == HOSTILE


def test_multiline_value_keeps_its_lines_only_in_get(user: User, table: str) -> None:
    assert user.run("put", table, "poem", "-", typed=b"one\n\ttwo\n").code == SUCCESS
    assert user.see("get", table, "poem") == (SUCCESS, "one\n\ttwo\n")
    assert "poem\tone\\n\\ttwo\\n\n" in user.see("scan", table)[1]


def test_error_escapes_control_characters(user: User, table: str) -> None:
    code, seen = user.see("get", table, "\x1b[2J")
    assert (code, seen) == (NOT_FOUND, f"regatta: key \\x1b[2J not found in {table}\n")


def test_table_format_fits_terminal(user: User, table: str) -> None:
    assert user.run("put", table, "long", "x" * 1000).code == SUCCESS
    lines = user.see("scan", table, "-o", "table")[1].splitlines()
    assert max(map(len, lines)) <= 80
    assert any("…" in line for line in lines)
