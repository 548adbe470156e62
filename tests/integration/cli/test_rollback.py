"""Commands that change the history or return to it: rollback, compact, undelete, set-retention."""

import json
import os
import re
from pathlib import Path

import pytest

from regatta.cli.exits import CONDITION_FALSE, FAILED, NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta_client import Table
from testing.daemon import Certificate, Daemon
from tests.integration.cli.terminal import interactive_shell
from tests.integration.cli.user import User, failure, variables_of
from tests.integration.cli.watching import client_of
from tests.integration.upgrade import releases

pytestmark = pytest.mark.long


def listed(user: User, name: str, *flags: str) -> dict[str, object] | None:
    rows = json.loads(user.run("tables", "-o=json", *flags).out)
    return next((row for row in rows if row["name"] == name), None)


@pytest.mark.parametrize("flag", ["--prefix=a", "--all"])
def test_history_shows_flag_that_undoes_delete(user: User, table: str, flag: str) -> None:
    assert user.run("del", table, flag, "--yes").code == SUCCESS
    assert user.run("put", table, "b", "later").code == SUCCESS
    to = re.findall(
        r"undo: regatta rollback .* (--to=\d+)", user.see("history", table, "--prefix=a")[1]
    )[0]
    code, seen = user.see("rollback", table, "--prefix=a", to, typed="y\n")
    assert code == SUCCESS
    assert "+ a\t1\n+ ab\t2\n" in seen
    assert f"Roll back the keys of {table} that start with a to revision {to[5:]}? [y/N] " in seen
    assert seen.endswith(": 2 keys created\n")
    assert user.run("scan", table).out == b"a\t1\nab\t2\nb\tlater\n"


def test_nothing_is_written_without_consent(user: User, users: Table) -> None:
    name, old = users.name.decode(), users.put_many({"a": "1", "b": "2"})
    users.delete("b")
    new = users.put_many({"a": "new", "c": "3"})
    line = "rollback", name, f"--to={old}"
    preview = "- a\tnew\n+ a\t1\n+ b\t2\n- c\t3\n"
    preview += (
        f"from revision {new} back to {old}: 1 key to create, 1 key to change, 1 key to delete\n"
    )
    assert user.run(*line, "--dry-run", "--yes") == (SUCCESS, preview.encode(), "")
    refusal = "regatta: cannot ask for confirmation without a terminal\nAdd --yes.\n"
    assert user.run(*line, typed=b"y\n") == (WRONG_USAGE, b"", preview + refusal)
    assert user.see(*line, typed="n\n")[1].endswith("nothing was written\n")
    for wrong in (["--prefix="], [""], ["a", "--prefix=a"]):
        assert user.run(*line, *wrong, "--yes").code == WRONG_USAGE
    assert dict(users.items()) == {b"a": b"new", b"c": b"3"}

    found = json.loads(user.run(*line, "--yes", "-o=json").out)
    assert (found["to_revision"], found["created"], found["is_staged"]) == (old, 1, False)
    assert found["written_revision"] > new
    assert dict(users.items()) == {b"a": b"1", b"b": b"2"}
    again = user.run(*line)
    assert (again.code, again.out.endswith(b": nothing to change\n")) == (SUCCESS, True)


def test_last_change_without_an_effect_points_to_the_history(user: User, users: Table) -> None:
    for value in "good", "bad", "bad":
        users.put("a", value)
    done = user.run("rollback", name := users.name.decode(), "--yes")
    assert (done.code, users["a"]) == (SUCCESS, b"bad")
    assert f"nothing that can be undone. `regatta history {name}" in done.err


def test_change_after_preview_prevents_rollback(user: User, users: Table) -> None:
    old = users.put("a", "1").revision
    users.put("a", "2")
    with interactive_shell(user) as terminal:
        terminal.type(f"regatta rollback {users.name.decode()} a --to={old}\n")
        terminal.expect("[y/N] ")
        users.put("a", "3")
        terminal.type("y\n")
        terminal.expect("nothing was rolled back")
        assert terminal.exit_status() == CONDITION_FALSE
    assert users["a"] == b"3"


