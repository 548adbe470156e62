"""`regatta del`, in pipes and with a confirmation prompt."""

import pytest

from regatta.cli.exits import SUCCESS, WRONG_USAGE
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_keys_are_deleted(user: User, table: str) -> None:
    assert user.run("del", table, "a", "none") == (SUCCESS, b"1\n", "")
    refused = user.run("del", table, "--prefix=a")
    assert (refused.code, refused.out) == (WRONG_USAGE, b"")
    assert "Add --yes." in refused.err
    assert user.run("del", table, "--prefix=a", "--yes") == (SUCCESS, b"1\n", "")
    assert user.run("del", table, "--all", "--yes") == (SUCCESS, b"1\n", "")
    assert user.run("del", table, "--prefix=", "--yes").code == WRONG_USAGE
    assert user.run("del", table, "a", "--all", "--yes").code == WRONG_USAGE


def test_missing_table_is_reported(user: User) -> None:
    said = "regatta: table none does not exist\n"
    assert user.run("del", "none", "a") == (SUCCESS, b"0\n", said)


def test_empty_shell_variable_deletes_nothing(user: User, table: str) -> None:
    for flag in ("--prefix", "--start"):
        done = user.run("del", table, f"{flag}=", "--yes")
        assert (done.code, done.err.splitlines()[0]) == (WRONG_USAGE, f"regatta: {flag} is empty")
    assert user.run("del", table, "--prefix", "--yes").code == WRONG_USAGE
    assert user.run("scan", table, "--count").out == b"3\n"


def test_range_delete_asks_for_confirmation(user: User, table: str) -> None:
    assert user.run("del", table, "a", "b").out == b"2\n"
    question = f"Delete 1 key from {table}? [y/N] "
    assert user.see("del", table, "--all", typed="n\n") == (SUCCESS, f"n\n{question}0\n")
    assert user.see("del", table, "--all", typed="y\n") == (SUCCESS, f"y\n{question}1\n")
