"""`regatta tables`."""

import json
import os
from base64 import b64decode

import pytest

from regatta.cli.exits import FAILED, NOT_FOUND, SUCCESS, WRONG_USAGE
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_tables_are_created_listed_and_deleted(user: User) -> None:
    assert user.run("tables", "--", "create", "one", "two") == (SUCCESS, b"", "")
    assert {b"one", b"two"} <= set(user.run("tables").out.splitlines())
    assert "one" in [table["name"] for table in json.loads(user.run("tables", "-o", "json").out)]
    assert user.run("tables", "create", "one").code == FAILED
    assert user.run("tables", "delete", "one").code == WRONG_USAGE
    assert user.run("tables", "delete", "one", "--yes").code == SUCCESS
    assert user.run("tables", "delete", "one", "--yes").code == NOT_FOUND
    assert user.run("tables", "one").code == WRONG_USAGE


def test_revisions_continue_above_raised_revision(user: User) -> None:
    assert user.run("tables", "create", "raised").code == SUCCESS
    assert user.run("tables", "raise-revision", "raised").code == WRONG_USAGE
    assert user.run("tables", "raise-revision", "missing", "--above=5").code == NOT_FOUND
    done = user.run("tables", "raise-revision", "raised", "--above=5000000", "-o", "json")
    assert json.loads(done.out) == [{"name": "raised", "revision": 5_000_000}]
    assert user.run("put", "raised", "key", "1").code == SUCCESS
    assert user.run("put", "raised", "key", "2", "--if-revision=5000001").code == SUCCESS


NAMES = [
    "\N{MAN}\u200d\N{WOMAN}".encode(),
    "\u0645\u06cc\u200c\u0631\u0648\u0645".encode(),
    b"it's",
    b"no-text-\xff",
    rb"text-\xff",
]


def test_piped_table_names_are_accepted_by_other_commands(user: User) -> None:
    for name in NAMES:
        assert user.run("put", os.fsdecode(name), "key", "value").code == SUCCESS
    assert set(NAMES) <= set(user.run("tables").out.splitlines())
    for name in NAMES:
        assert user.run("get", os.fsdecode(name), "key").out == b"value"
    rows = json.loads(user.run("tables", "-o", "json").out)
    found = {row["name"]: b64decode(row["name_base64"]) for row in rows if "name_base64" in row}
    assert found[r"no-text-\xff"] == b"no-text-\xff"
    assert r"text-\xff" not in found
    _, seen = user.see("tables")
    assert r"\u200d" in seen
    assert "\u200d" not in seen
