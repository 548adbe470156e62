"""Which failures are logged, and how names appear."""

import logging

import pytest

from regatta_client import DeadlineExceeded, Unauthenticated, Unavailable
from regatta_client.errors import no_connection
from regatta_client.failure_log import FailureLog, describe, warning_interval_s, warnings_at_once
from testing import virtual_time

ONE_WAY = True
DOWN = Unavailable("down")


@pytest.fixture
def log(caplog: pytest.LogCaptureFixture, frozen_time: None) -> FailureLog:
    caplog.set_level(logging.INFO, "regatta_client")
    return FailureLog("it")


def test_long_outage_has_one_warning_for_each_cause(
    log: FailureLog, caplog: pytest.LogCaptureFixture
) -> None:
    log.note_success()
    for second in range(3600):
        log.note_failure(Unavailable(f"behind by {second} s"))
        log.note_failure(DeadlineExceeded("silent", f"node-{second % 3}"))
        virtual_time.advance(1)
    log.note_success()
    log.note_success()
    assert [(record.levelname, record.message) for record in caplog.records] == [
        ("WARNING", "it has failed and is retrying: behind by 0 s"),
        ("WARNING", "it has failed and is retrying: silent (DEADLINE_EXCEEDED from node-0)"),
        ("INFO", "it has recovered after 3600.0 s"),
    ]


def test_connection_failures_with_different_remedies_are_different_causes(
    log: FailureLog, caplog: pytest.LogCaptureFixture
) -> None:
    for text in ("Connection refused", "CERTIFICATE_VERIFY_FAILED"):
        for address in ("https://a:1", "https://b:1"):
            log.note_failure(no_connection(text, address, ""))
    refused, untrusted = caplog.messages
    assert "connection refused" in refused
    assert "not trusted" in untrusted


def test_flapping_node_is_logged_once_per_interval(
    log: FailureLog, caplog: pytest.LogCaptureFixture
) -> None:
    for _ in range(int(10.5 * warning_interval_s)):
        log.note_failure(DOWN)
        log.note_success()
        virtual_time.advance(1)
    levels = [record.levelname for record in caplog.records]
    assert levels == ["WARNING", "INFO"] * (warnings_at_once + 10)
    assert "(outages that were not logged: 59)" in caplog.messages[-2]


def test_flapping_hides_neither_new_cause_nor_lasting_outage(
    log: FailureLog, caplog: pytest.LogCaptureFixture
) -> None:
    for _ in range(warnings_at_once):
        log.note_failure(DOWN)
        log.note_success()
    caplog.clear()
    log.note_failure(DOWN)
    log.note_failure(Unauthenticated("revoked"))
    virtual_time.advance(warning_interval_s + 1)
    log.note_failure(DOWN)
    assert [message.rpartition(": ")[2] for message in caplog.messages] == ["revoked", "down"]


def test_nothing_is_logged_after_the_end(log: FailureLog, caplog: pytest.LogCaptureFixture) -> None:
    log.note_failure(DOWN)
    log.note_stopped(ValueError("a value"))
    log.note_end("is lost")
    log.note_success()
    log.note_failure(DOWN)
    assert caplog.messages[1:] == ["it was stopped by ValueError before it was closed"]


def test_text_is_escaped(log: FailureLog, caplog: pytest.LogCaptureFixture) -> None:
    log.subject = describe("lock", "é%s\n\u202e".encode(), b"\xff\x1b[2J")
    log.note_failure(Unavailable("a\r\nb\x9b%d"))
    assert caplog.messages == [
        r"Regatta lock (table 'é%s\n\u202e', key b'\xff\x1b[2J') has failed and is retrying: "
        r"a\r\nb\x9b%d"
    ]


def test_long_key_is_shortened() -> None:
    subject = describe("watch", b"t", b"k" * 1024, b"l")
    assert subject == f"Regatta watch (table 't', keys from '{'k' * 100}'...)"
