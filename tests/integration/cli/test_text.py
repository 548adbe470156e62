"""Standard streams that are closed, full or not being read."""

import shutil

import pytest

from regatta.cli.exits import FAILED, NOT_FOUND, SUCCESS
from testing.daemon import Daemon
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_closed_streams_act_like_dev_null(user: User, table: str) -> None:
    done = user.shell(f"""
        regatta load {table} <&-
        regatta get {table} a >&- && regatta get {table} none 2>&-
    """)
    assert done == (NOT_FOUND, b"0 keys stored\n", "")


def test_reader_closing_pipe_early_is_not_an_error(user: User, table: str) -> None:
    assert user.shell(f"""
        set -e
        for i in $(seq 20000); do echo "{{\\"key\\":\\"$i\\",\\"value\\":\\"12345678\\"}}"; done |
          regatta load {table} >/dev/null
        regatta scan {table} | head -1
        regatta dump {table} | head -1
        echo "${{PIPESTATUS[0]}}"
    """) == (SUCCESS, b'1\t12345678\n{"key": "1", "value": "12345678"}\n0\n', "")


def test_full_disk_is_reported(user: User, table: str) -> None:
    done = user.shell(f"regatta dump {table} >/dev/full")
    problem = "regatta: cannot write to standard output: No space left on device\n"
    assert done == (FAILED, b"", problem)


@pytest.mark.parametrize("unbuffered", ["", "1"])
def test_partial_write_is_reported(user: User, table: str, unbuffered: str) -> None:
    assert user.run("put", table, "long", "-", typed=bytes(100_000)).code == SUCCESS
    done = user.shell(f"ulimit -f 1; PYTHONUNBUFFERED={unbuffered} regatta get {table} long >file")
    assert done == (FAILED, b"", "regatta: cannot write to standard output: File too large\n")


def test_command_completes_when_its_output_is_not_read(
    user: User, table: str, node: Daemon
) -> None:
    """This covers both standard output and standard error, here a notice about a certificate."""
    del user.variables["REGATTA_CLIENT_CA"]
    (user.home / "hack").mkdir()
    shutil.copy(node.certificate.certificate_path, user.home / "hack/server.crt")
    done = user.shell(f"""
        mkdir new
        (sleep 1; regatta put {table} new value 2>&3; echo $? >code) 3>&1 | true
        regatta backup --table={table} --token=sesame --dir=new | true
        cat code
        ls new
    """)
    assert done == (SUCCESS, f"0\nmanifest.json\n{table}.bak\n".encode(), "")
    assert user.run("get", table, "new").out == b"value"


@pytest.mark.parametrize("command", ["members list", "cert ca", "check raft", "backup"])
def test_every_command_reports_full_disk(user: User, node: Daemon, command: str) -> None:
    user.variables["REGATTA_CLIENT_TOKEN"] = "sesame"
    shutil.copytree(node.directory / "raft", user.home / "raft")
    done = user.shell(f"regatta {command} >/dev/full")
    assert done.err == "regatta: cannot write to standard output: No space left on device\n"
    assert done.code == FAILED
