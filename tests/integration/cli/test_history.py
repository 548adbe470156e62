"""Reads of the past: `--at`, `regatta history`, `regatta diff`, and the history flags of watch."""

import json
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from regatta.cli.exits import FAILED, NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta_client import Table
from testing.nodes import make_nodes, running
from testing.waiting import wait_until
from tests.integration.cli.user import User, failure, variables_of
from tests.integration.cli.watching import client_of, watching

pytestmark = pytest.mark.long
TIME = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}[-+]\d\d:\d\d"


def rows(user: User, *arguments: object) -> list[list[str]]:
    done = user.run(*arguments)
    assert done.code == SUCCESS, done.err
    return [line.split("\t") for line in done.out.decode().splitlines()]


def test_reads_see_earlier_revision(user: User, users: Table) -> None:
    name, at = users.name.decode(), f"--at={users.put_many({'a': '1', 'b': '2'})}"
    users.put("a", "new")
    users.delete("b")
    users.put("c", "3")
    assert user.run("get", name, "a", at) == (SUCCESS, b"1", "")
    assert user.run("get", name, "a", "b", at) == (SUCCESS, b"a\t1\nb\t2\n", "")
    missing = f"key c not found in {name} at revision {at[5:]}"
    assert failure(user.run("get", name, "c", at)) == (NOT_FOUND, missing)
    assert user.run("scan", name, at) == (SUCCESS, b"a\t1\nb\t2\n", "")
    assert user.run("scan", name, "--prefix=b", "--count", at).out == b"1\n"
    dumped = [json.loads(line) for line in user.run("dump", name, at).out.splitlines()]
    assert dumped == [{"key": "a", "value": "1"}, {"key": "b", "value": "2"}]


def test_reads_see_earlier_time(user: User, users: Table) -> None:
    name = users.name.decode()
    users.put("a", "1")
    between = datetime.now(UTC)
    # The history groups the times of revisions by second.
    wait_until(lambda: datetime.now(UTC) > between + timedelta(seconds=2), "a later second")
    users.put("a", "2")
    assert user.run("get", name, "a", f"--at={between + timedelta(seconds=1)}").out == b"1"
    assert user.run("get", name, "a", "--at=0s ago") == (SUCCESS, b"2", "")
    _, problem = failure(user.run("get", name, "a", "--at=2001-02-03 04:05"))
    assert re.match(r"2001-02-03 04:05:00\.000\S+ has been compacted: the oldest", problem)


def test_unreadable_revision_is_error_with_remedy(user: User, users: Table) -> None:
    name, old = users.name.decode(), users.put("a", "1").revision
    users.put("a", "2")
    oldest = users.compact()
    reads = ["get", name, "a", "--at"], ["dump", name, "--at"]
    for line in (*reads, ["diff", name, "--from"], ["history", name, "--from"]):
        done = user.run(*line, old)
        problem = f"revision {old} has been compacted: the oldest available revision is {oldest}"
        assert failure(done) == (FAILED, problem)
        assert "regatta history" in done.err
        assert "is in the future" in failure(user.run(*line, 1 << 40))[1]


@pytest.mark.parametrize("line", ["scan", "scan --count", "scan --prefix=z", "dump", "get a"])
def test_watch_continues_from_revision_file(user: User, users: Table, line: str) -> None:
    command, *rest = line.split()
    users.put("a", "1")
    done = user.run(command, users.name.decode(), *rest, "--revision-file=revision")
    assert done == user.run(command, users.name.decode(), *rest)
    users.put("b", "2")
    since = (user.home / "revision").read_text().strip()
    with watching(user, users, f"--since={since}") as watch:
        assert watch.lines(1) == ["put\tb\t2"]


def test_failed_read_leaves_no_revision(user: User, table: str) -> None:
    (user.home / "revision").write_text("7\n")
    assert user.run("scan", "none", "--revision-file=revision").code == NOT_FOUND
    assert (user.home / "revision").read_text() == ""
    problem = "--revision-file: cannot write no/file: No such file or directory"
    assert failure(user.run("scan", table, "--revision-file=no/file")) == (FAILED, problem)