def test_earlier_dry_run_can_be_applied(user: User, users: Table) -> None:
    line = "rollback", users.name.decode(), f"--to={users.put('a', '1').revision}", "--yes"
    reviewed = users.put_many({"a": "2", "b": "2"})
    users.put("b", "3")
    assert user.run(*line, f"--unchanged-since={reviewed}").code == CONDITION_FALSE
    assert user.run(*line, "a", f"--unchanged-since={reviewed}").code == SUCCESS
    assert dict(users.items()) == {b"a": b"1", b"b": b"3"}


def test_staged_rollback_is_announced(user: User, users: Table) -> None:
    with users.batch() as batch:
        for number in range(10_001):
            batch.put(f"k{number}", "1")
    line = "rollback", users.name.decode(), "--prefix=k", f"--to={users.revision}"
    users.delete_range(prefix="k")
    assert "copy the whole table" in user.run(*line, "--dry-run").err
    done = user.run(*line, "--yes")
    assert "and 9,901 more keys\n" in done.err
    assert done.err.count("copy the whole table") == 1
    assert "cannot be undone" not in done.err
    assert done.out.endswith(b": 10,001 keys created\n")
    assert users.count() == 10_001
    assert b"\ttable-rolled-back\t" in user.run("history", users.name.decode(), "--limit=1").out


def test_rollback_that_drops_history_is_announced(tmp_path: Path, certificate: Certificate) -> None:
    with (
        Daemon(tmp_path, certificate, "--history.max-bytes=3000000") as node,
        client_of(node) as db,
    ):
        table, user = db.table("t"), User(tmp_path, variables_of(node))
        for number in range(8):
            table.put(f"large{number}", os.urandom(1 << 20))
        line = "rollback", "t", "--prefix=k", f"--to={table.revision}"
        with table.batch() as batch:
            for number in range(10_001):
                batch.put(f"k{number}", "1")
        assert table.rollback(table.revision - 1, key="k0", dry_run=True).drops_history is False
        preview = user.run(*line, "--dry-run", "-o=json")
        assert json.loads(preview.out)["drops_history"] is True
        assert "cannot be undone" in preview.err
        seen = user.see(*line, typed="n\n")[1]
        assert seen.index("history starts over") < seen.index("[y/N]")


def test_deleted_table_must_be_undeleted_first(user: User, users: Table) -> None:
    name, revision = users.name.decode(), users.put("a", "1").revision
    assert user.run("tables", "delete", name, "--yes").code == SUCCESS
    for line in ["rollback", name, f"--to={revision}"], ["diff", name, f"--from={revision}"]:
        done = user.run(*line)
        assert failure(done) == (NOT_FOUND, f"table not found: {name} was deleted")
        assert "`regatta tables undelete " in done.err


def test_compact_asks_and_keeps_later_revisions(user: User, users: Table) -> None:
    name = users.name.decode()
    first, second, _ = (users.put("a", value).revision for value in "123")
    assert user.run("compact", name).code == WRONG_USAGE
    assert f"Drop all history of {name}?" in user.see("compact", name, typed="n\n")[1]
    assert user.run("compact", name, "--before=9000-01-01", "--yes").code == WRONG_USAGE
    assert user.run("get", name, "a", f"--at={first}").out == b"1"
    done = user.run("compact", name, f"--before={second}", "--yes")
    assert done.out.decode().endswith(f"; it now begins at revision {second}\n")
    assert "not secure erasure" in done.err
    assert user.run("get", name, "a", f"--at={first}").code == FAILED
    assert user.run("get", name, "a", f"--at={second}").out == b"2"
    assert user.run("compact", "none", "--yes").code == NOT_FOUND


