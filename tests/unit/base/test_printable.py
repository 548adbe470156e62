"""Characters in untrusted text that could control a terminal or mislead a reader are escaped."""

import json
import unicodedata

import pytest

from regatta.base.printable import printable


@pytest.mark.long
def test_all_unicode_control_and_format_characters_are_escaped() -> None:
    for number in range(0x110000):
        char = chr(number)
        is_unsafe = unicodedata.category(char) in ("Cc", "Cf", "Zl", "Zp", "Cs")
        if is_unsafe:
            assert printable(char).isascii(), hex(number)
        elif unicodedata.category(char) != "Cn":
            assert printable(char) == char, hex(number)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("a\x9b31mb", r"a\u009b31mb"),
        ("a\u202eb", r"a\u202eb"),
        ("a\nb\tc", r"a\u000ab\u0009c"),
        ("\U000e0041", r"\udb40\udc41"),
        ("grün 表 🙂", "grün 表 🙂"),
    ],
)
def test_escapes_are_valid_json(text: str, shown: str) -> None:
    assert printable(text) == shown
    assert json.loads(f'"{shown}"') == text


def test_multiline_text_keeps_newlines_and_tabs() -> None:
    assert printable("a\n\tb\r\x1b", lines=True) == "a\n\tb\\u000d\\u001b"
