"""A command's change can be undone, or else the command warns first."""

import json
from collections.abc import Iterator

import pytest

from regatta.cli.exits import SUCCESS
from regatta_client import Client
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.cli.user import User, variables_of
from tests.integration.cli.watching import client_of

pytestmark = pytest.mark.long

COMMANDS = {
    "differences": "load {} --replace --force small.json",
    "swap": "load {} --replace --force large.json",
    "transaction": "sync {} small --delete --force --keys",
    "staged": "sync {} large --delete --force --keys",
    "rollback": "rollback {} --to={} --yes",
    "range": "del {} --prefix=old --yes",
    "all": "del {} --all --yes",
    "table": "tables delete {} --yes",
    "restore": "restore backup --as={}",
}
Scene = tuple[User, Client]


@pytest.fixture(scope="module")
def scene(tmp_path_factory, certificate) -> Iterator[Scene]:
    home = tmp_path_factory.mktemp("undo")
    for name, size in ("small", 1), ("large", 1_000_000):
        values = dict.fromkeys("abcde", "v" * size)
        (home / f"{name}.json").write_text(json.dumps(values))
        (home / name).mkdir()
        for key, value in values.items():
            (home / name / key).write_text(value)
    (home / "backup").mkdir()
    with Daemon(home, certificate, "--history.max-bytes=1MiB") as node, client_of(node) as db:
        user = User(home, variables_of(node))
        db.table("saved").put("key", "1")
        assert user.run("backup", "backup").code == SUCCESS
        yield user, db


@pytest.mark.parametrize("kind", COMMANDS)
def test_earlier_state_outlasts_the_retention(scene: Scene, kind: str) -> None:
    user, db = scene
    table, witness = db.table(kind), db.table("witness")
    first, last = (table.put(key, "1").revision for key in ("first", "old"))
    table.set_retention(3600 if kind == "rollback" else 0.001)
    done = user.run(*COMMANDS[kind].format(kind, first).split())
    assert (done.code, "warning" in done.err) == (SUCCESS, False), done.err
    if kind == "rollback":
        table.set_retention(0.001)
    later = witness.put("key", "1").revision
    witness.set_retention(0.001)
    wait_until(lambda: witness.history_status().oldest_revision >= later, "the trimmer")
    assert table.get("old", at=last).value == b"1"


@pytest.mark.parametrize("kind", COMMANDS)
def test_change_beyond_the_budget_warns_and_prints_no_undo(scene: Scene, kind: str) -> None:
    user, db = scene
    table = db.table(name := f"large-{kind}")
    first = table.put("first", "1").revision
    table.put("old", bytes(1_500_000))
    done = user.run(*COMMANDS[kind].format(name, first).split())
    assert (done.code, done.err.count("warning")) == (SUCCESS, 1), done.err
    assert "--history.max-bytes" in done.err
    assert "to undo" not in done.err + done.out.decode()
    assert name not in db.tables.list() or table.get("old") is None


@pytest.mark.parametrize("line", ["tables delete secrets", "del secrets --all"])
def test_warning_precedes_the_question(scene: Scene, line: str) -> None:
    user, db = scene
    db.table("secrets").put("key", "1")
    db.table("secrets").set_retention(0)
    seen = user.see(*line.split(), typed="n\n")[1]
    assert seen.index("history is off") < seen.index("[y/N]")


def test_deletion_states_its_protection_on_a_terminal(scene: Scene) -> None:
    user, db = scene
    for name in "kept", "lost", "piped":
        db.table(name).put("key", "1")
    db.table("lost").set_retention(0)
    seen = user.see("tables", "delete", "kept", "lost", "--yes")[1]
    assert "the deletion of kept can be undone for at least 60 minutes" in seen
    assert "the deletion of lost" not in seen
    assert not user.run("tables", "delete", "piped", "--yes").err


@pytest.mark.parametrize("how", ["same-name", "other-name", "created-again"])
def test_restore_without_history_warns_before_it_drops_a_deleted_table(
    scene: Scene, how: str
) -> None:
    user, db = scene
    table, saved = db.table(how), "original" if how == "other-name" else how
    db.table(saved).put("key", "saved")
    db.table(saved).set_retention(0)
    assert user.run("backup", how, f"--table={saved}").code == SUCCESS
    db.table(saved).set_retention(None)
    command = "restore", how, *([f"--as={how}"] if saved != how else [])
    for _ in range(2):  # the table may be missing at first
        assert "warning" not in user.run(*command).err
        table.set_retention(None)
    revision = table.put("key", "deleted").revision
    user.run("tables", "delete", how, "--yes")
    if how == "created-again":
        db.tables.create(how)
    warning, seen = f"deletion of table {how} cannot be undone", user.see(*command, typed="n\n")[1]
    assert seen.index(warning) < seen.index("[y/N]")
    assert table.get("key", at=revision).value == b"deleted"
    done = user.run(*command)
    assert (done.code, warning in done.err, table.get("key").value) == (SUCCESS, True, b"saved")


def test_restore_with_history_keeps_a_deleted_table(scene: Scene) -> None:
    user, db = scene
    revision = db.table("saved").put("key", "deleted").revision
    user.run("tables", "delete", "saved", "--yes")
    assert "warning" not in user.run("restore", "backup").err
    db.table("saved").rollback(revision)
    assert db.table("saved").get("key").value == b"deleted"
