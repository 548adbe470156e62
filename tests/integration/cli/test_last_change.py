"""A command that takes several revisions is undone as a whole."""

import json

import pytest

from regatta.cli.exits import FAILED, SUCCESS
from regatta_client import Table
from tests.integration.cli.user import User

pytestmark = pytest.mark.long

ROWS = b"key,value\n" + b"".join(b"k%d,1\n" % number for number in range(5500))
TTL_ROWS = b"key,value,ttl_ms\n" + b"".join(b"k%d,1,9999999\n" % number for number in range(2500))


@pytest.mark.parametrize(
    ("line", "typed"),
    [("load", ROWS), ("load", TTL_ROWS), ("del a b", b""), ("touch a b --ttl=1h --add-ttl", b"")],
    ids=["load", "load with TTLs", "del", "touch"],
)
def test_command_is_one_change(user: User, users: Table, line: str, typed: bytes) -> None:
    name, before = users.name.decode(), users.put_many({"a": "1", "b": "2"})
    command, *rest = line.split()
    assert user.run(command, name, *rest, typed=typed).code == SUCCESS
    listed = json.loads(user.run("history", name, f"--from={before}", "-o=json").out)
    assert len({one["revision"] for one in listed}) > 1
    assert {one["undo_to"] for one in listed} == {before}
    assert user.run("rollback", name, "--yes").code == SUCCESS
    assert not list(users.diff(before))


def test_change_that_history_has_in_part_is_not_offered(user: User, users: Table) -> None:
    name, before = users.name.decode(), users.put("a", "1").revision
    users.update({str(number): "1" for number in range(600)})
    users.compact(before + 1)
    listed = json.loads(user.run("history", name, "-o=json").out)
    assert {one["undo_to"] for one in listed} == {None}
    done = user.run("rollback", name, "--yes")
    assert (done.code, f"--to={before + 1}" in done.err) == (FAILED, True)


def test_flush_ends_change_only_outside_a_block(users: Table) -> None:
    before = users.put("a", "1").revision
    with users.batch() as batch:
        batch.put("b", "1")
        batch.flush()
        batch.delete("a")
    assert users.rollback(last_change=True, dry_run=True).to_revision == before
    for key in "cd":
        batch.put(key, "1")
        batch.flush()
    assert users.rollback(last_change=True).deleted == 1
