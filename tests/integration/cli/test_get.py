"""`regatta get`, in pipes."""

from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.exits import NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta_client import Table
from testing.daemon import Certificate, Daemon
from tests.integration.auth import files
from tests.integration.cli.user import User, failure, variables_of

pytestmark = pytest.mark.long
ANY = bytes(range(256))
STDIN = "--keys-from=-"


def test_value_round_trips_byte_for_byte(user: User, table: str, tmp_path: Path) -> None:
    assert user.run("put", table, "any", "-", typed=ANY) == (SUCCESS, b"", "")
    assert user.run("get", table, "any") == (SUCCESS, ANY, "")
    (tmp_path / "file").write_bytes(ANY[::-1])
    assert user.run("put", table, "any", "@file").code == SUCCESS
    assert user.run("get", table, "any", "-o", "raw0").out == ANY[::-1] + b"\0"
    assert user.run("put", table, "any", "-", typed=b"").code == SUCCESS
    assert user.run("get", table, "any") == (SUCCESS, b"", "")


@pytest.mark.smoke
def test_several_values_are_printed_with_their_keys(user: User, table: str) -> None:
    missing = f"regatta: key none not found in {table}\n"
    assert user.run("get", table, "b", "none", "a") == (NOT_FOUND, b"b\t3\na\t1\n", missing)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_keys_are_read_from_standard_input(user: User, table: str, encoding: str) -> None:
    assert user.run("put", table, "zoë x", "4").code == SUCCESS
    typed = "b\r\n\r\nzoë x\na".encode(encoding)
    assert user.run("get", table, STDIN, typed=typed) == (
        SUCCESS,
        "b\t3\nzoë x\t4\na\t1\n".encode(),
        "",
    )


def test_keys_from_file_are_decoded_like_arguments(user: User, table: str) -> None:
    assert user.run("put", table, "--in=hex", "ff", "35").code == SUCCESS
    assert user.run("get", table, STDIN, typed=b"\xff\n").out == b"\xff\t5\n"
    assert (
        user.run("get", table, STDIN, "--in=hex", "-o", "raw0", typed=b"ff\n61").out == b"5\x001\0"
    )
    assert user.run("get", table, STDIN, "--in=hex", typed=b"z").code == WRONG_USAGE


def test_invalid_key_file_is_rejected(user: User, table: str) -> None:
    for typed, reason in (
        (b"a\0\n", "it has zero bytes"),
        (b"a" * (2 << 20), "a line is too long"),
    ):
        code, line = failure(user.run("get", table, STDIN, typed=typed))
        assert (code, f"cannot read standard input: {reason}" in line) == (WRONG_USAGE, True)
    assert failure(user.run("get", table, "--keys-from=none"))[1].startswith("cannot read none")


def test_standard_input_is_read_only_on_request(user: User, table: str) -> None:
    """In a shell loop, reading it would consume the lines of all later iterations."""
    assert failure(user.run("get", table, typed=b"a"))[0] == WRONG_USAGE
    assert STDIN in user.run("get", table, "-", typed=b"a").err
    assert user.run("get", table, STDIN) == (SUCCESS, b"", "")
    (user.home / "keys").write_text("a\n")
    assert user.run("get", table, "b", "--keys-from", "keys").out == b"b\t3\na\t1\n"


def test_any_number_of_keys_is_read(user: User, users: Table) -> None:
    keys = [b"%05d" % number for number in range(12_000)]
    users.update(dict.fromkeys(keys[::2], b"1"))
    done = user.run("get", users.name.decode(), STDIN, typed=b"\n".join(keys))
    assert (done.code, done.out) == (NOT_FOUND, b"".join(key + b"\t1\n" for key in keys[::2]))
    assert "key 00001, 00003, " in done.err
    assert "00019 and 5990 more not found in" in done.err


def test_values_too_large_for_one_request_are_read(user: User, users: Table) -> None:
    users["large"] = value = bytes(limits.value_bytes_max)
    done = user.run("get", users.name.decode(), *["large"] * 9, "-o", "raw")
    assert (done.code, done.out == value * 9) == (SUCCESS, True)


def test_keys_before_denied_key_are_printed(tmp_path: Path, certificate: Certificate) -> None:
    permissions = files.write_all(tmp_path / "access.yaml")
    with Daemon(tmp_path, certificate, f"--api.access-filename={permissions}") as node:
        operator, reader = (
            User(tmp_path, variables_of(node) | {"REGATTA_CLIENT_TOKEN": token})
            for token in ("operator", "reader")
        )
        assert operator.run("put", "orders", "eu/1", "one").code == SUCCESS
        done = reader.run("get", "orders", "eu/1", "eu/1", "us/1", "eu/1")
    assert done.out == b"eu/1\tone\n" * 2
    assert "reader may not read" in done.err


def test_get_imports_no_heavy_modules(user: User, table: str) -> None:
    """In a shell loop, startup dominates the run time."""
    heavy = {"asyncio.base_events", "regatta.config", "rich", "yaml", "uvloop", "aiohttp", "shtab"}
    heavy |= {"dis", "google.protobuf.descriptor", "grpc", "logging", "shutil"}
    (user.home / "script.py").write_text(f"""
import sys
from regatta.cli.main import main
main(["get", "{table}", "a"])
print(sorted({heavy} & sys.modules.keys()))
""")
    assert user.shell("python script.py") == (SUCCESS, b"1[]\n", "")
