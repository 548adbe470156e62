"""Converts any secret to a token that fits into an HTTP header or gRPC's metadata, and back."""

import base64
import re
from contextlib import suppress

# Since Python 3.15, the URL-safe decoders warn about + and /.
FROM_URL_SAFE = bytes.maketrans(b"-_", b"+/")
PREFIX = b"base64:"
VISIBLE_ASCII = re.compile(rb"[!-~]+")


def token_for(secret: bytes) -> bytes:
    """Return the secret itself if every client can send it, and otherwise an encoding of it."""
    if VISIBLE_ASCII.fullmatch(secret) and not secret.startswith(PREFIX):
        return secret
    return PREFIX + base64.urlsafe_b64encode(secret)


def secret_in(token: bytes) -> bytes:
    """Return the secret for which `token_for` returns *token*, or else the token itself."""
    if not token.startswith(PREFIX):
        return token
    with suppress(ValueError):
        secret = base64.b64decode(token.removeprefix(PREFIX).translate(FROM_URL_SAFE))
        if secret and token_for(secret) == token:
            return secret
    return token
