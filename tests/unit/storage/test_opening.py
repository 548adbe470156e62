"""Opening a node's two environments: what is accepted, what is rejected, and with which error."""

import multiprocessing
import os
import shutil
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import lmdb
import pytest

from regatta.base.errors import StartError
from regatta.raft import Entry, HardState
from regatta.storage import RaftLog, ReadSnapshot, StateMachine
from regatta.storage._env import Environment
from regatta.storage._raftlog import GroupState
from regatta.storage._snapshot_transfer import TransferState
from regatta.storage.opening import Stores, mark, open_stores, prepare, reset_log_to_snapshot
from testing.processes import own_descriptors
from tests.unit.storage.storage import GROUP, Applier, delete, keep_no_history, put, running, settle


@pytest.fixture
def log_dir(tmp_path: Path) -> Path:
    return tmp_path / "log"


@pytest.fixture
def data_dir(tmp_path: Path) -> Path:
    return tmp_path / "deeper" / "data"


def refusal(log_dir: Path, data_dir: Path) -> StartError:
    with pytest.raises(StartError) as caught:
        open_stores(log_dir, data_dir)
    assert "\n" not in str(caught.value)
    return caught.value


def write_something(log_dir: Path, data_dir: Path) -> None:
    """Create a node with one log entry and some keys."""
    open_stores(log_dir, data_dir).close()
    with running(RaftLog, log_dir) as log:
        log.group(5).append([Entry(1, 1, data=b"entry")])
        settle(log)
    with running(StateMachine, data_dir) as machine:
        Applier(machine).apply(*[put(b"%d" % i, bytes(3000)) for i in range(100)])


def test_first_startup_creates_private_directories(log_dir: Path, data_dir: Path) -> None:
    open_stores(log_dir, data_dir).close()
    for directory in (log_dir, data_dir):
        assert directory.stat().st_mode & 0o777 == 0o700
        assert (directory / "data.mdb").stat().st_mode & 0o777 == 0o600


def test_node_can_be_reopened(log_dir: Path, data_dir: Path) -> None:
    write_something(log_dir, data_dir)
    stores = open_stores(log_dir, data_dir)
    with ReadSnapshot(stores.data) as snapshot:
        [_, table] = snapshot.groups()
        assert table.key_count == 100
    stores.close()


def test_missing_data_file_can_be_put_back(log_dir: Path, data_dir: Path) -> None:
    write_something(log_dir, data_dir)
    (data_dir / "data.mdb").rename(data_dir.parent / "kept")
    assert "data.mdb is missing" in str(refusal(log_dir, data_dir))
    assert not (data_dir / "data.mdb").exists()
    (data_dir.parent / "kept").rename(data_dir / "data.mdb")
    open_stores(log_dir, data_dir).close()


def node_of(stores: Stores) -> bytes | None:
    node = stores.log.read_meta(b"node")
    assert node == stores.data.read_meta(b"node")
    return node


@pytest.mark.parametrize("first", ["log", "data"])
def test_interrupted_first_startup_is_completed(log_dir: Path, data_dir: Path, first: str) -> None:
    half = Environment(prepare(log_dir if first == "log" else data_dir))
    mark(half, b"n" * 16)
    half.close()
    stores = open_stores(log_dir, data_dir)
    assert node_of(stores) == b"n" * 16
    stores.close()


@pytest.mark.parametrize("lost", ["log", "data"])
def test_lost_directory_is_rejected_with_remedy(log_dir: Path, data_dir: Path, lost: str) -> None:
    write_something(log_dir, data_dir)
    if lost == "log":
        gone, kept, held, flag = log_dir, data_dir, "data", "--raft.node-host-dir"
    else:
        gone, kept, held, flag = data_dir, log_dir, "log", "--raft.state-machine-dir"
    shutil.rmtree(gone)
    for _ in range(2):  # a failed startup does not change the result
        error = refusal(log_dir, data_dir)
        assert str(error) == f"{gone} is new, but {kept} contains a node's {held}"
        assert flag in error.remedy.partition("If it is lost")[0]


def test_wrong_node_id_error_names_existing_directory(log_dir: Path, tmp_path: Path) -> None:
    write_something(log_dir, tmp_path / "data-1-1")
    error = refusal(log_dir, tmp_path / "data-1-2")
    assert str(error).endswith(f" contains a node's log (found {tmp_path}/data-1-1)")
    assert "--raft.node-id" in error.remedy


def test_directories_of_different_nodes_are_rejected(
    log_dir: Path, data_dir: Path, tmp_path: Path
) -> None:
    write_something(log_dir, data_dir)
    other_dir = tmp_path / "other"
    open_stores(tmp_path / "other-log", other_dir).close()
    error = refusal(log_dir, other_dir)
    assert str(error) == f"{log_dir} and {other_dir} belong to different nodes"


