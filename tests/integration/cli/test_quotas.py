"""`regatta tables set-quota` and `regatta tables quotas`."""

import json

import pytest

from regatta.cli.exits import FAILED, NOT_FOUND, SUCCESS, WRONG_USAGE
from testing.daemon import Daemon
from tests.integration.cli.user import User, failure
from tests.integration.daemon.scrape import fetch

pytestmark = pytest.mark.long


def limits_of(user: User, *arguments: str) -> tuple[int, int]:
    (row,) = json.loads(user.run("tables", *arguments, "-o", "json").out)
    return row["max_bytes"], row["max_keys"]


def test_quota_is_set_enforced_and_removed(node: Daemon, user: User, table: str) -> None:
    assert limits_of(user, "set-quota", table, "--max-bytes=2KiB") == (2048, 0)
    assert limits_of(user, "set-quota", table, "--max-keys=4") == (2048, 4)
    assert (
        f'resource="keys",shard_id="10001",table="{table}"}} 0.75' in fetch(node, "/metrics").text
    )
    code, problem = failure(user.run("put", table, "large", "x" * 2048))
    assert (code, "quota of 2048 bytes" in problem) == (FAILED, True)
    assert user.run("tables", "quotas").out.split()[-4:] == [b"2,048", b"B", b"3", b"4"]
    assert limits_of(user, "set-quota", table, "--max-bytes=none") == (0, 4)
    assert user.run("put", table, "large", "x" * 2048).code == SUCCESS
    assert limits_of(user, "quotas", table) == (0, 4)


def test_mistakes_are_named(user: User) -> None:
    for words in (
        ["set-quota", "users"],
        ["set-quota", "--max-keys=1"],
        ["set-quota", "users", "--max-keys=0"],
        ["set-quota", "users", "--max-bytes=much"],
        ["create", "users", "--max-keys=1"],
    ):
        assert user.run("tables", *words).code == WRONG_USAGE, words
    assert user.run("tables", "set-quota", "missing", "--max-keys=1").code == NOT_FOUND
