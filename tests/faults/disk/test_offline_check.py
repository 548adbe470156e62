"""`regatta check` finds damage in a stopped node's directories, and changes nothing."""

import hashlib
import os
import pty
import random
import re
import shutil
import struct
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import PutRequest
from regatta.storage import offline
from regatta.storage._check import PageCheck
from regatta.storage.checkpoint import restore
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.unit.storage.storage import damage
from tests.unit.storage.trees import Trees

pytestmark = pytest.mark.long

PAGE = 4096
Directories = tuple[Path, Path]  # the log directory and the data directory


def check(*arguments: str | Path, prefix: tuple[str, ...] = ()) -> tuple[int, str]:
    """Run the command; return its exit code and all of its output."""
    done = subprocess.run(
        [*prefix, sys.executable, "-m", "regatta", "check", *arguments],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    return done.returncode, done.stdout + done.stderr


def fill(daemon: Daemon, first: int, last: int) -> None:
    """Write keys to two tables; some values are large enough for overflow pages."""
    with daemon.channel() as channel:
        stub = KV(channel)
        for number in range(first, last):
            for table in (b"orders", b"users"):
                value = b"%s-%05d" % (table, number) + bytes(0 if number % 50 else 9000)
                stub.put(
                    PutRequest(table=table, key=b"%05d" % number, value=value), timeout=TIMEOUT_S
                )


@pytest.fixture(scope="module")
def killed(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Path:
    """The directories of a killed node: a checkpoint, and newer entries in the journal."""
    place = tmp_path_factory.mktemp("killed")
    with Daemon(place, certificate) as daemon:
        fill(daemon, 0, 300)
        daemon.restart()
        fill(daemon, 300, 400)
    return place


@pytest.fixture
def directories(killed: Path, tmp_path: Path) -> Directories:
    """A copy of both directories."""
    copies = tmp_path / "raft", tmp_path / "state-machine-1-1"
    for copy in copies:
        shutil.copytree(killed / copy.name, copy)
    return copies


def hashes(directories: Directories) -> dict[Path, tuple[str, int]]:
    """Return the hash and modification time of each file."""
    files = [path for directory in directories for path in directory.rglob("*") if path.is_file()]
    return {
        path: (hashlib.sha256(path.read_bytes()).hexdigest(), path.stat().st_mtime_ns)
        for path in files
    }


def line_of(reported: str, part: str) -> str:
    """Return the output line for *part*."""
    (line,) = (line for line in reported.splitlines() if line.startswith(f"  {part} "))
    return line


def test_check_after_kill_finds_no_damage_and_changes_nothing(directories: Directories) -> None:
    before = hashes(directories)
    code, reported = check(*directories)
    assert (code, reported.splitlines()[-1]) == (0, "all sound")
    for table in ("orders", "users"):
        line = line_of(reported, f"table {table}")
        found = re.search(
            r"sound +(\d+) keys as of entry (\d+)(?:, and (\d+) more entries in)?", line
        )
        assert found is not None, line
        # Each of the two startups added an entry.
        assert int(found[1]) + 2 == int(found[2])
        assert int(found[2]) + int(found[3] or 0) == 402
    assert " 0 changes" not in line_of(reported, "journal")
    assert hashes(directories) == before


def test_progress_is_shown_on_terminal(directories: Directories) -> None:
    """The progress line is erased at the end. Without a terminal, none appears within 10 s."""
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "regatta", "check", *directories]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=theirs, timeout=TIMEOUT_S)
    os.close(theirs)
    assert done.returncode == 0
    reported = os.read(ours, 65536).decode()
    os.close(ours)
    assert re.search(r"\r\x1b\[K\S+: [\d,]+ of [\d,]+ pages", reported)
    assert reported.endswith("\r\x1b[K")
    silent = subprocess.run(command, capture_output=True, timeout=TIMEOUT_S)
    assert silent.stderr == b""


def test_directories_can_be_given_by_server_flags(directories: Directories) -> None:
    log, data = directories
    flags = f"--raft.node-host-dir={log}", f"--raft.state-machine-dir={data.parent}/state-machine"
    assert check(*flags) == check(*directories)


def test_check_works_on_read_only_mount(
    directories: Directories, mount: Callable[..., None]
) -> None:
    mounted = directories[0].parent / "mounted"
    mount(mounted, "-o", "bind,ro", str(directories[0].parent))
    with pytest.raises(OSError, match="Read-only"):
        (mounted / "new").touch()
    code, reported = check(*(mounted / directory.name for directory in directories))
    assert code == 0, reported


def test_flipped_bit_is_reported_only_for_its_table(directories: Directories) -> None:
    damage(directories[1], b"orders-00123")
    code, reported = check(*directories)
    assert code == 1
    assert "DAMAGED  page " in line_of(reported, "table orders")
    assert " sound " in line_of(reported, "table users")


