"""The examples and recipes of docs/changes.md and docs/expiry.md work as written."""

import re
import shlex
import shutil
import sqlite3
import subprocess
import sys
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from regatta.cli.exits import SUCCESS
from regatta_client import Table
from testing.daemon import Daemon, free_port
from testing.waiting import wait_until
from tests.integration.cli.user import ROOT, User
from tests.integration.cli.watching import client_of

pytestmark = pytest.mark.long
PROGRAM = re.compile(r"^```python\n(.*?)^```\n(?:```text\n(.*?)^```$)?", re.MULTILINE | re.DOTALL)
COMMANDS = re.compile(PROGRAM.pattern.replace("python", "sh"), PROGRAM.flags)
UNIT_TEXT = (ROOT / "docs/examples/nginx-site.service").read_text()
UNIT = dict(re.findall(r"^(\w+)=(.*)$", UNIT_TEXT, re.MULTILINE))
NGINX = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
SETTINGS = """
pid nginx.pid; events {}
http {
  access_log off; client_body_temp_path 1; proxy_temp_path 2;
  fastcgi_temp_path 3; uwsgi_temp_path 4; scgi_temp_path 5; include site.conf;
}
"""


@contextmanager
def running(command: Sequence[str], user: User) -> Iterator[None]:
    """Keep a command running for the duration of the block."""
    with subprocess.Popen(command, cwd=user.home, env=user.variables) as process:
        try:
            yield
        finally:
            process.kill()


def program(user: User, node: Daemon, text: str) -> list[str]:
    """Write a program from the page, adapted to *node*; return the command that runs it."""
    (user.home / "hack").mkdir(exist_ok=True)
    shutil.copy(node.certificate.certificate_path, user.home / "hack/server.crt")
    (user.home / "program.py").write_text(text.replace(":8443", f":{node.port}"))
    return [sys.executable, "program.py"]


@pytest.mark.parametrize("page", ["changes.md", "expiry.md"])
def test_programs_print_output_shown(user: User, node: Daemon, page: str) -> None:
    programs = PROGRAM.findall((ROOT / "docs" / page).read_text())
    assert programs
    for text, shown in programs:
        command = program(user, node, text)
        done = subprocess.run(
            command, cwd=user.home, env=user.variables, capture_output=True, check=True
        )
        assert (done.stdout.decode(), done.stderr) == (shown, b"")


def test_sqlite_mirror_example_misses_no_change(user: User, node: Daemon) -> None:
    command = program(user, node, (ROOT / "docs/examples/python/sqlite_copy.py").read_text())

    def copied() -> dict[bytes, bytes]:
        with sqlite3.connect(user.home / "copy.db") as copy, suppress(sqlite3.OperationalError):
            return dict(copy.execute("SELECT key, value FROM users"))
        return {}  # the table does not exist yet

    with client_of(node) as client:
        users = client.table("users")
        for value in "1", "2":  # the second run resumes where the first was killed
            pairs = {b"a": value, b"b": value, b"c": value, b"d/1": value, b"\0\xff": value}
            users.update(pairs)
            expected = {key: value.encode() for key in pairs}
            with running(command, user):
                wait_until(lambda expected=expected: copied() == expected, copied)
                users.delete("a")
                users.delete_range(prefix="d/")
                users.delete_range(start="c")
                wait_until(lambda: copied() == dict(users.items()), copied)
            assert copied().keys() == {b"\0\xff", b"b"}


@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd-analyze")
def test_systemd_accepts_unit(tmp_path: Path) -> None:
    assert not set(UNIT_TEXT) & set("$%\\")  # systemd would expand these, also within quotes
    path = tmp_path / "nginx-site.service"
    path.write_text(UNIT_TEXT.replace("/opt/regatta/bin/regatta", sys.executable))
    done = subprocess.run(["systemd-analyze", "verify", path], capture_output=True, check=False)
    assert (done.returncode, path.name.encode() in done.stderr) == (0, False)
    assert UNIT["WantedBy"] == "multi-user.target"


@pytest.mark.skipif(NGINX is None, reason="needs nginx")
def test_nginx_example_reloads_on_configuration_change(user: User, users: Table) -> None:
    port, programs = free_port(), user.home / "bin"
    (user.home / "nginx.conf").write_text(SETTINGS)
    (user.home / "site.conf").touch()
    programs.mkdir()
    for name, command in {
        "nginx": f"{NGINX} -p {user.home} -e error.log -c nginx.conf",
        "regatta": f"{sys.executable} -m regatta",
    }.items():
        (programs / name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        (programs / name).chmod(0o755)
    user.variables["PATH"] = f"{programs}:{user.variables['PATH']}"
    line = (
        UNIT["ExecStart"]
        .replace("/opt/regatta/bin/", "")
        .replace(" config ", f" {users.name.decode()} ")
    )

    def store(text: str) -> None:
        users["site.conf"] = f'server {{ listen 127.0.0.1:{port}; return 200 "{text}"; }}'

    def served_text() -> str:
        with suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}") as found:
            return str(found.read().decode())
        return ""

    store("one")
    assert user.shell("nginx").code == 0
    try:
        with running(shlex.split(line), user):
            for text in "one", "two":
                store(text)
                wait_until(lambda text=text: served_text() == text, served_text)
            site, log = user.home / "site.conf", user.home / "error.log"
            good = site.read_text()
            users["site.conf"] = "broken;"
            wait_until(lambda: "broken" in log.read_text() and site.read_text() == good)
            store("three")
            wait_until(lambda: served_text() == "three", served_text)
            users.delete("site.conf")
            wait_until(lambda: site.read_text() == "" and served_text() == "", served_text)
    finally:
        user.shell("nginx -s quit")


def test_expiry_commands_print_output_shown(user: User) -> None:
    script = user.home / "backup.sh"
    script.write_text("#!/bin/sh\n")
    script.chmod(0o755)
    examples = COMMANDS.findall((ROOT / "docs/expiry.md").read_text())
    assert examples
    for commands, shown in examples:
        done = user.shell(f"set -e\n{commands}")
        assert (done.out.decode(), done.code) == (shown, SUCCESS), done.err
