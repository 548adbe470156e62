"""Formats messages and their differences for a person to read."""

import difflib
import re

from google.protobuf import text_format
from google.protobuf.message import Message

LINES_MAX = 40


def describe(response: object, as_one_line: bool = True) -> str:
    """Return a message or an error as text, with long strings shortened."""
    if not isinstance(response, Message):
        return str(response)
    text = text_format.MessageToString(response, as_one_line=as_one_line)
    return re.sub(r'"(?:[^"\\]|\\.)*"', _shorten, text) or "(empty)"


def _shorten(match: re.Match[str]) -> str:
    text = match[0]
    return text if len(text) < 80 else f"{text[:20]}...{text[-8:]} ({len(text) - 2} characters)"


def contrast(expected: object, found: object) -> str:
    """Return the lines in which two responses differ: the model's with -, the server's with +."""
    if type(expected) is not type(found):
        return f"- {describe(expected)[:500]}\n+ {describe(found)[:500]}"
    sides = (describe(each, as_one_line=False).splitlines() for each in (expected, found))
    lines = list(difflib.unified_diff(*sides, "model", "server", lineterm="", n=4))
    return "\n".join(lines[:LINES_MAX] + ["..."] * (len(lines) > LINES_MAX))
