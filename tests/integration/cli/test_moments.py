"""Revisions, times and durations on the command line."""

import time
from argparse import ArgumentTypeError, Namespace
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime

import pytest
from hypothesis import given, strategies as some

from regatta.base.errors import StartError
from regatta.cli.arguments.moments import moment_at
from regatta.cli.arguments.periods import check_order
from regatta.cli.arguments.times import span_s
from regatta.cli.formats.txn_language import comparison
from regatta.cli.output.text import duration_text, time_text
from regatta.cli.registry import module_of
from regatta_client.times import unix_ms

NOW = datetime.fromisoformat("2026-12-27T15:00:00+01:00")


@pytest.fixture(autouse=True, scope="module")
def central_european_time() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize("text", ["1", "1402", "20261227", str((1 << 63) - 1)])
def test_number_is_revision(text: str) -> None:
    assert moment_at(text, NOW) == int(text)


@pytest.mark.parametrize(
    "words",
    [
        "watch t --since",
        "get t k --at",
        "scan t --at",
        "dump t --at",
        "history t --from",
        "history t --to",
        "diff t --from",
        "diff t --from=1 --to",
        "rollback t --to",
        "rollback t --to=1 --unchanged-since",
        "compact t --before",
        "restore --to",
        "put t k v --if-revision",
        "tables raise-revision t --above",
    ],
)
def test_revision_is_accepted_as_it_is_printed(words: str) -> None:
    command, *arguments = words.split()
    parse = module_of(command).parser().parse_args
    for revision in 1204, 12_345_678:
        assert parse([*arguments, f"{revision:,}"]) == parse([*arguments, str(revision)])
    for text in "1,2", "1,2040", "1204,000", ",204", "1,204,", "0,204":
        with pytest.raises(StartError):
            parse([*arguments, text])


def test_transaction_accepts_printed_revision() -> None:
    words = [(word, None) for word in ("revision", "k", "==", "1,204")]
    assert comparison(words, str.encode).revision == 1204


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("14:02", "2026-12-27T13:02Z"),
        ("9:02:30", "2026-12-27T08:02:30Z"),
        ("15:00", "2026-12-27T14:00Z"),
        ("15:00:01", "2026-12-26T14:00:01Z"),
        ("10m ago", "2026-12-27T13:50Z"),
        ("10 minutes ago", "2026-12-27T13:50Z"),
        ("1 Hour 30 mins ago", "2026-12-27T12:30Z"),
        ("yesterday", "2026-12-26T14:00Z"),
        ("yesterday 9:00", "2026-12-26T08:00Z"),
        ("14:02 UTC", "2026-12-26T14:02Z"),
        ("2026-10-25 02:30 UTC", "2026-10-25T02:30Z"),
        ("1d1h30m ago", "2026-12-26T12:30Z"),
        ("2026-12-27 14:02", "2026-12-27T13:02Z"),
        ("2026-07-01 14:02", "2026-07-01T12:02Z"),
        ("2026-12-27", "2026-12-26T23:00Z"),
        ("2026-12-27t14:02:30.5z", "2026-12-27T14:02:30.5Z"),
        ("2026-12-27T14:02-05:00", "2026-12-27T19:02Z"),
    ],
)
def test_time_is_local_unless_it_has_zone(text: str, meant: str) -> None:
    assert moment_at(text, NOW) == datetime.fromisoformat(meant)


@pytest.mark.parametrize(
    ("text", "now", "meant"),
    [
        ("14:00", "2026-10-25T09:00Z", "2026-10-24T12:00Z"),
        ("02:30", "2026-10-25T01:10Z", "2026-10-25T00:30Z"),
        ("02:30", "2026-10-25T01:40Z", "2026-10-25T01:30Z"),
        ("2h ago", "2026-10-25T02:00Z", "2026-10-25T00:00Z"),
    ],
)
def test_end_of_summer_time_is_respected(text: str, now: str, meant: str) -> None:
    assert moment_at(text, datetime.fromisoformat(now)) == datetime.fromisoformat(meant)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        *((text, "revision from 1") for text in ("0", str(1 << 63), "9" * 5000)),
        *((text, "write '10m ago'") for text in ("10m", "-10m")),
        *((text, "like 1234") for text in ("", "-1", "25:00", "ago", "10 ago", "-5m ago", "noon")),
        *((text, "like 1234") for text in ("2026-13-01", "9999999999d ago", "\u0661")),
        ("2026-10-25 02:30", r"ambiguous.*02:30:00.000\+02:00' or .*02:30:00.000\+01:00'"),
        ("2026-03-29 02:30", "does not exist"),
        ("2026-12-27 14:02+01:00 UTC", "like 1234"),
        ("1969-12-31", "after 1970"),
    ],
    ids=lambda text: text[:20],
)
def test_error_says_what_to_write(text: str, said: str) -> None:
    with pytest.raises(ArgumentTypeError, match=said):
        moment_at(text, NOW)


@given(some.text("0123456789:-+.TZdhms ago", max_size=30) | some.datetimes().map(str))
def test_no_text_causes_another_error(text: str) -> None:
    with suppress(ArgumentTypeError):
        moment_at(text, NOW)


@pytest.mark.parametrize("text", ["2026-10-25T00:30:00.001Z", "2026-10-25T01:30:00.999Z"])
def test_printed_time_means_the_same_moment(text: str) -> None:
    moment = datetime.fromisoformat(text)
    assert moment_at(time_text(unix_ms(moment)), NOW) == moment


def test_reversed_range_is_rejected() -> None:
    for since, until in ((5, 4), (NOW, moment_at("1s ago", NOW))):
        with pytest.raises(StartError, match="is after --until"):
            check_order(Namespace(since=since, until=until))
    for since, until in ((4, 4), (5, NOW), (None, 4)):
        check_order(Namespace(since=since, until=until))


@pytest.mark.parametrize("text", ["7d", "36h", "90m", "45s", "1500ms"])
def test_printed_duration_can_be_parsed(text: str) -> None:
    assert duration_text(span_s(text)) == text
