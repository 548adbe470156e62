"""Lines that others can cause."""

import logging

import pytest

from regatta.base.paced_log import PacedLog
from testing import virtual_time


@pytest.mark.usefixtures("frozen_time")
def test_what_is_too_much_is_left_out_and_counted(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    log = PacedLog(logging.getLogger("test"), 2, 10.0)
    for number in range(5):
        log.info("line %d", number)
        log.debug("nobody asked for this one")
    virtual_time.advance(10.0)
    log.info("line %d", 5)
    log.info("line %d", 6)
    assert caplog.messages == [
        "line 0",
        "line 1",
        "line 5 (3 like this were left out)",
        "line 6",
    ]
    assert caplog.records[0].funcName == "test_what_is_too_much_is_left_out_and_counted"
