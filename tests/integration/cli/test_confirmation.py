"""Commands that ask on a terminal, but need no flag in a script."""

import pytest

from regatta.cli.exits import SUCCESS
from regatta_client import Table
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_switching_history_off_asks(user: User, users: Table) -> None:
    command = "tables", "set-retention", users.name.decode()
    for run, is_off in (
        (lambda: user.see(*command, "--to=off", typed="n\n"), False),
        (lambda: user.see(*command, "--to=off", typed="y\n"), True),
        (lambda: user.see(*command, "--to=off", "--yes", typed="n\n"), True),
        (lambda: user.run(*command, "--to=off"), True),
    ):
        assert user.see(*command, "--to=1h", typed="n\n")[0] == run()[0] == SUCCESS
        assert users.history_status().retention_s == (0 if is_off else 3600)


def test_restore_onto_another_table_asks(user: User, table: str) -> None:
    flags = "saved", f"--table={table}", "--token=sesame"
    assert user.run("backup", *flags).code == SUCCESS
    command = "restore", *flags, "--as=copy"
    assert "restored 1 table" in user.see(*command, typed="n\n")[1]
    for run, value in (
        (lambda: user.see(*command, typed="n\n"), b"kept"),
        (lambda: user.see(*command, typed="y\n"), b"1"),
        (lambda: user.see(*command, "--yes", typed="n\n"), b"1"),
        (lambda: user.run(*command), b"1"),
    ):
        user.run("put", "copy", "a", "kept")
        assert (run()[0], user.run("get", "copy", "a").out) == (SUCCESS, value)
