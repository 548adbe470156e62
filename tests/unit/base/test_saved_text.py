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
def test_text_is_the_same_however_it_was_saved(mark: str, encoding: str, end: str) -> None:
    assert decode((mark + TEXT.replace("\n", end)).encode(encoding)) == TEXT


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        ("one\ngrüße".encode("cp1252"), r"it is not UTF-8 \(line 2\): save it as UTF-8"),
        ("key".encode("utf-16-le"), "as UTF-16 without a mark does: save it as UTF-8"),
        (b"\xff\xfek", "it is not UTF-8"),
    ],
)
def test_what_is_no_text_is_refused_by_its_cause(data: bytes, cause: str) -> None:
    with pytest.raises(NotText, match=cause):
        decode(data)


@given(st.binary(max_size=20))
def test_any_bytes_are_text_or_refused(data: bytes) -> None:
    with contextlib.suppress(NotText):
        assert "\r" not in decode(data)
