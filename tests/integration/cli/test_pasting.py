"""Printed commands reach the same cluster, and printed times mean the same moment."""

import os
import re
from contextvars import Context
from pathlib import Path

import pytest

from regatta.cli.exits import SUCCESS
from regatta.cli.output.commands import Invocation, running, with_connection
from regatta_client import Table
from testing.daemon import Daemon
from tests.integration.cli.syncing import fill
from tests.integration.cli.user import User, variables_of

pytestmark = pytest.mark.long


@pytest.fixture
def stranger(tmp_path: Path) -> User:
    """A user with the same home, whose variables name another node."""
    return User(tmp_path, {"REGATTA_CLIENT_ADDRESS": f"unix://{tmp_path}/missing"})


def paste(stranger: User, line: str) -> bytes:
    done = stranger.shell(f"cd /; {line.replace('regatta rollback', 'regatta rollback --yes')}")
    assert done.code == SUCCESS, (line, done.err)
    return done.out


@pytest.mark.parametrize(
    "load",
    [
        "{load} --address={address} --ca={ca} --token=sesame",
        "{load} --address={address} --insecure --token-file=<(echo sesame)",
        "REGATTA_CLIENT_ADDRESS={address} REGATTA_CLIENT_CA={ca} {load}",
        "REGATTA_CLIENT_CONTEXT=trial REGATTA_CLIENT_TOKEN_FILE=t {load}",
        "{load} --context=trial",
        "REGATTA_CLIENT_CONTEXT=trial {load}",
        "REGATTA_CLIENT_CONTEXT=trial REGATTA_CLIENT_TOKEN=sesame {load}",
        "regatta context use trial; {load}",
    ],
)
def test_undo_reaches_the_same_cluster(node: Daemon, user: User, stranger: User, load: str) -> None:
    address, ca = variables_of(node).values()
    fill(user.home, {"t": "sesame", "new.csv": "key,value\ntea,300\n"})
    user.run("put", "menu", "tea", "3")
    user.run("context", "set", "trial", f"--address={address}", f"--ca={ca}", "--token=sesame")
    line = "regatta load menu new.csv --replace"
    script = load.format(load=line, address=address, ca=os.path.relpath(ca, user.home))
    (undo,) = re.findall("regatta rollback .*", User(user.home, {}).shell(script).out.decode())
    assert "sesame" not in undo
    assert ("--token-file=" in undo) == ("TOKEN_FILE" in load)
    paste(stranger, undo)
    assert user.run("get", "menu", "tea").out == b"3"


@pytest.mark.parametrize("name", ["-it's `a` $b", "-\udcff%s\u200b"], ids=["quotes", "binary"])
def test_any_table_and_key_can_be_pasted(user: User, stranger: User, name: str) -> None:
    key = "--in=hex", "--", name, "2d00ff27"
    for value in "31", "32":
        assert user.run("put", *key, value).code == SUCCESS
    user.run("put", "--", name, "other", "stays")
    paste(stranger, re.findall(r"\(undo: (.*)\)", user.see("history", *key)[1])[0])
    assert user.run("get", *key).out == b"1"
    assert user.run("get", "--", name, "other").out == b"stays"


def test_rollback_to_a_deleted_table_can_be_pasted(user: User, stranger: User, table: str) -> None:
    user.run("tables", "delete", table, "--yes")
    user.run("put", table, "a", "of the new table")
    paste(stranger, user.run("tables", "undelete", table).err.split("`")[1])
    assert user.run("get", table, "a").out == b"1"


def test_hints_and_remedies_can_be_pasted(user: User, stranger: User, table: str) -> None:
    user.run("tables", "delete", table, "--yes")
    paste(stranger, user.run("rollback", table, "--to=1s ago", "--yes").err.split("`")[1])
    assert paste(stranger, user.run("gte", table, "a").err.split("`")[1]) == b"1"
    user.run("context", "set", "other", "--address=unix:///missing")
    hint = user.run("get", table, "a", "--contxt", "other").err
    assert ("--context=other" in hint, "--address" in hint) == (True, False)


@pytest.mark.parametrize(
    ("message", "completed"),
    [
        ("see `regatta status`", "see `regatta status '--ca=a `b'`"),
        ("`regatta history`", "`regatta history '--ca=a `b' -- -t`"),
        ("`regatta get -- -t 'a -- b'`", "`regatta get '--ca=a `b' -- -t 'a -- b'`"),
        ("`cat F | regatta load T`", "`cat F | regatta load T '--ca=a `b'`"),
        ("`regatta status` at the leader", "`regatta status --address=URL` at the leader"),
        ("`regatta cert ca`, `regatta get --help`", "`regatta cert ca`, `regatta get --help`"),
    ],
)
def test_commands_in_messages_are_completed_once(message: str, completed: str) -> None:
    context = Context()
    context.run(running.set, Invocation(["--ca=a `b"], "-t"))
    assert context.run(with_connection, message) == completed
    assert context.run(with_connection, completed) == completed


def test_printed_times_can_be_read_in_another_zone(user: User, users: Table) -> None:
    name = users.name.decode()
    users.put("a", "1")
    user.run("put", name, "a", "2")
    user.variables["TZ"] = "NST3:30"
    times = [line.split("\t")[2] for line in user.run("history", name).out.decode().splitlines()]
    (oldest,) = re.findall("can be read from (.*)", user.run("scan", name, "--at=yesterday").err)
    user.variables["TZ"] = "JST-9"
    assert [user.run("get", name, "a", f"--at={time}").out for time in times] == [b"2", b"1"]
    assert user.run("scan", name, f"--at={oldest}").code == SUCCESS