def test_flipped_bit_in_large_value_is_reported(directories: Directories) -> None:
    damage(directories[1], b"users-00150" + bytes(5000))
    code, reported = check(directories[1])
    assert code == 1
    assert "a record with a checksum mismatch" in line_of(reported, "table users")


def flip(path: Path, offset: int) -> None:
    """Flip a bit of a file."""
    with path.open("r+b") as file:
        (before,) = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([before ^ 1]), offset)


@pytest.mark.parametrize("which", [0, 1], ids=["log", "data"])
def test_every_flipped_bit_in_tree_page_is_detected(directories: Directories, which: int) -> None:
    """The unused space between a page's offset list and its nodes is excluded."""
    restore(directories[which])
    file, chance = directories[which] / "data.mdb", random.Random(7)
    trees = Trees(file)
    found = [*trees.leaves.values(), *trees.branches.values()]
    pages = sorted(page for tree in found for page in tree)
    for _ in range(100):
        at = chance.choice(pages) * PAGE
        lower, upper = struct.unpack_from("<HH", trees.content, at + 12)
        at += chance.choice([*range(lower), *range(upper, PAGE)])
        flip(file, at)
        assert offline.read(directories[which], PageCheck.run).page_faults, at
        flip(file, at)
    assert not offline.read(directories[which], PageCheck.run).page_faults


@pytest.mark.parametrize(
    ("name", "change", "part", "expected"),
    [
        ("raft/journal", lambda path: flip(path, PAGE + 100), "journal", "is damaged: page 1"),
        ("raft/journal", lambda path: flip(path, 30), "journal", "is damaged: invalid first page"),
        ("raft/journal", lambda path: os.truncate(path, PAGE), "journal", "is truncated"),
        ("raft/journal", Path.unlink, "journal", "journal is missing"),
        ("raft/checkpoint", Path.unlink, "files", "checkpoint is missing"),
        ("raft/checkpoint", lambda path: flip(path, 100), "files", "one copy of a slot is damaged"),
        ("raft/data.mdb", Path.unlink, "files", "data.mdb is missing"),
        ("raft/regatta.peers", lambda path: path.write_text("1 a b"), "files", "regatta.peers"),
        ("raft/regatta.runs", lambda path: path.write_text("1 a b"), "files", "regatta.runs"),
        ("state-machine-1-1/data.mdb", Path.unlink, "files", "data.mdb is missing"),
        (
            "state-machine-1-1/data.mdb",
            lambda path: os.truncate(path, path.stat().st_size // 2 // PAGE * PAGE),
            "",
            "is missing",
        ),
        ("state-machine-1-1/checkpoint", lambda path: path.write_bytes(b""), "files", "damaged"),
    ],
)
def test_file_faults_are_reported(
    directories: Directories,
    name: str,
    change: Callable[[Path], object],
    part: str,
    expected: str,
) -> None:
    change(directories[0].parent / name)
    code, reported = check(*directories)
    assert (code, reported.splitlines()[-1].split(":")[0]) == (1, "DAMAGED")
    lines = [line for line in reported.splitlines() if line.startswith(f"  {part}")]
    assert any("DAMAGED" in line and expected in line for line in lines), reported


def test_directories_from_different_times_are_reported(
    directories: Directories, killed: Path, certificate: Certificate, tmp_path: Path
) -> None:
    """The data has applied entries that the log does not have."""
    later = tmp_path / "later"
    shutil.copytree(killed, later)
    with Daemon(later, certificate) as daemon:
        fill(daemon, 400, 500)
        daemon.stop()
        code, reported = check(directories[0], later / "state-machine-1-1")
    assert code == 1
    assert "its log ends at entry" in line_of(reported, "table orders")


def test_check_rejects_running_node(killed: Path, certificate: Certificate, tmp_path: Path) -> None:
    shutil.copytree(killed, tmp_path / "node")
    with Daemon(tmp_path / "node", certificate):
        code, reported = check(tmp_path / "node/raft")
    assert code == 2
    assert "a Regatta node is running on" in reported


@pytest.mark.skipif(shutil.which("setpriv") is None, reason="needs setpriv")
def test_check_as_other_user_reports_permission_denied(directories: Directories) -> None:
    if os.getuid() != 0:
        pytest.skip("needs root, to switch to another user")
    for directory in (*directories, *directories[0].parents[:3]):
        directory.chmod(0o755)
    (directories[0] / "regatta.lock").chmod(0o600)
    other = ("setpriv", "--reuid=65534", "--clear-groups")
    code, reported = check(directories[0], prefix=other)
    assert code == 2, reported
    assert "Permission denied" in reported


def test_wrong_directory_is_usage_error(directories: Directories) -> None:
    code, reported = check(directories[0].parent)
    assert code == 2
    assert f"Did you mean {directories[0]} {directories[1]}?" in reported
    assert check(directories[0] / "nowhere")[0] == 2
    assert check(directories[0], "--raft.node-id=1")[0] == 2
