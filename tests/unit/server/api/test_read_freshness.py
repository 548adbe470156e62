"""Parsing of the metadata with which clients request fresh reads."""

import pytest

from regatta.base.errors import InvalidArgument
from regatta.server.api.call_context import NOBODY, Context
from regatta.server.api.read_freshness import max_age


def asked(text: str) -> Context:
    return Context([(b"regatta-max-age", text.encode())], NOBODY, None)


def test_max_age_is_parsed_as_seconds() -> None:
    assert max_age(Context([], NOBODY, None)) == (None, False)
    found = [max_age(asked(text)) for text in ("0", "5", "0.25", "5.000000")]
    assert found == [(0, False), (5, False), (0.25, False), (5, False)]


def test_max_age_may_have_units() -> None:
    found = [max_age(asked(text)) for text in ("300ms", "1m30s", "1 day", "5s; end-to-end")]
    assert found == [(0.3, False), (90, False), (86_400, False), (5, True)]


@pytest.mark.parametrize("text", ["5;end-to-end", "5; end-to-end", "5.0 ; end-to-end"])
def test_max_age_can_span_clusters(text: str) -> None:
    assert max_age(asked(text)) == (5, True)


@pytest.mark.parametrize(
    "text", ["", "-1", "-5s", "off", "5;", "5; x", "1e3", "nan", "1" * 10, " 5", "\u0665"]
)
def test_invalid_max_age_is_rejected(text: str) -> None:
    with pytest.raises(InvalidArgument, match="regatta-max-age must be a number of seconds"):
        max_age(asked(text))
