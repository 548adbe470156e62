"""Arbitrary bytes survive the round trip through command-line input and output."""

import os

import pytest
from hypothesis import given, strategies as some

from regatta.base.printable import UNSAFE, UNSAFE_IN_LINES
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.encoding import DECODERS, escape, readable, unescape
from tests.integration.cli.user import User

# Random bytes are rarely text, and random text is mostly harmless, so add tricky characters.
BYTES = some.one_of(
    some.binary(max_size=40),
    some.text(max_size=20).map(str.encode),
    some.text('ab\\"\n\t\x00\x1b\x85\u202e\U000e0001x0', max_size=20).map(str.encode),
)


@given(BYTES)
def test_escaped_bytes_round_trip_and_are_terminal_safe(data: bytes) -> None:
    assert unescape(escape(data)) == data
    assert not UNSAFE.search(escape(data))


@given(BYTES)
def test_terminal_output_is_plain_text_or_escaped(data: bytes) -> None:
    assert readable(data) in (data.decode(errors="replace"), escape(data))
    assert not UNSAFE.search(readable(data))
    assert not UNSAFE_IN_LINES.search(readable(data, lines=True))


@pytest.mark.parametrize(
    ("encoding", "text", "data"),
    [
        ("text", r"a\n", rb"a\n"),
        ("text", "ä\udcff", b"\xc3\xa4\xff"),  # a byte of the command line that is not UTF-8
        ("escaped", r"a\x00\\\n\"", b'a\0\\\n"'),
        ("escaped", "ä", "ä".encode()),
        ("hex", "00fF", b"\0\xff"),
        ("base64", "AP8=", b"\0\xff"),
        ("base64", "", b""),
    ],
)
def test_arguments_are_decoded_to_bytes(encoding: str, text: str, data: bytes) -> None:
    assert DECODERS[encoding](text) == data


@pytest.mark.parametrize(
    ("encoding", "text", "reason"),
    [
        ("escaped", r"\q", "a backslash must be followed by"),
        ("escaped", r"\x0", "a backslash must be followed by"),
        ("escaped", "a\\", "a backslash must be followed by"),
        ("hex", "0", "two digits per byte"),
        ("base64", "AP8", "invalid base64"),
        ("base64", "A\n==", "invalid base64"),
    ],
)
def test_invalid_encoding_is_explained(encoding: str, text: str, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        DECODERS[encoding](text)


@pytest.mark.long
def test_keys_and_values_accept_other_encodings_and_leading_dashes(user: User, table: str) -> None:
    assert user.run("put", table, "--in=escaped", r"\x00\xff", r"a\n").code == SUCCESS
    assert user.run("get", table, "--in=hex", "00ff").out == b"a\n"
    assert user.run("get", table, "--in=base64", "AP8=").out == b"a\n"
    assert user.run("put", table, "-1", "-2").code == SUCCESS
    assert user.run("get", table, "--", "-1").out == b"-2"
    assert "with a dash after --" in user.run("put", table, "key", "-value").err
    assert user.run("put", table, "--if-absent", "--", "-k", "--value").code == SUCCESS
    assert user.run("get", "--in=hex", "--", table, "2d6b").out == b"--value"
    assert user.run("put", "-o", "text", "--", "-t", "-k", "-v").code == SUCCESS
    assert user.run("scan", "--", "-t").out == b"-k\t-v\n"


@pytest.mark.long
def test_argument_bytes_are_preserved_in_any_locale(user: User, table: str) -> None:
    if user.shell("localedef -i de_DE -f ISO-8859-1 ./de_DE.ISO-8859-1").code:
        pytest.skip("needs localedef and its sources")
    user.variables |= {"LOCPATH": str(user.home), "LC_ALL": "de_DE.ISO-8859-1"}
    key, other = os.fsdecode(b"M\xfcller"), os.fsdecode(f"{table}-".encode() + b"\xfc")
    assert user.run("put", table, key, "\xe4").code == SUCCESS
    assert user.run("scan", table, "--prefix=M").out == b"M\xfcller\t\xc3\xa4\n"
    assert user.run("get", table, key).out == "\xe4".encode()
    assert user.run("put", "--in=escaped", other, rf"{key}\n", "1").code == SUCCESS
    assert user.run("scan", other, "--keys").out == b"M\xfcller\n\n"
    assert os.fsencode(other) in user.run("tables").out.splitlines()
    assert user.run("tables", "create", f"{table}-\xe4").code == SUCCESS
    assert user.run("scan", f"{table}-\xe4") == (SUCCESS, b"", "")
    assert user.run("tables", "create", other).err.endswith(r"-\xfc is not valid UTF-8" + "\n")
