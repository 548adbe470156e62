"""Kills a backup before each step that changes its location."""

import os
import signal
import subprocess
import sys
from itertools import count

import pytest

from regatta_client import Client
from regatta_client.backup_reader import BackupReader
from tests.integration.backups.sites import BackupSite

pytestmark = pytest.mark.long

KILLED = """
import os, signal, sys
from regatta.cli.main import entry

steps_left, location = int(sys.argv.pop(1)), sys.argv[2].rpartition("/")[0]
METHODS = b"PUT /", b"POST /", b"DELETE /"
FILE_EVENTS = "os.mkdir", "os.rename", "os.remove", "os.rmdir", "os.link"

def on_event(event, arguments):
    global steps_left
    if event == "http.client.send":
        is_step = isinstance(arguments[1], bytes) and arguments[1].startswith(METHODS)
    elif event == "open":
        is_step = str(arguments[0]).startswith(location) and arguments[2] & os.O_WRONLY
    else:
        is_step = event in FILE_EVENTS and str(arguments[0]).startswith(location)
    if is_step:
        if not steps_left:
            os.kill(os.getpid(), signal.SIGKILL)
        steps_left -= 1

sys.addaudithook(on_event)
entry()
"""


def points_in(reader: BackupReader, db: Client) -> set[tuple[str, bytes]]:
    """Restore the end of every chain, and return the tables with the values of their key."""
    found = set()
    for backup in reader.backups():
        for table in backup.chains:
            db.restore(reader, tables=[table.name], to=table.index, as_name="copy")
            found.add((table.name, db.table("copy")["key"]))
            db.tables.delete("copy")
    return found


@pytest.mark.parametrize(
    ("earlier_count", "flags", "kept"),
    [
        (0, ["--incremental"], set()),
        (2, ["--incremental"], {b"0"}),
        (2, ["--full-every=1ms", "--keep=2"], {b"1"}),
        (2, ["--keep=1"], set()),
        (1, [], None),
        (2, ["--incremental", "--verify", "--keep=1"], set()),
    ],
    ids=["first", "increment", "rotation", "keep one", "plain", "verified"],
)
def test_killed_run_leaves_every_backup_whole(
    site: BackupSite, earlier_count: int, flags: list[str], kept: set[bytes] | None
) -> None:
    names = "continued", "deleted", "recreated"
    for number in range(earlier_count):
        for name in names:
            site.db.table(name).put("key", str(number))
        site.back_up("--keep=2")
    files = {name: site.get(name) for name in site.names()}
    before = points_in(site.reader(), site.db)
    assert len(before) == earlier_count * len(names)
    for name in names[1:] if earlier_count else ():
        site.db.tables.delete(name)
    for name in "continued", "recreated":
        site.db.table(name).put("key", "new")
    for number in range(0 if earlier_count else 9):  # the first run has a multipart upload
        site.db.table("recreated").put(f"{number}", os.urandom(1 << 20))
    new = {("continued", b"new"), ("recreated", b"new")}

    def put_back_files() -> None:
        site.move()
        for name, content in files.items():
            site.put(name, content)

    put_back_files()
    site.back_up(*flags)
    after = points_in(site.reader(), site.db)
    assert new <= after
    if kept is not None:
        assert {value for name, value in after if name == "continued"} == {b"new", *kept}

    for step in count():
        put_back_files()
        command = [sys.executable, "-c", KILLED, str(step), "backup", site.url, *flags]
        done = subprocess.run(command, env=site.user.variables, capture_output=True, text=True)
        if not done.returncode:
            break
        assert done.returncode == -signal.SIGKILL, done.stderr
        found = points_in(site.reader(), site.db)
        assert found == before or after <= found <= before | after, f"step {step}"
        site.clean_up_an_hour_later()
        site.back_up("--incremental")
        assert (site.unlisted(), site.uploads()) == (set(), []), f"step {step}"
        assert new <= points_in(site.reader(), site.db)
    assert step >= 5
