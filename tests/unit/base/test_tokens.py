"""Only the tokens that `token_for` encodes are decoded."""

import pytest

from regatta.base.tokens import secret_in, token_for


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("token", [b"ab+/", b"base64:ab+/", b"base64:"])
def test_other_token_is_its_own_secret(token):
    assert secret_in(token) == token


def test_encoded_secret_is_decoded():
    assert token_for(b"\xfb\xff\xfe") == b"base64:-__-"
    assert secret_in(b"base64:-__-") == b"\xfb\xff\xfe"
