"""Reads the valid JSON that msgspec rejects: huge integers, and unpaired surrogates in strings.

JavaScript and Java write such a surrogate if they have cut a string within an emoji.
"""

import json
import re
from typing import Any, NoReturn

from msgspec import Raw

from regatta.kafka.decoding.errors import Unreadable

digits_max = 4000  # msgspec and int() reject more than 4,300
SURROGATE = re.compile("[\ud800-\udfff]")
ESCAPED_SURROGATE = re.compile(rb"\\u[dD][89a-fA-F]")


def read_unusual(data: bytes) -> Any:
    """Return the content of such JSON, in which these values remain text.

    Raises ValueError for any other data, or Unreadable.
    """
    is_unusual = False

    def integer(text: str) -> int | Raw:
        nonlocal is_unusual
        is_unusual |= len(text) > digits_max
        return Raw(text) if len(text) > digits_max else int(text)

    def encodable(content: Any) -> Any:
        nonlocal is_unusual
        if isinstance(content, dict):
            if any(map(SURROGATE.search, content)):
                raise Unreadable("the name of a member has an unpaired surrogate")
            return {name: encodable(value) for name, value in content.items()}
        if isinstance(content, list):
            return list(map(encodable, content))
        if isinstance(content, str) and SURROGATE.search(content):
            is_unusual = True
            return Raw(json.dumps(content, ensure_ascii=False).encode(errors="backslashreplace"))
        return content

    found = json.loads(data.decode(), parse_float=Raw, parse_int=integer, parse_constant=reject)
    found = encodable(found)
    if not is_unusual:
        raise ValueError("the JSON has no unusual value")
    return found


def reject(constant: str) -> NoReturn:
    """Raise ValueError for NaN or an infinity, which JSON lacks."""
    raise ValueError(f"{constant} is not valid in JSON")


def without_surrogates(data: bytes) -> bytes:
    """Return JSON of the same structure, with other characters in place of escaped surrogates."""
    return ESCAPED_SURROGATE.sub(rb"\\u01", data)
