"""`regatta status`, with and without --watch."""

import json
import os
import signal

import pytest

from regatta.cli.exits import INTERRUPTED
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_status_lists_tables(user: User, table: str) -> None:
    assert table in user.run("status").out.decode()
    assert json.loads(user.run("status", "-o", "json").out)["tables"][table]["leader"] == "1"


def test_interrupted_command_exits_with_130(user: User) -> None:
    reading, writing = os.pipe()
    with user.start("status", "--watch", "-o", "json", stdout=writing) as process:
        os.read(reading, 1)
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_S) == INTERRUPTED
    os.close(reading)
    os.close(writing)


def test_status_watch_redraws_screen(user: User, table: str) -> None:
    seen = user.shell("timeout -s INT 8 script -qc 'regatta status --watch' /dev/null")
    looks = seen.out.decode().split("\x1b[H\x1b[J")[1:]
    assert len(looks) > 1
    assert all(table in look for look in looks[:-1])
