import contextlib

import pytest
from hypothesis import given, strategies as st

from regatta.base.saved_text import NotText, decode

TEXT = "grüße: ünicode 漢字\nnext\n"


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("mark", "encoding"),
    [
        ("", "utf-8"),
        ("\ufeff", "utf-8"),
        ("\ufeff", "utf-16-le"),
        ("\ufeff", "utf-16-be"),
        ("\ufeff", "utf-32-le"),
        ("\ufeff", "utf-32-be"),
    ],
)
def test_text_decodes_identically_for_any_encoding_and_line_ending(
    mark: str, encoding: str, end: str
) -> None:
    assert decode((mark + TEXT.replace("\n", end)).encode(encoding)) == TEXT


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        ("one\ngrüße".encode("cp1252"), r"it is not UTF-8 \(line 2\): save it as UTF-8"),
        ("key".encode("utf-16-le"), "like UTF-16 without a byte-order mark: save it as UTF-8"),
        (b"\xff\xfek", "it is not UTF-8"),
    ],
)
def test_undecodable_data_is_rejected_with_cause(data: bytes, cause: str) -> None:
    with pytest.raises(NotText, match=cause):
        decode(data)


@given(st.binary(max_size=20))
def test_arbitrary_bytes_are_decoded_or_rejected(data: bytes) -> None:
    with contextlib.suppress(NotText):
        assert "\r" not in decode(data)
