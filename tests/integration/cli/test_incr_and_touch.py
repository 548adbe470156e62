"""`regatta incr` and `regatta touch`."""

import pytest

from regatta.cli.exits import FAILED, NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta_client import Table
from tests.integration.cli.user import User, failure

pytestmark = pytest.mark.long
NO_TTL = 'regatta: key "a" has no TTL: --add-ttl gives it one\n'
MISSING = 'regatta: key "none" does not exist\n'


def test_incr_adds_to_counter(user: User, table: str) -> None:
    assert user.run("incr", table, "n") == (SUCCESS, b"1\n", "")
    assert user.run("incr", table, "n", "-5") == (SUCCESS, b"-4\n", "")
    user.run("put", table, "text", "one")
    assert failure(user.run("incr", table, "text"))[0] == FAILED


@pytest.mark.parametrize("number", [1 << 63, -(1 << 63) - 1])
def test_out_of_range_increment_is_usage_error(user: User, number: int) -> None:
    done = user.run("incr", "table", "n", str(number))
    assert (done.code, done.out) == (WRONG_USAGE, b"")
    assert done.err.startswith(f"regatta: argument BY: {number} is out of range")


def test_counter_keeps_its_first_ttl(user: User, users: Table) -> None:
    name = users.name.decode()
    assert user.run("incr", name, "n", "--ttl=1h") == (SUCCESS, b"1\n", "")
    deadline_ms = users.get("n", linearizable=True).deadline_ms
    assert user.run("incr", name, "n", "2", "--ttl=2h") == (SUCCESS, b"3\n", "")
    assert users.get("n", linearizable=True).deadline_ms == deadline_ms > 0


def test_touch_renews_keys_and_reports_skipped_ones(user: User, table: str) -> None:
    for key in ("t1", "t2"):
        assert user.run("put", table, key, "1", "--ttl=1h").code == SUCCESS
    assert user.run("touch", table, "t1", "a", "--ttl=2h") == (SUCCESS, b"1\n", NO_TTL)
    assert user.run("touch", table, "--prefix=t", "--ttl=3h") == (SUCCESS, b"2\n", "")
    done = user.run("touch", table, "a", "none", "--ttl=2h")
    assert done == (NOT_FOUND, b"0\n", NO_TTL + MISSING)
    for prefix, reason in ("a", "--add-ttl gives them one"), ("x", "there are no keys"):
        done = user.run("touch", table, f"--prefix={prefix}", "--ttl=2h")
        assert (done.code, done.out) == (NOT_FOUND, b"0\n")
        assert reason in done.err
    assert user.run("touch", table, "--ttl=2h").code == WRONG_USAGE


def test_touch_adds_ttl_on_request(user: User, table: str) -> None:
    adding = "--ttl=1h", "--add-ttl"
    assert user.run("touch", table, "b", "none", *adding) == (SUCCESS, b"1\n", MISSING)
    assert user.run("touch", table, "--prefix=a", *adding) == (SUCCESS, b"2\n", "")
    assert user.run("touch", table, "a", "ab", "b", "--ttl=2h") == (SUCCESS, b"3\n", "")
