"""`regatta sync` makes keys equal to files."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.exits import CONDITION_FALSE, FAILED, NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta_client import Table
from testing.daemon import Certificate, Daemon
from tests.integration.cli.syncing import fill, texts
from tests.integration.cli.user import Done, User, failure, variables_of

long = pytest.mark.long


def sync(user: User, table: Table, *flags: str) -> Done:
    return user.run("sync", table.name.decode(), "files", *flags)


def undo(user: User, done: Done) -> None:
    command = done.err.splitlines()[-1].removeprefix("to undo: regatta ").replace(" ", " --yes ", 1)
    undone = user.shell(f"regatta {command}")
    assert undone.code == SUCCESS, undone.err


@pytest.mark.smoke
def test_only_the_difference_is_written_in_one_revision(user: User, users: Table) -> None:
    before = {"app/gone": "0", "app/same": "1", "app/sub/changed": "2", "other": "3"}
    old, name = users.put_many(before), users.name.decode()
    fill(user.home / "files", {"new": "a\r\n", "same": "1", "sub/changed": ""})
    done = sync(user, users, "--prefix=app/", "--delete")
    assert done.out == (
        b"deleted\tapp/gone\t0\t\ncreated\tapp/new\t\ta\\r\\n\nchanged\tapp/sub/changed\t2\t\n"
    )
    new = users.get("app/new").mod_revision
    assert done.err == (
        f"synced {name} as revision {new}: 1 key created, 1 key changed, 1 key deleted, 1 unchanged"
        f"\nto undo: regatta rollback {name} --prefix=app/ --to={new - 1} {user.connection_flags}\n"
    )
    assert [(pair.key, pair.value, pair.mod_revision) for pair in users.scan()] == [
        (b"app/new", b"a\r\n", new),
        (b"app/same", b"1", old),
        (b"app/sub/changed", b"", new),
        (b"other", b"3", old),
    ]
    summary = f"compared with revision {new} of {name}: nothing to change, 3 unchanged\n"
    assert sync(user, users, "--prefix=app/", "--delete") == (SUCCESS, b"", summary)
    assert users.history_status().revision == new
    undo(user, done)
    assert texts(users) == before


@long
def test_keys_without_file_stay_unless_deleted(user: User, users: Table) -> None:
    users.put_many({"a": "0", "c": "0", "e": "0"})
    fill(user.home / "files", {})
    assert sync(user, users)[:2] == (SUCCESS, b"")
    fill(user.home / "files", {"b": "1", "d": "1"})
    assert sync(user, users, "--keys").out == b"created\tb\ncreated\td\n"
    assert "".join(texts(users)) == "abcde"


@long
def test_dry_run_writes_nothing_and_can_report_drift(user: User, users: Table) -> None:
    users.put("a", "old")
    fill(user.home / "files", {"a": "new"})
    assert sync(user, users, "--dry-run")[:2] == (SUCCESS, b"changed\ta\told\tnew\n")
    assert sync(user, users, "--dry-run", "--exit-code").code == CONDITION_FALSE
    seen = user.see("sync", users.name.decode(), "files", "--dry-run")[1]
    assert seen.startswith("- a\told\n+ a\tnew\ncompared with revision ")
    assert seen.endswith(": 1 key to change, 0 unchanged\n")
    assert texts(users) == {"a": "old"}
    users.put("a", "new")
    assert sync(user, users, "--dry-run", "--exit-code").code == SUCCESS


@long
def test_closed_pipe_changes_neither_result_nor_exit_code(user: User, users: Table) -> None:
    fill(user.home / "files", {"a": "1" * limits.MIB})
    script = f"set -o pipefail; regatta sync {users.name.decode()} files %s | true"
    assert user.shell(script % "--dry-run --exit-code").code == CONDITION_FALSE
    assert user.shell(script % "").code == SUCCESS
    assert users.exists("a")


@long
@pytest.mark.parametrize("form", ["text", "json", "jsonl"])
def test_values_can_be_hidden(user: User, users: Table, form: str) -> None:
    users.put_many({"a": "secret 1", "b": "secret 2"})
    fill(user.home / "files", {"a": "secret 3", "c": "secret 4"})
    code, seen = user.see("sync", users.name.decode(), "files", "--delete", "--keys", f"-o={form}")
    assert (code, "secret" in seen) == (SUCCESS, False)
    assert texts(users) == {"a": "secret 3", "c": "secret 4"}


@long
def test_json_has_summary_and_differences(user: User, users: Table) -> None:
    old = users.put("a", "1").revision
    fill(user.home / "files", {"a": b"\xff"})
    before = {"value": "1", "create_revision": old, "mod_revision": old}
    changed = {"event": "changed", "key": "a", "before": before, "after": {"value_base64": "/w=="}}
    assert json.loads(sync(user, users, "--dry-run", "-o=jsonl").out) == changed
    found = json.loads(sync(user, users, "-o=json").out)
    new = users.get("a").mod_revision
    assert found == {
        **{"revision": old, "written_revision": new, "is_staged": False, "differences": [changed]},
        **{"created": 0, "changed": 1, "deleted": 0, "unchanged": 0},
        "undo": f"regatta rollback {users.name.decode()} --to={new - 1} {user.connection_flags}",
    }
    found = json.loads(sync(user, users, "-o=json").out)
    assert (found["differences"], found["written_revision"], found["undo"]) == ([], 0, None)


@long
def test_names_stay_data(user: User, users: Table) -> None:
    users.put("other", "1")
    files = {"\x1b[2J\nx\ty": "1", "caf\udce9": "2", "-rf $(x)": "3"}
    fill(user.home / "files", files)
    flags = "--in=escaped", r"--prefix=\xff '\n", "--keys"
    assert "\x1b" not in user.see("sync", users.name.decode(), "files", *flags, "--dry-run")[1]
    done = sync(user, users, *flags)
    assert [line.split(rb"'\n")[1] for line in done.out.splitlines()] == [
        *(rb"\x1b[2J\nx\ty", b"-rf $(x)", rb"caf\xe9")
    ]
    assert texts(users) == {"other": "1"} | {
        f"\udcff '\n{key}": file for key, file in files.items()
    }
    undo(user, done)
    assert texts(users) == {"other": "1"}
    (user.home / "files/\x1b\n").symlink_to("missing")
    problem = r"files/\x1b\n is a symbolic link to a missing file"
    assert failure(sync(user, users)) == (FAILED, problem)


@long
def test_prefix_does_not_select_longer_names(user: User, users: Table) -> None:
    users.put_many({"app": "0", "app/old": "0", "apple/a": "0"})
    fill(user.home / "files", {"a": "1"})
    done = sync(user, users, "--prefix=app", "--delete", "--force")
    assert done.err.startswith("regatta: using the prefix app/\n")
    assert sync(user, users, "--prefix=app:", "--delete").code == SUCCESS
    assert texts(users) == {"app": "0", "app/a": "1", "app:a": "1", "apple/a": "0"}


@long
def test_pattern_that_begins_with_directory_gets_warning(user: User, users: Table) -> None:
    fill(user.home / "files", {"secret": "1"})
    result = sync(user, users, "--exclude=files/secret", "--dry-run")
    assert result.code == SUCCESS
    assert "--exclude=files/secret matches no file" in result.err
    assert "Try --exclude=/secret." in result.err


def test_excluded_keys_are_neither_written_nor_deleted(user: User, users: Table) -> None:
    kept = {"p/.git/x": "0", "p/a.md": "0", "p/b.md": "0", "p/run/lock": "0"}
    users.put_many(kept | {"p/a": "0", "p/sub/run": "0"})
    fill(user.home / "files", {"a": "1", "a.md": "1", "c.md": "1"})
    flags = "--prefix=p/", "--delete", "--exclude=*.md", "--exclude", "run/"
    assert "1 of 2 keys" in sync(user, users, *flags, "--max-deleted=49%").err
    assert sync(user, users, *flags).code == SUCCESS
    assert texts(users) == kept | {"p/a": "1"}


@long
def test_deleting_most_keys_needs_force(user: User, users: Table) -> None:
    users.put_many(before := {"p/a": "1", "p/b": "1", "p/c": "1", "q": "1", "r": "1", "s": "1"})
    flags = "--prefix=p/", "--delete"
    fill(user.home / "files", {".gitkeep": ""})
    done = sync(user, users, *flags)
    assert done.code == FAILED
    assert "has no files: refusing to delete 3 of 3 keys, which is more than 50%" in done.err
    fill(user.home / "files", {"a": "1", **dict.fromkeys("wxyz", "new")})
    for more in ([], ["--dry-run"], ["--max-deleted=66.6%"], ["--max-deleted=0"]):
        done = sync(user, users, *flags, *more)
        assert (done.code, done.out.count(b"deleted\t")) == (FAILED, 2)
    assert texts(users) == before
    assert sync(user, users, *flags, "--max-deleted=66.7%", "--dry-run").code == SUCCESS
    assert sync(user, users, *flags, "--force").code == SUCCESS
    assert not users.exists("p/b")


@long
def test_ttl_is_removed(user: User, users: Table) -> None:
    users.put("a", "1", ttl_s=3600)
    fill(user.home / "files", {"a": "1"})
    (found,) = json.loads(sync(user, users, "-o=json", "--keys").out)["differences"]
    assert found["before"]["deadline_ms"] > 0
    assert users.get("a").deadline_ms == 0


@long
@pytest.mark.parametrize("history", ["none", "empty", "deleted"])
def test_first_sync_can_be_undone(user: User, history: str) -> None:
    name = f"first-{history}"
    fill(user.home / "files", {"a": "1"})
    if history == "empty":
        assert user.run("tables", "create", name).code == SUCCESS
    elif history == "deleted":
        assert user.run("put", name, "old", "1").code == SUCCESS
        assert user.run("tables", "delete", name, "--yes").code == SUCCESS
    assert user.run("sync", name, "files", "--dry-run")[:2] == (SUCCESS, b"created\ta\t\t1\n")
    assert user.run("scan", name).code == (SUCCESS if history == "empty" else NOT_FOUND)
    done = user.run("sync", name, "files", "--delete")
    assert user.run("scan", name).out == b"a\t1\n"
    undo(user, done)
    assert user.run("scan", name)[:2] == (SUCCESS, b"")


@long
def test_missing_table_is_an_error_without_auto_create(
    tmp_path: Path, certificate: Certificate
) -> None:
    with Daemon(tmp_path, certificate, "--tables.auto-create=false") as node:
        user = User(tmp_path, variables_of(node))
        for files in ({"a": "1"}, dict.fromkeys("abc", bytes(limits.value_bytes_max))):
            fill(tmp_path / "files", files)
            assert failure(user.run("sync", "missing", "files"))[0] == NOT_FOUND


@long
def test_undo_names_the_same_node_or_is_not_offered(user: User, users: Table) -> None:
    users.put("a", "0")
    fill(user.home / "files", {"a": "1"})
    address = f"--address={user.variables['REGATTA_CLIENT_ADDRESS']}"
    assert sync(user, users, address, "--token=sesame").err.endswith(f" {user.connection_flags}\n")
    users.set_retention(0)
    users.put("a", "0")
    assert "cannot be rolled back" in sync(user, users).err


@long
@pytest.mark.parametrize(
    ("count", "size_bytes", "is_staged"),
    [(4_000, 1, False), (9_999, 1, False), (10_001, 1, True), (9, limits.value_bytes_max, True)],
)
def test_large_difference_is_one_revision(
    user: User, users: Table, count: int, size_bytes: int, is_staged: bool
) -> None:
    old = users.put_many(before := {"p/gone": "0", "q": "0"})
    names = [str(number) for number in range(count - 1)]
    fill(user.home / "files", dict.fromkeys(names, "x" * size_bytes))
    flags = "--prefix=p/", "--delete", "--force", "--keys", "-o=json"
    done = sync(user, users, *flags)
    found = json.loads(done.out)
    assert (found["is_staged"], len(found["differences"])) == (is_staged, count)
    assert texts(users) == {f"p/{name}": "x" * size_bytes for name in names} | {"q": "0"}
    changes = users.history(since=old, keys_only=True)
    assert {change.revision for change in changes} == {found["written_revision"]}
    fill(user.home / "files", {"0": "y"})
    found = json.loads(sync(user, users, *flags).out)
    assert (found["is_staged"], found["changed"], users["p/0"]) == (False, 1, b"y")
    undo(user, done)
    assert texts(users) == before


@long
def test_limits_are_checked_before_anything_is_written(user: User, users: Table) -> None:
    longest = "/".join(["x" * 203] * 5) + "abc"
    files = fill(user.home / "files", {"a": bytes(limits.value_bytes_max), longest: ""})
    code, problem = failure(sync(user, users, "--prefix=pp/"))
    assert (code, problem.partition(":")[0]) == (FAILED, f"files/{longest} has too long a path")
    fill(files, {"z": bytes(limits.value_bytes_max + 1)})
    problem = "files/z is too large: a value is limited to 2 MiB"
    assert failure(sync(user, users, "--prefix=p/")) == (FAILED, problem)
    assert texts(users) == {}
    assert sync(user, users, "--prefix=p/", "--exclude=z", "--keys").code == SUCCESS
    assert [len(key) for key in users] == [3, limits.key_bytes_max]


@long
@pytest.mark.parametrize(
    ("name", "mode", "named"),
    [("sub/b", 0, "sub/b"), ("sub", 0, "sub"), ("sub", 0o400, "sub/b"), ("", 0, "")],
    ids=["file", "directory", "unsearchable", "top"],
)
def test_unreadable_path_does_not_look_empty(
    user: User, users: Table, name: str, mode: int, named: str
) -> None:
    unprivileged = "setpriv --inh-caps=-all --bounding-set=-all" if os.getuid() == 0 else ""
    if unprivileged and not (
        shutil.which("setpriv") and subprocess.run([*unprivileged.split(), "true"]).returncode == 0
    ):
        pytest.skip("root needs setpriv, and permission to drop capabilities")
    users.put_many(before := {"a": "0", "sub/b": "0"})
    path = fill(user.home / "files", {"a": "1", "sub/b": "1"}) / name
    path.chmod(mode)
    done = user.shell(f"{unprivileged} regatta sync {users.name.decode()} files --delete --force")
    path.chmod(0o700)
    assert failure(done) == (FAILED, f"cannot read {Path('files', named)}: Permission denied")
    assert texts(users) == before


@long
def test_wrong_arguments_are_rejected(user: User, users: Table) -> None:
    problem = "cannot read files: No such file or directory"
    assert failure(sync(user, users, "--delete", "--force")) == (FAILED, problem)
    fill(user.home, {"files": ""})
    assert failure(sync(user, users)) == (FAILED, "cannot read files: Not a directory")
    assert failure(user.run("sync", "t", ""))[0] == WRONG_USAGE
    shares = [f"--max-deleted={text}" for text in ("50", "0.5", "101%", "-1%")]
    for flag in ("--prefix=", "--prefix=a/\r", "--exclude=", "--exit-code", *shares):
        assert failure(sync(user, users, flag))[0] == WRONG_USAGE
    assert "regatta sync t DIRECTORY --prefix=a/" in user.run("sync", "t", "--prefix=a/").err