def test_newer_format_is_rejected(log_dir: Path, data_dir: Path) -> None:
    stores = open_stores(log_dir, data_dir)
    stores.data.write_meta({b"format": (30).to_bytes(4, "little")})
    stores.close()
    error = refusal(log_dir, data_dir)
    assert str(error) == (
        f"{data_dir} was written by a newer version of Regatta "
        "(format 30, this version supports up to 29)"
    )


@pytest.mark.parametrize("version", range(1, 29))
def test_older_format_is_upgraded(log_dir: Path, data_dir: Path, version: int) -> None:
    stores = open_stores(log_dir, data_dir)
    for environment in (stores.log, stores.data):
        environment.write_meta({b"format": version.to_bytes(4, "little")})
    stores.close()
    stores = open_stores(log_dir, data_dir)
    for environment in (stores.log, stores.data):
        assert environment.read_meta(b"format") == (29).to_bytes(4, "little")
    stores.close()


def test_second_daemon_cannot_use_either_directory(
    log_dir: Path, data_dir: Path, tmp_path: Path
) -> None:
    stores = open_stores(log_dir, data_dir)
    try:
        error = refusal(log_dir, tmp_path / "own")
        assert str(error) == f"another Regatta node is running on {log_dir}"
        error = refusal(tmp_path / "own-log", data_dir)
        assert str(error) == f"another Regatta node is running on {data_dir}"
    finally:
        stores.close()
    open_stores(log_dir, data_dir).close()


def leaked_by_failed_startup(log_dir: Path, data_dir: Path) -> set[tuple[int, str]]:
    open_stores(log_dir, data_dir).close()
    before = own_descriptors()
    content = (data_dir / "data.mdb").read_bytes()
    (data_dir / "data.mdb").write_bytes(b"not an environment" * 1000)
    refusal(log_dir, data_dir)
    (data_dir / "data.mdb").write_bytes(content)
    open_stores(log_dir, data_dir).close()
    return own_descriptors() - before


def test_failed_startup_releases_all_descriptors(log_dir: Path, data_dir: Path) -> None:
    # Startup forks, after which gRPC replaces its own descriptors if an earlier test has used it.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as fresh:
        assert fresh.submit(leaked_by_failed_startup, log_dir, data_dir).result() == set()


def test_file_that_is_not_lmdb_is_rejected(log_dir: Path, data_dir: Path) -> None:
    prepare(log_dir)
    (log_dir / "data.mdb").write_bytes(b"something else entirely" * 1000)
    error = refusal(log_dir, data_dir)
    assert str(error).startswith(f"cannot open {log_dir}: ")
    assert error.remedy


@pytest.mark.parametrize("name", [b"data", b"meta"])
def test_database_with_damaged_name_is_rejected_not_recreated(
    log_dir: Path, data_dir: Path, name: bytes
) -> None:
    write_something(log_dir, data_dir)
    file = data_dir / "data.mdb"
    content = file.read_bytes()
    # In its node, the name comes after its length and before its tree record.
    node = b"\x04\x00" + name + bytes(4)
    assert node in content
    file.write_bytes(
        content.replace(node, b"\x04\x00" + bytes([name[0] ^ 1]) + name[1:] + bytes(4))
    )
    error = refusal(log_dir, data_dir)
    assert str(error).startswith(f"cannot open {data_dir}: ")
    assert "from a backup" in error.remedy


def pages(path: Path) -> int:
    return (path / "data.mdb").stat().st_size // 4096


@pytest.mark.parametrize("kept_share", [0.99, 0.5, 0.1])
@pytest.mark.quick_cases(1)
def test_truncated_file_is_rejected(log_dir: Path, data_dir: Path, kept_share: float) -> None:
    write_something(log_dir, data_dir)
    os.truncate(data_dir / "data.mdb", int(pages(data_dir) * kept_share) * 4096)
    cut = (data_dir / "data.mdb").read_bytes()
    error = refusal(log_dir, data_dir)
    assert "data.mdb is truncated" in str(error)
    assert "from a backup" in error.remedy
    # The file is unchanged, except for the restored meta pages.
    assert (data_dir / "data.mdb").read_bytes()[2 * 4096 :] == cut[2 * 4096 :]


@pytest.mark.parametrize("size", [0, 1000, 4096, 5000])
@pytest.mark.quick_cases(1)
def test_file_without_meta_pages_is_rejected(log_dir: Path, data_dir: Path, size: int) -> None:
    write_something(log_dir, data_dir)
    os.truncate(data_dir / "data.mdb", size)
    refusal(log_dir, data_dir)


