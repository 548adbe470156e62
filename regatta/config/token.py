"""Reads the tokens that protect services, from a flag or from a file."""

from regatta.base.errors import StartError
from regatta.base.files import hint_on_missing
from regatta.base.saved_text import NotText, decode
from regatta.config.flags import Values, parse_secret
from regatta.config.stray_characters import quotes_around
from regatta.config.usage import usage_error

token_bytes_max = 1024
saved_bytes_max = 1 << 16  # allows for line endings and up to four bytes per character


def token_of(values: Values, group: str) -> str:
    """Return the token from `--<group>.token` or `--<group>.token-filename`; empty if unset."""
    token: str = values[f"{group}.token"]
    path: str = values[f"{group}.token-filename"]
    place = values.place(f"{group}.token-filename")
    if token and path:
        problem = f"{values.place(f'{group}.token')} and {place} cannot both be set"
        raise usage_error(
            problem, "Prefer the file, which keeps the token hidden from other users."
        )
    if not path:
        return token
    token = read_token(path, place)
    if slip := quotes_around(token):
        values.warnings.append(
            f"{place}: the token in {path} is used literally but contains {slip}"
        )
    return token


def read_token(path: str, place: str) -> str:
    """Return the token in a file, which may end in a line break."""
    try:
        with open(path, "rb") as file:
            token = parse_secret(decode(file.read(saved_bytes_max)).strip())
    except OSError as error:
        raise wrong(place, f"cannot read {path}: {error.strerror}{hint_on_missing(path)}") from None
    except NotText as error:
        raise wrong(place, f"cannot read {path}: {error}") from None
    except ValueError:
        raise wrong(place, f"{path} is not one line of printable ASCII") from None
    if not 0 < len(token) <= token_bytes_max:
        raise wrong(place, f"the token in {path} is empty or longer than {token_bytes_max} bytes")
    return token


def wrong(place: str, problem: str) -> StartError:
    """Return the error for an invalid token file."""
    return usage_error(f"{place}: {problem}", "Generate a token with: openssl rand -hex 32")
