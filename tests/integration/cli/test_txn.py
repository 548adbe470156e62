"""`regatta txn`: atomic transactions."""

import pytest

from regatta.cli.exits import CONDITION_FALSE, SUCCESS, WRONG_USAGE
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_transaction_runs_atomically(user: User, table: str) -> None:
    lines = b"if a == 1\nif exists b\nthen put a 7\nthen get a\nthen del b\nelse get b\n"
    assert user.run("txn", table, typed=lines) == (SUCCESS, b"a\t7\n", "")
    assert user.run("txn", table, typed=lines) == (CONDITION_FALSE, b"", "")
    for saved in ("utf-8-sig", "utf-16"):
        text = "then put \u00e4 'a b'\r\nthen get \u00e4\r\n".encode(saved)
        assert user.run("txn", table, typed=text).out == "\u00e4\ta b\n".encode()
    assert user.run("txn", table, typed=b"then put \xff 1\nthen get \xff").out == b"\xff\t1\n"
    wrong = user.run("txn", table, typed=b"then get a\nand get b\n")
    assert wrong.code == WRONG_USAGE
    assert wrong.err.startswith("regatta: line 2: ")


def test_terminal_input_prompts_for_ctrl_d(user: User, table: str) -> None:
    code, seen = user.see("txn", table, typed="then get a\n\x04")
    assert code == SUCCESS
    assert "finish with Ctrl-D.\n" in seen
    assert seen.endswith("a\t1\n")