def test_free_pages_at_the_end_may_be_missing(log_dir: Path, data_dir: Path) -> None:
    write_something(log_dir, data_dir)
    # The pages of a deleted large value are at the end of the file, and on the free list.
    with running(StateMachine, data_dir) as machine:
        keep_no_history(machine)
        applier = Applier(machine)
        for command in (put(b"large", bytes(1 << 20)), delete(b"large"), *[put(b"0")] * 3):
            applier.apply(command)
            machine.checkpoint()  # lets the next command reuse the pages that this one freed
    with lmdb.open(str(data_dir), readonly=True, lock=False) as environment:
        used = environment.info()["last_pgno"] + 1
    assert pages(data_dir) > used - 20
    os.truncate(data_dir / "data.mdb", (used - 20) * 4096)
    stores = open_stores(log_dir, data_dir)
    assert stores.data.entry_count == 100
    stores.close()


UNPRIVILEGED = """
import sys
from pathlib import Path
from regatta.base.errors import StartError
from regatta.storage.opening import open_stores
try:
    open_stores(Path(sys.argv[1]), Path(sys.argv[2]))
except StartError as error:
    print(error)
"""


@pytest.mark.parametrize("case", ["directory", "file", "parent"])
@pytest.mark.quick_cases(1)
def test_unwritable_directory_gives_one_line_error(tmp_path: Path, case: str) -> None:
    if os.getuid() != 0:
        pytest.skip("needs root, to start a process as another user")
    # Under /tmp, since others may not enter pytest's own directories.
    home = Path(subprocess.check_output(["mktemp", "-d"], text=True).strip())
    log_dir = home / ("missing" if case == "parent" else "log")
    try:
        home.chmod(0o755)
        if case != "parent":
            open_stores(log_dir, home / "data").close()
            # Group-owned, as in Kubernetes; a world-writable directory would be rejected earlier.
            os.chown(log_dir, -1, 65534)
            log_dir.chmod(0o755 if case == "directory" else 0o775)
        command = [sys.executable, "-c", UNPRIVILEGED, str(log_dir), str(home / "data")]
        done = subprocess.run(
            ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", *command],
            stdout=subprocess.PIPE,
            text=True,
            check=True,
        )
    finally:
        shutil.rmtree(home)
    assert done.stdout == f"cannot write to {log_dir}: Permission denied\n"


VIEW_OUTLIVES_ENVIRONMENT = """
import gc, sys
from pathlib import Path
from regatta.base.errors import Internal
from regatta.storage import ReadSnapshot, BatchReader
from regatta.storage._env import Environment
environment = Environment(sys.argv[1])
view, snapshot = BatchReader(environment), ReadSnapshot(environment)
environment.close()
del view, snapshot
gc.collect()
try:
    ReadSnapshot(environment)
except Internal:
    print("refused")
"""


def test_reader_may_outlive_closed_environment(tmp_path: Path) -> None:
    command = [sys.executable, "-c", VIEW_OUTLIVES_ENVIRONMENT, str(tmp_path)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "refused\n"), done.stderr


def test_unfinished_environment_is_recreated(tmp_path: Path) -> None:
    # A file with its final length but no contents yet, which LMDB would reject.
    unfinished = tmp_path / "log" / "unfinished"
    unfinished.mkdir(parents=True)
    (unfinished / "data.mdb").write_bytes(bytes(8192))
    open_stores(tmp_path / "log", tmp_path / "data").close()
    assert not unfinished.exists()


@pytest.mark.parametrize(
    ("index", "term", "expected", "last_index"),
    [
        pytest.param(2, 1, GroupState(1, 7), 3, id="the log has the last entry of the snapshot"),
        pytest.param(2, 2, GroupState(2, 0, 2, 2, 2), 2, id="the log has a conflicting entry"),
        pytest.param(9, 1, GroupState(1, 7, 9, 9, 1), 9, id="the log ends before the snapshot"),
    ],
)
def test_startup_resets_log_to_snapshot_installed_before_crash(
    log_dir: Path, index: int, term: int, expected: GroupState, last_index: int
) -> None:
    with running(RaftLog, log_dir) as log:
        group = log.group(GROUP)
        group.set_hard_state(HardState(term=1, vote=7))
        group.append([Entry(index=number, term=1) for number in (1, 2, 3)])
        settle(log)
    environment = Environment(log_dir, checkpointed=True)
    RaftLog(environment, -1).replay()
    for _ in range(2):  # the next startup may crash too
        reset_log_to_snapshot(
            environment, TransferState(GROUP, index, term, True, bytes(16), 0, b"")
        )
        log = RaftLog(environment, -1)
        assert (log.states()[GROUP], log.last_index(GROUP) or index) == (expected, last_index)
    environment.close()