@pytest.mark.parametrize("retention_s", [None, 0])
def test_stalled_dump_reads_one_revision(user: User, users: Table, retention_s: int | None) -> None:
    users.set_retention(retention_s)
    keys = [f"{number:03}" for number in range(300)]
    for key in keys:
        users.put(key, "x" * 100_000)  # more than the buffers between the node and this test
    with user.start("dump", users.name.decode(), stdout=-1) as process:
        assert process.stdout is not None
        lines = [process.stdout.readline()]
        users.delete_range(start="100")
        users.put("050", "new")
        lines += process.stdout
    assert process.returncode == SUCCESS
    found = [(one["key"], len(one["value"])) for one in map(json.loads, lines)]
    assert found == [(key, 100_000) for key in keys]


def test_history_has_one_line_for_each_change(user: User, users: Table) -> None:
    name = users.name.decode()
    users.put("other", "0")
    first, second = users.put("a", "1").revision, users.put("a", "x\ty").revision
    users.delete("a")
    found = rows(user, "history", name, "a")
    assert [row[4:] for row in found] == [
        ["deleted", "a", r"x\ty", ""],
        ["changed", "a", "1", r"x\ty"],
        ["created", "a", "", "1"],
    ]
    assert found[1][:2] == [str(second), f"--to={second - 1}"]
    assert re.fullmatch(TIME, found[1][2])
    assert rows(user, "history", name, "--limit=2") == found[:2]
    assert rows(user, "history", name, f"--from={first}", f"--to={second}") == found[1:2]
    assert rows(user, "history", name, "--prefix=a", "--keys") == [row[:6] for row in found]
    assert f"the history of {name} begins at revision " in user.run("history", name).err


def test_history_as_json_has_both_versions(user: User, users: Table) -> None:
    first, second = users.put("a", "1").revision, users.put("a", b"\xff", ttl_s=3600).revision
    (found,) = json.loads(user.run("history", users.name.decode(), "--limit=1", "-o=json").out)
    assert found.pop("time_ms") < found["after"].pop("deadline_ms")
    assert found == {
        **{"revision": second, "undo_to": second - 1, "author": "", "event": "changed", "key": "a"},
        "before": {"value": "1", "create_revision": first, "mod_revision": first},
        "after": {"value_base64": "/w==", "create_revision": first, "mod_revision": second},
    }


def test_terminal_shows_escaped_overview(user: User, users: Table) -> None:
    name = users.name.decode()
    revisions = [users.put("a", str(number)).revision for number in range(21)]
    users.put_many({f"k{number:02}": "\x1b[2J" for number in range(25)})
    code, seen = user.see("history", name)
    assert (code, seen.count("(undo: regatta rollback ")) == (SUCCESS, 20)
    assert seen.count("\t\\x1b[2J\n") == 10
    assert "  and 15 more keys\n" in seen
    assert "  - a\t19\n  + a\t20\n" in seen
    assert f"for earlier changes, use --until={revisions[1]}\n" in seen
    assert user.see("history", name, "--limit=30")[1].count("\t\\x1b[2J\n") == 25


def test_history_shows_table_events(user: User, table: str) -> None:
    assert user.run("tables", "delete", table, "--yes").code == SUCCESS
    assert rows(user, "history", table)[0][4:] == ["table-deleted", "", "", ""]
    assert rows(user, "history", table, "a")[0][4:] == ["table-deleted", "a", "1", ""]
    _, seen = user.see("history", table)
    assert "  the table was deleted\n" in seen
    assert "`regatta tables undelete " in seen
    assert user.run("history", "none").code == NOT_FOUND


def test_expiry_is_not_offered_for_undo(user: User, users: Table) -> None:
    users.put("a", "1", ttl_s=1)
    wait_until(lambda: next(users.history("a")).kind == "expire", "the expiry")
    _, undo, _, _, *rest = rows(user, "history", users.name.decode())[0]
    assert (undo, rest) == ("", ["expired", "a", "1", ""])


def test_added_ttl_is_offered_for_undo(user: User, users: Table) -> None:
    name = users.name.decode()
    users.put("a", "1")
    users.touch("a", 600, add_ttl=True)
    _, undo, _, _, *rest = rows(user, "history", name)[0]
    assert rest == ["ttl-added", "a", "1", "1"]
    seen = user.see("history", name)[1]
    assert re.search(rf"  - a\t1\n  \+ a\t1  \(expires {TIME}\)  \(TTL added\)\n", seen)
    assert user.run("rollback", name, undo, "--yes").code == SUCCESS
    assert users.get("a").deadline_ms == 0