def test_deleted_table_is_listed_apart_and_undeleted(user: User, table: str) -> None:
    assert user.run("tables", "delete", table, "--yes").code == SUCCESS
    assert listed(user, table) is None
    assert listed(user, table, "--deleted") is not None
    assert table.encode() not in user.run("tables").out.splitlines()
    assert table.encode() in user.run("tables", "--deleted").out.splitlines()
    assert re.search(f"can be undeleted: .*{table}", user.see("tables")[1])
    (row,) = json.loads(user.run("tables", "undelete", table, "-o=json").out)
    assert (row["name"], row["key_count"]) == (table, 3)
    assert user.run("scan", table).out == b"a\t1\nab\t2\nb\t3\n"
    assert user.run("tables", "undelete", table).code == FAILED


def test_compacted_table_cannot_be_undeleted(user: User, table: str) -> None:
    assert user.run("tables", "delete", table, "--yes").code == SUCCESS
    assert user.run("compact", table, "--yes").out.decode() == f"dropped all history of {table}\n"
    assert listed(user, table, "--deleted") is None
    assert user.run("tables", "undelete", table).code == NOT_FOUND


def test_retention_is_set_and_shown(user: User, table: str) -> None:
    for text, retention_ms, shown in (
        ("7d", 7 * 86_400_000, "7d "),
        ("off", 0, "off "),
        ("default", 86_400_000, r"1d \(default\)"),
    ):
        assert user.run("tables", "set-retention", table, f"--to={text}") == (SUCCESS, b"", "")
        row = listed(user, table)
        assert row is not None
        assert (row["retention_ms"], row["is_default_retention"]) == (
            retention_ms,
            text == "default",
        )
        assert re.search(rf"{table} +\S+ +{shown}", user.see("tables")[1])
    for wrong in ([], ["--to=7"], ["--to=1us"], ["--to=-1h"], ["--to=1h", "--deleted"]):
        assert user.run("tables", "set-retention", table, *wrong).code == WRONG_USAGE
    assert user.run("tables", "set-retention", "none", "--to=1h").code == NOT_FOUND


@pytest.mark.skipif(not releases.is_built(releases.FORMAT_6), reason="needs `make upgrades`")
def test_node_without_history_is_named_as_cause(tmp_path: Path, certificate: Certificate) -> None:
    node = Daemon(tmp_path, certificate)
    releases.install(releases.FORMAT_6, node)
    with node:
        user = User(tmp_path, variables_of(node))
        assert user.run("put", "t", "a", "1").code == SUCCESS
        assert user.run("scan", "t") == (SUCCESS, b"a\t1\n", "")
        assert user.run("dump", "t").code == SUCCESS
        assert user.see("tables") == (SUCCESS, "t\n")
        assert list(listed(user, "t") or ()) == ["name", "id"]
        for line in (
            *("get t a --at=1", "scan t --revision-file=revision", "dump t --at=1", "history t"),
            *("diff t --from=1", "rollback t --to=1 --yes", "compact t --yes", "tables --deleted"),
            *("tables undelete t", "tables set-retention t --to=1h", "watch t --previous"),
        ):
            done = user.run(*line.split())
            assert "does not support" in failure(done)[1], line
            assert (done.code, "Upgrade all nodes" in done.err) == (FAILED, True), line


def test_rollback_without_to_undoes_last_change(user: User, users: Table) -> None:
    name = users.name.decode()
    assert failure(user.run("rollback", name, "--yes"))[1] == "the history has no change to undo"
    for key, value in ("a", "1"), ("a", "2"), ("b", "1"):
        users.put(key, value)
    assert user.run("rollback", name, "a", "--yes").code == SUCCESS
    assert dict(users.items()) == {b"a": b"1", b"b": b"1"}
    users.replace({f"{number}": "" for number in range(50_001)}, force=True)
    assert user.run("rollback", name, "--yes").code == SUCCESS
    assert dict(users.items()) == {b"a": b"1", b"b": b"1"}
