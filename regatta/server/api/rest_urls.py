"""Decodes the paths and queries of the resource routes."""

import re
from collections.abc import Collection
from contextlib import suppress
from typing import NamedTuple
from urllib.parse import unquote_to_bytes

from regatta.base import limits
from regatta.base.durations import EXAMPLES, parse_duration
from regatta.base.errors import InvalidArgument
from regatta.base.printable import printable
from regatta.base.suggestions import closest
from regatta.base.times import current_time, parse_time
from regatta_client.times import unix_ms

BAD_ESCAPE = re.compile(r"%(?![0-9a-fA-F]{2})")
INTEGER = re.compile(rb"[0-9]{1,18}")
REVISION = re.compile(rb"[1-9][0-9]{0,18}")
# A space between a time and its offset is a plus sign that was not percent-encoded.
LOST_PLUS = re.compile(r"(:[0-9]{2}(?:\.[0-9]+)?) ([0-9]{2}(?::?[0-9]{2})?)$")
ONLY_READS = (
    "only reads can be at an earlier revision; to return a key to an earlier value, use "
    "POST /v1/history/rollback"
)
BOOLEANS = {b"true": True, b"1": True, b"": True, b"false": False, b"0": False}
CACHE_BUSTER = "_"  # a parameter that some libraries add to every URL
shown_bytes_max = 50  # of client input in an error message
typo_similarity = 0.7


def percent_decoded(text: str, field: str) -> bytes:
    """Return the bytes of a part of a URL. Raises InvalidArgument, which names *field*."""
    if BAD_ESCAPE.search(text):
        raise InvalidArgument(
            f"{field}: % must be followed by two hexadecimal digits; write a percent sign as %25"
        )
    return unquote_to_bytes(text.encode(errors="surrogateescape"))


def shown(value: bytes) -> str:
    """Return client input for an error message."""
    return printable(value[:shown_bytes_max].decode(errors="backslashreplace"))


class ReadPoint(NamedTuple):
    """The fields of a request that select what it reads; both are 0 for the newest revision."""

    revision: int = 0
    time_ms: int = 0


class Parameters:
    """The parameters in the query of a URL. All methods raise InvalidArgument."""

    def __init__(self, query: str, known: Collection[str]) -> None:
        """Reject parameters that are not *known*: ignoring one could change a result unnoticed."""
        if query.count("&") >= limits.url_parameters_max:
            raise InvalidArgument(
                f"the URL has more than {limits.url_parameters_max} parameters; read more keys "
                "with several requests, or with POST /v1/kv/txn"
            )
        self._values: dict[str, list[bytes]] = {}
        for part in filter(None, query.replace("+", " ").split("&")):
            written, _, value = part.partition("=")
            name = shown(percent_decoded(written, "query"))
            if name in known:
                self._values.setdefault(name, []).append(percent_decoded(value, name))
            elif name != CACHE_BUSTER:
                raise InvalidArgument(f"unknown parameter {name}: {_advice(name, known)}")

    def __contains__(self, name: str) -> bool:
        return name in self._values

    def all(self, name: str) -> list[bytes]:
        """Return the values of a parameter that may be repeated."""
        return self._values.get(name, [])

    def get(self, name: str) -> bytes:
        """Return the value of a parameter, or b"" if it is missing."""
        values = self._values.get(name, [b""])
        if len(values) > 1:
            raise InvalidArgument(f"{name} is given twice")
        return values[0]

    def flag(self, name: str, *, default: bool = False) -> bool:
        """Return a boolean; a parameter without a value is true."""
        found = BOOLEANS.get(self.get(name).lower()) if name in self else default
        if found is None:
            raise self.invalid(name, "true or false")
        return found

    def count(self, name: str, default: int) -> int:
        """Return an integer that is not negative."""
        if name not in self:
            return default
        if not INTEGER.fullmatch(self.get(name)):
            raise self.invalid(name, "a whole number")
        return int(self.get(name))

    def duration_s(self, name: str) -> float | None:
        """Return a duration that is not negative, or None if the parameter is missing."""
        if name not in self:
            return None
        try:
            seconds = parse_duration(self.get(name).decode())
        except ValueError:
            seconds = -1.0
        if seconds < 0:
            raise self.invalid(name, f"a duration with a unit, such as {EXAMPLES}, up to 100 years")
        return seconds

    def read_point(self, name: str) -> ReadPoint:
        """Return a revision or a time."""
        if name not in self:
            return ReadPoint()
        if REVISION.fullmatch(self.get(name)):
            return ReadPoint(revision=int(self.get(name)))
        with suppress(ValueError):
            text = LOST_PLUS.sub(r"\1+\2", self.get(name).decode())
            time = parse_time(text, current_time(), allows_local=False)
            if (time_ms := unix_ms(time)) > 0:
                return ReadPoint(time_ms=time_ms)
        examples = "2026-03-01T14:02:00Z or 10m%20ago"
        raise self.invalid(name, f"a revision above 0, or a time with its zone, such as {examples}")

    def invalid(self, name: str, wanted: str) -> InvalidArgument:
        """Return the error for a value that is not what *wanted* describes."""
        return InvalidArgument(f'{name} must be {wanted}, got "{shown(self.get(name))}"')

    def exclude(self, name: str, *others: str) -> None:
        """Reject the combination of a parameter with any of the *others*."""
        for other in others:
            if name in self and other in self:
                raise InvalidArgument(f"{name}: cannot be combined with {other}; set only one")


def _advice(name: str, known: Collection[str]) -> str:
    if name == "at":
        return ONLY_READS
    if near := closest(name.lower(), list(known), typo_similarity):
        return f"did you mean {near}?"
    accepted = f"accepts {', '.join(known)}" if known else "has no parameters"
    return f"this request {accepted}. In a key, write ? as %3F"
