"""A disk fails under a running node: no acknowledged write is lost."""

import shutil
import statistics
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.faults.disk.faults import OK, Client, DiskDaemon, Outcome, long_form, run
from tests.faults.disk.slow_syncs import write_with_slow_syncs

pytestmark = pytest.mark.long
Mount = Callable[..., None]
Report = Callable[[Outcome], None]
Strace = Callable[..., tuple[str, ...]]


def put_until_error(client: Client) -> str:
    """Write keys until a write fails, and return its error."""
    for number in range(1000):
        if (reported := client.put(b"%03d" % number, b"value %d" % number)) != OK:
            return reported
    pytest.fail("no write failed")


def start_again(daemon: DiskDaemon) -> str:
    """Restart without faults, and return the log message of the page check."""
    daemon.command_prefix = ()
    daemon.start()
    assert daemon.logged("the previous run crashed")
    return daemon.logged("pages checked in")


def is_reported(reported: str) -> bool:
    """Return whether an error says that storage failed, or that the node is already stopping."""
    return reported.startswith("INTERNAL: ") or reported == "UNAVAILABLE: the node is stopping"


def test_failed_sync_stops_node(daemon: DiskDaemon, strace: Strace, report: Report) -> None:
    daemon.start()
    client = Client(daemon)
    assert client.put(b"key", b"value") == OK
    assert daemon.stop() == 0
    client.close()
    daemon.command_prefix = strace("fdatasync:error=EIO:when=10+")  # counted per thread
    daemon.start()
    reported = put_until_error(client)
    assert is_reported(reported)
    assert daemon.end() == 1
    said = daemon.logged("storage has failed permanently")
    assert "Input/output error" in said
    checked = start_again(daemon)
    report(
        Outcome(
            "EIO from fdatasync",
            reported,
            f"{said}; exit code 1",
            f"next start: {checked}; {client.survey()}",
        )
    )


def test_failed_page_write_is_retried(daemon: DiskDaemon, strace: Strace, report: Report) -> None:
    # Counted per thread. Adjacent pages are written with pwritev; the meta page never is.
    daemon.command_prefix = strace("pwritev:error=EIO:when=9..13")
    daemon.start()
    client = Client(daemon)
    slowest_s = 0.0
    for number in range(40):
        began_s = time.monotonic()
        assert client.put(b"%03d" % number, bytes(20_000)) == OK
        slowest_s = max(slowest_s, time.monotonic() - began_s)
    said = daemon.logged("writes are stalled")
    assert daemon.logged("writes have resumed")
    assert slowest_s >= 0.2  # the delay between retries
    report(
        Outcome(
            "EIO from pwritev (pages), five times for each environment",
            f"40 puts OK, the slowest after {slowest_s:.1f} s",
            f"{said}; then: writes have resumed",
            client.survey(),
        )
    )


@long_form
def test_failed_meta_page_write_stops_node(
    daemon: DiskDaemon, strace: Strace, report: Report
) -> None:
    daemon.start()
    client = Client(daemon)
    assert client.put(b"key", b"value") == OK
    assert daemon.stop() == 0
    client.close()
    # The last pwrite64 of a batch writes the meta page. The others write isolated pages, and a
    # batch that fails there is retried. Eventually a batch fails at its last pwrite64.
    daemon.command_prefix = strace("pwrite64:error=EIO:when=20+13")
    daemon.start()
    reported = put_until_error(client)
    assert is_reported(reported)
    assert daemon.end() == 1
    said = daemon.logged("storage has failed permanently")
    checked = start_again(daemon)
    report(
        Outcome(
            "EIO from some pwrite64s, eventually that of the meta page",
            reported,
            f"{said}; exit code 1",
            f"next start: {checked}; {client.survey()}",
        )
    )


@long_form
def test_slow_syncs_delay_writes(daemon: DiskDaemon, strace: Strace, report: Report) -> None:
    client, done_after_s, reads_s = write_with_slow_syncs(daemon, strace)
    assert min(done_after_s) >= 0.25
    report(
        Outcome(
            "every fdatasync takes 250 ms longer",
            f"20 writers at once: OK after {min(done_after_s):.2f} to {max(done_after_s):.2f} s; "
            f"{len(reads_s)} concurrent reads, median {statistics.median(reads_s) * 1000:.1f} ms",
            "nothing",
            client.survey(),
        )
    )


@pytest.fixture
def ext4(daemon: DiskDaemon, tmp_path: Path, mount: Mount) -> Path:
    """A dedicated ext4 file system for the daemon, which turns read-only after its first error."""
    if shutil.which("mkfs.ext4") is None:
        pytest.skip("needs mkfs.ext4")
    image = tmp_path / "image"
    with image.open("wb") as file:
        file.truncate(64 << 20)
    run("mkfs.ext4", "-q", "-F", image)
    mount(daemon.disk, "-o", "loop,errors=remount-ro", str(image))
    return image


def trigger_of(path: Path) -> Path:
    """Return the sysfs file that triggers an error in the ext4 mounted on *path*."""
    for line in Path("/proc/mounts").read_text().splitlines():
        device, where = line.split()[:2]
        if where == str(path):
            return Path("/sys/fs/ext4", Path(device).name, "trigger_fs_error")
    pytest.fail("not mounted")


def test_read_only_remount_stops_node(
    daemon: DiskDaemon, ext4: Path, mount: Mount, report: Report
) -> None:
    daemon.start()
    client = Client(daemon)
    for number in range(10):
        assert client.put(b"before %d" % number, b"value") == OK
    trigger = trigger_of(daemon.disk)
    if not trigger.exists():
        pytest.skip("needs a kernel with ext4's trigger_fs_error")
    trigger.write_text("a test")
    reported = put_until_error(client)
    assert reported.startswith(("INTERNAL: ", "UNAVAILABLE: "))  # a checkpoint may find it first
    assert daemon.end() == 1
    said = daemon.logged("storage has failed permanently")
    refusal = daemon.refusal()
    assert "Read-only file system" in refusal
    run("umount", daemon.disk)
    mount(daemon.disk, "-o", "loop", str(ext4))
    daemon.start()
    report(
        Outcome(
            "the file system turns read-only (ext4 after an error)",
            reported,
            f"{said}; exit code 1; a start meanwhile: {refusal}",
            f"after remounting: {client.survey()}",
        )
    )


@pytest.mark.parametrize(
    ("which", "how"),
    [
        ("data", "deleted"),
        pytest.param("log", "deleted", marks=long_form),
        pytest.param("data", "moved away", marks=long_form),
        ("log", "moved away"),
    ],
)
def test_removed_directory_stops_node(
    daemon: DiskDaemon, report: Report, which: str, how: str
) -> None:
    daemon.start()
    client = Client(daemon)
    assert client.put(b"key", b"value") == OK
    directory = daemon.data_dir if which == "data" else daemon.log_dir
    away = daemon.directory / "away"
    if how == "deleted":
        shutil.rmtree(directory)
    else:
        directory.rename(away)
    reported = client.put(b"key", b"into nothing")
    assert is_reported(reported)
    assert daemon.end() == 1
    said = daemon.logged("storage has failed permanently")
    assert "was deleted or replaced while it was in use" in said
    refusal = daemon.refusal()
    assert " is new, but " in refusal
    after = f"next start: {refusal}"
    if how == "moved away":
        shutil.rmtree(directory)
        away.rename(directory)
        start_again(daemon)
        after += f"; moved back: {client.survey()}"
    report(Outcome(f"the {which} directory is {how}", reported, f"{said}; exit code 1", after))
