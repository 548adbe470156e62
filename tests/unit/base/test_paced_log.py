"""The rate limit for log lines that clients and peers can cause."""

import logging

import pytest

from regatta.base.paced_log import PacedLog
from testing import virtual_time


@pytest.mark.usefixtures("frozen_time")
def test_excess_lines_are_suppressed_and_counted(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    log = PacedLog(logging.getLogger("test"), 2, 10.0)
    for number in range(5):
        log.info("line %d", number)
        log.debug("below the log level")
    virtual_time.advance(10.0)
    log.info("line %d", 5)
    log.info("line %d", 6)
    assert caplog.messages == [
        "line 0",
        "line 1",
        "line 5 (3 similar lines suppressed)",
        "line 6",
    ]
    assert caplog.records[0].funcName == "test_excess_lines_are_suppressed_and_counted"