def test_history_is_that_of_all_listed_nodes(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path, 3)
    for node in nodes[:2]:
        node.flags = *node.flags, "--history.retention=0"
    with running(nodes), client_of(nodes[2]) as client:
        table, user = client.table("t"), User(tmp_path, variables_of(nodes[0]))
        first, *_ = (table.put("a", value).revision for value in "123")
        begins = f"the history of t begins at revision {table.history_status().oldest_revision}"
        for order in nodes, nodes[::-1]:
            address = "--address=" + ",".join(f"127.0.0.1:{node.port}" for node in order)
            for flags, count in ([], 3), ([f"--from={first}"], 2), (["--limit=1"], 1):
                done = user.run("history", "t", address, *flags)
                assert (done.code, len(done.out.splitlines())) == (SUCCESS, count)
                assert begins in done.err
        assert "has been compacted" in failure(user.run("history", "t", f"--from={first}"))[1]


def test_history_accepts_table_name_that_is_not_text(user: User) -> None:
    assert user.run("put", "no-text-\udcff", "a", "1").code == SUCCESS
    done = user.run("history", "no-text-\udcff")
    assert (done.code, done.out.endswith(b"\tcreated\ta\t\t1\n")) == (SUCCESS, True)
    assert r"the history of no-text-\xff begins" in done.err


def test_history_says_that_it_is_off(user: User, users: Table) -> None:
    users.set_retention(0)
    assert "is off; `regatta tables set-retention " in user.run("history", users.name.decode()).err
    _, problem = failure(user.run("watch", users.name.decode(), "--previous"))
    assert problem.startswith("--previous: the table's history is off")


def test_diff_shows_net_changes(user: User, users: Table) -> None:
    name, start = users.name.decode(), users.put_many({"a": "1", "b": "2", "same": "3"})
    middle = users.put_many({"a": "new", "same": "other"})
    users.delete("b")
    users.put_many({"c": "4", "same": "3"})
    since = f"--from={start}"
    found = [["changed", "a", "1", "new"], ["deleted", "b", "2", ""], ["created", "c", "", "4"]]
    assert rows(user, "diff", name, since) == found
    assert rows(user, "diff", name, "b", since) == found[1:2]
    assert rows(user, "diff", name, since, f"--to={middle}", "--prefix=s", "--keys") == [
        ["changed", "same"]
    ]
    assert user.see("diff", name, since) == (SUCCESS, "- a\t1\n+ a\tnew\n- b\t2\n+ c\t4\n")
    assert user.see("diff", name, since, "--keys") == (SUCCESS, "~ a\n- b\n+ c\n")
    objects = json.loads(user.run("diff", name, since, "-o=json").out)
    assert [[item["event"], item["key"]] for item in objects] == [row[:2] for row in found]
    assert user.run("diff", name, f"--from={middle}", f"--to={start}").code == WRONG_USAGE


def test_watch_reports_previous_values(user: User, users: Table) -> None:
    users.put("a", "1")
    with (
        watching(user, users, "--previous") as text,
        watching(user, users, "--previous", "-o=json") as objects,
        watching(user, users, "--previous", "--exec=printenv REGATTA_PREVIOUS_VALUE") as runs,
    ):
        users.put("a", "2")
        assert runs.lines(1) == ["1"]
        users.delete("a")
        users.put("a", "3")
        assert text.lines(3) == ["put\ta\t2\t1", "delete\ta\t2", "put\ta\t3"]
        events = (json.loads(line) for line in objects.out)
        assert (
            next(event for event in events if event["event"] == "put")["previous"]["value"] == "1"
        )
    assert user.run("watch", users.name.decode(), "--previous", "--keys").code == WRONG_USAGE


def test_watch_reports_every_key_of_large_delete(user: User, users: Table) -> None:
    keys = [f"k{number:05}" for number in range(20_000)]
    with users.batch() as batch:
        for key in keys:
            batch.put(key, "1")
    with watching(user, users, "--every-key") as watch:
        users.delete_range(prefix="k")
        assert watch.lines(len(keys)) == [f"delete\t{key}" for key in keys]
