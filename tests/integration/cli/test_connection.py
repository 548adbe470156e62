"""Errors between a command and its node, and their exit codes."""

import os
import socket
from pathlib import Path
from subprocess import PIPE

import pytest

from regatta.base import limits
from regatta.cli.exits import (
    DENIED,
    FAILED,
    INTERRUPTED,
    NO_RESPONSE,
    NOT_FOUND,
    SUCCESS,
    WRONG_USAGE,
)
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import User, failure

pytestmark = pytest.mark.long


def test_exit_codes_identify_error(user: User, table: str) -> None:
    assert failure(user.run("get", table, "none")) == (
        NOT_FOUND,
        f"key none not found in {table}",
    )
    assert failure(user.run("scan", "none")) == (NOT_FOUND, "table not found: none")
    assert failure(user.run("put", table, "k" * (limits.key_bytes_max + 1), "v"))[0] == FAILED
    assert failure(user.run("get", table)) == (
        WRONG_USAGE,
        "the following arguments are required: KEY",
    )
    assert failure(user.run("hash")) == (DENIED, "Request unauthenticated with bearer")
    code, line = failure(user.run("get", table, "a", "--address=http://localhost:1"))
    assert (code, line) == (
        NO_RESPONSE,
        "no connection to http://localhost:1: connection refused",
    )


@pytest.mark.parametrize(
    "arguments",
    [
        ("scan", "table", f"--limit={1 << 64}"),
        ("scan", "table", "--to="),
        ("members", "remove", 1 << 64),
        ("members", "remove", "-1"),
        ("tables", "create", b"\xff"),
        ("tables", "delete", "--yes", b"\xff"),
        ("members", "transfer", "1", b"--table=\xff"),
        ("get", "table", "a", "--token=\N{SNOWMAN}"),
        ("get", "table", "a", b"--address=\xff:1"),
        ("get", "table", "a", "--ca=none"),
        ("get", "table", "a", "--ca=/dev/null"),
        ("demo", "--port=100000"),
    ],
)
def test_invalid_request_is_usage_error(user: User, arguments: tuple[object]) -> None:
    done = user.run(
        *(
            os.fsdecode(argument) if isinstance(argument, bytes) else argument
            for argument in arguments
        )
    )
    assert failure(done)[0] == WRONG_USAGE
    assert len(done.err.splitlines()) <= 2


def test_missing_table_exits_with_not_found(user: User, table: str) -> None:
    user.variables["REGATTA_CLIENT_TOKEN"] = "sesame"
    assert user.run("backup", f"--table={table}").code == SUCCESS
    for command in ("backup", "restore"):
        assert user.run(command, "--table=none").code == NOT_FOUND
    deleted = user.run("tables", "delete", "none", "--yes")
    assert failure(deleted) == (NOT_FOUND, "none: table not found")


def test_insecure_accepts_untrusted_certificate(user: User, table: str) -> None:
    del user.variables["REGATTA_CLIENT_CA"]
    code, line = failure(user.run("get", table, "a"))
    assert (code, "its certificate is not trusted" in line) == (NO_RESPONSE, True)
    assert user.run("get", table, "a", "--insecure") == (SUCCESS, b"1", "")
    assert user.run("members", "list", "--insecure", "--token=sesame").code == SUCCESS


def test_silent_node_times_out(user: User) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"http://127.0.0.1:{silent.getsockname()[1]}"
        done = user.run("get", "table", "a", f"--address={address}", "--timeout=300ms")
    assert failure(done)[0] == NO_RESPONSE
    assert done.err.endswith("Increase --timeout to wait longer.\n")


def test_node_killed_during_request_exits_with_no_response(
    user: User, tmp_path: Path, certificate: Certificate
) -> None:
    with Daemon(tmp_path, certificate) as node:
        user.variables["REGATTA_CLIENT_ADDRESS"] = f"127.0.0.1:{node.port}"
        for key in range(8):
            assert user.run("put", "table", key, "-", typed=bytes(2 << 20)).code == SUCCESS
        with user.start("scan", "table", stdout=PIPE, stderr=PIPE) as process:
            assert process.stdout is not None
            process.stdout.read(1)
            node.kill_9()
            _, said = process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == NO_RESPONSE
        assert said.startswith(b"regatta: no connection to ")  # the scan has tried to resume


def test_interrupt_during_protobuf_import_does_not_crash(user: User, table: str) -> None:
    (user.home / "script.py").write_text(f"""
import os, signal, sys
from google.protobuf.internal import builder
build = builder.BuildTopDescriptorsAndMessages
def interrupted(*arguments):
    builder.BuildTopDescriptorsAndMessages = build
    os.kill(os.getpid(), signal.SIGINT)
    build(*arguments)
    print("built")
builder.BuildTopDescriptorsAndMessages = interrupted
from regatta.cli.main import main
print(main(["scan", "{table}"]))
""")
    assert user.shell("python script.py") == (SUCCESS, f"built\n{INTERRUPTED}\n".encode(), "")
