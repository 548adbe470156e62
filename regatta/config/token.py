"""Tokens that guard a service: given as they are, or in a file."""

from regatta.base.errors import StartError
from regatta.base.files import hint_on_missing
from regatta.base.saved_text import NotText, decode
from regatta.config.flags import Values, parse_secret
from regatta.config.stray_characters import quotes_around
from regatta.config.usage import usage_error

token_bytes_max = 1024
saved_bytes_max = 1 << 16  # with line ends, and up to four bytes a character


def token_of(values: Values, group: str) -> str:
    """Return the token that `--<group>.token` or the file beside it gives; empty for none."""
    token: str = values[f"{group}.token"]
    path: str = values[f"{group}.token-filename"]
    place = values.place(f"{group}.token-filename")
    if token and path:
        problem = f"{values.place(f'{group}.token')} and {place} are both given"
        raise usage_error(problem, "Keep the file: others can't see what is in it.")
    if not path:
        return token
    token = read_token(path, place)
    if slip := quotes_around(token):
        values.warnings.append(f"{place}: the token in {path} is taken as it is, and has {slip}")
    return token


def read_token(path: str, place: str) -> str:
    """Return the token in a file, which may end in a line break."""
    try:
        with open(path, "rb") as file:
            token = parse_secret(decode(file.read(saved_bytes_max)).strip())
    except OSError as error:
        raise wrong(place, f"can't read {path}: {error.strerror}{hint_on_missing(path)}") from None
    except NotText as error:
        raise wrong(place, f"{path} can't be read: {error}") from None
    except ValueError:
        raise wrong(place, f"{path} is not one line of printable ASCII") from None
    if not 0 < len(token) <= token_bytes_max:
        raise wrong(place, f"{path} has no token, or one of more than {token_bytes_max} bytes")
    return token


def wrong(place: str, problem: str) -> StartError:
    """Return the error of a file without a token."""
    return usage_error(f"{place}: {problem}", "Make one with: openssl rand -hex 32")
