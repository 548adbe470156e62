"""Damaged, truncated or missing files are never served, and are reported in one line at startup."""

import os
import shutil
import struct
import subprocess
from collections.abc import Callable

import pytest

from regatta.storage import journal
from tests.faults.disk.faults import OK, Client, DiskDaemon, Outcome, long_form
from tests.unit.storage.storage import damage

pytestmark = pytest.mark.long

PAGE = 4096
LEAF = 2  # page flag

Report = Callable[[Outcome], None]


def written(daemon: DiskDaemon, count: int = 300) -> Client:
    """Start the daemon, write keys and stop it; return the client, which remembers the keys."""
    daemon.start()
    client = Client(daemon)
    for number in range(count):
        assert client.put(b"key-%05d" % number, b"VALUE-%05d" % number) == OK
    assert daemon.stop() == 0
    client.close()
    return client


def test_corrupted_value_returns_data_loss(daemon: DiskDaemon, report: Report) -> None:
    # The scrub would eventually find the damage, and then block the whole table.
    daemon.flags = ("--scrub.max-bytes-per-second=0",)
    client = written(daemon, 3)
    damage(daemon.data_dir, b"VALUE-00001")
    daemon.start()
    reported = client.read(b"key-00001")
    assert reported == "DATA_LOSS: a stored record is damaged"
    assert client.read(b"\0", b"\0") == reported
    assert client.get(b"key-00002") == b"VALUE-00002"
    said = daemon.logged("DATA_LOSS in /regatta.v1.KV/Range")
    assert client.put(b"key-00001", b"mended") == OK
    report(
        Outcome(
            "a flipped bit in a value",
            f"{reported} (alone and in a range); other keys OK",
            said,
            f"repaired by rewriting the key; {client.survey()}",
        )
    )


def test_corrupted_log_entry_prevents_startup(daemon: DiskDaemon, report: Report) -> None:
    client = written(daemon, 1)
    # With an older data directory, the node must replay the log.
    early = daemon.directory / "early"
    shutil.copytree(daemon.data_dir, early)
    daemon.start()
    for number in range(1, 10):
        assert client.put(b"key-%05d" % number, b"VALUE-%05d" % number) == OK
    assert daemon.stop() == 0
    client.close()
    late = daemon.directory / "late"
    data_dir = daemon.data_dir
    data_dir.rename(late)
    shutil.copytree(early, data_dir)
    damage(daemon.log_dir, b"VALUE-00005")
    refusal = daemon.refusal()
    assert "is damaged: entry 8 of group 10001" in refusal
    shutil.rmtree(data_dir)
    late.rename(data_dir)
    daemon.start()
    report(
        Outcome(
            "a flipped bit in a log entry that is yet to be applied",
            "nothing: no port is open",
            refusal,
            f"with the data directory that had it applied: {client.survey()}",
        )
    )


@pytest.mark.parametrize("which", ["data", pytest.param("log", marks=long_form)])
def test_truncated_file_prevents_startup(daemon: DiskDaemon, report: Report, which: str) -> None:
    client = written(daemon)
    file = (daemon.data_dir if which == "data" else daemon.log_dir) / "data.mdb"
    content = file.read_bytes()
    os.truncate(file, len(content) // 2 // PAGE * PAGE)
    refusal = daemon.refusal()
    assert "data.mdb is truncated" in refusal
    file.write_bytes(content)
    daemon.start()
    report(
        Outcome(
            f"the {which} file is truncated to half its length",
            "nothing: no port is open",
            refusal,
            f"with the whole file again: {client.survey()}",
        )
    )


def leaves_with(content: bytes, key: bytes) -> list[int]:
    """Return the offsets of the leaf pages that contain *key*: the live one and old copies."""
    found = []
    for offset in range(2 * PAGE, len(content), PAGE):
        flags, lower = struct.unpack_from("<HH", content, offset + 10)
        if flags != LEAF:
            continue
        count = (lower - 16) // 2
        nodes = struct.unpack_from(f"<{count}H", content, offset + 16)
        for node in nodes:
            (size,) = struct.unpack_from("<H", content, offset + node + 6)
            if content[offset + node + 8 : offset + node + 8 + size].endswith(key):
                found.append(offset)
                break
    assert found
    return found


@pytest.mark.parametrize(
    ("name", "scar"),
    [
        ("zeros", bytes(PAGE)),
        pytest.param("ones", b"\xff" * PAGE, marks=long_form),
        pytest.param("another kind of page", None, marks=long_form),
        ("a node beyond the page", b"\xf0\xff" * 4),
    ],
)
def test_damaged_tree_page_is_reported_immediately_or_at_next_startup(
    daemon: DiskDaemon, report: Report, name: str, scar: bytes | None
) -> None:
    written(daemon)
    client = Client(daemon)
    file, checkpoint = daemon.data_dir / "data.mdb", daemon.data_dir / "checkpoint"
    sound, sound_checkpoint = file.read_bytes(), checkpoint.read_bytes()
    content = bytearray(sound)
    for offset in leaves_with(sound, b"key-00150"):
        if scar is None:
            content[offset + 10] = 1
        else:
            start = offset + (16 if len(scar) < PAGE else 0)
            content[start : start + len(scar)] = scar
    file.write_bytes(content)
    daemon.launch()
    try:
        daemon.wait_until_serving()
        reported = client.read(b"\0", b"\0")
        assert reported != OK
    except Exception as error:
        reported = str(error).splitlines()[0]
    if daemon.is_running(patience_s=0.5):
        assert reported.startswith("DATA_LOSS: ")
        said = daemon.logged("DATA_LOSS in /regatta.v1.KV/Range")
        daemon.stop()
        # Request the page check manually.
        (daemon.data_dir / "regatta.crash").write_text("check every page\n")
    else:
        code = daemon.end()
        assert code < 0
        said = f"ended by signal {-code}"
    refusal = daemon.refusal()
    assert "data.mdb is damaged: page " in refusal
    assert daemon.refusal() == refusal  # every startup fails the same way
    file.write_bytes(sound)
    checkpoint.write_bytes(sound_checkpoint)
    daemon.start()
    report(
        Outcome(
            f"a leaf page of the data overwritten: {name}",
            reported,
            said,
            f"next start: {refusal}; with the intact files it starts",
        )
    )


@pytest.mark.parametrize("which", ["data", pytest.param("log", marks=long_form)])
def test_lost_directory_prevents_startup_and_names_remedy(
    daemon: DiskDaemon, report: Report, which: str
) -> None:
    client = written(daemon, 3)
    lost = daemon.data_dir if which == "data" else daemon.log_dir
    kept = daemon.directory / "kept"
    lost.rename(kept)
    refusal = daemon.refusal()
    assert " is new, but " in refusal
    assert "If it is lost, restore both directories" in refusal
    shutil.rmtree(lost)
    kept.rename(lost)
    daemon.start()
    report(
        Outcome(
            f"the {which} directory deleted before the start",
            "nothing: no port is open",
            refusal,
            f"brought back: {client.survey()}",
        )
    )


def test_unwritable_directory_prevents_startup(daemon: DiskDaemon, report: Report) -> None:
    if os.getuid() != 0 or shutil.which("setpriv") is None:
        pytest.skip("needs root and setpriv, to run as root without capabilities")
    daemon.disk.mkdir(mode=0o755)
    os.chown(daemon.disk, 65534, 65534)
    without_permissions = ("setpriv", "--inh-caps=-all", "--bounding-set=-all")
    if subprocess.run([*without_permissions, "true"]).returncode != 0:
        pytest.skip("needs permission to drop capabilities")
    daemon.command_prefix = without_permissions
    refusal = daemon.refusal()
    assert "Permission denied" in refusal
    os.chown(daemon.disk, 0, 0)
    daemon.start()
    report(
        Outcome(
            "a directory that the user may not write to",
            "nothing: no port is open",
            refusal,
            "starts once the directory is writable",
        )
    )


def flip_in(content: bytes, page: int) -> bytes:
    """Return the journal with a bit flipped in *page*."""
    flipped = bytearray(content)
    flipped[page * PAGE + 20] ^= 4
    return bytes(flipped)


def journal_of_another(content: bytes) -> bytes:
    """Return a valid journal with another node's id."""
    return journal.encode(bytes(16), len(content) // PAGE - 1) + content[PAGE:]


@pytest.mark.parametrize(
    ("name", "change", "expected"),
    [
        ("missing", None, "journal is missing"),
        ("cut to half its length", lambda content: content[: len(content) // 2], "is truncated"),
        ("another node's", journal_of_another, "belongs to another log"),
        ("a flipped bit in its first page", lambda content: flip_in(content, 0), "first page"),
        ("a flipped bit in its oldest batch", lambda content: flip_in(content, 1), "page 1"),
        (
            "a flipped bit in the middle",
            lambda content: flip_in(content, len(content.rstrip(b"\0")) // PAGE // 2),
            "is damaged: page",
        ),
        (
            "a flipped bit in its newest batch",
            lambda content: flip_in(content, (len(content.rstrip(b"\0")) - 1) // PAGE),
            "is damaged: page",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) and " " in value else "",
)
def test_damaged_journal_prevents_startup_after_kill(
    daemon: DiskDaemon,
    report: Report,
    name: str,
    change: Callable[[bytes], bytes] | None,
    expected: str,
) -> None:
    daemon.start()
    client = Client(daemon)
    for number in range(20):
        assert client.put(b"key-%05d" % number, b"VALUE-%05d" % number) == OK
    daemon.kill_9()
    client.close()
    file = daemon.log_dir / "journal"
    content = file.read_bytes()
    if change is None:
        file.unlink()
    else:
        file.write_bytes(change(content))
    refusal = daemon.refusal()
    assert expected in refusal
    file.write_bytes(content)
    daemon.start()
    report(
        Outcome(
            f"the journal after kill -9: {name}",
            "nothing: no port is open",
            refusal,
            f"with the intact journal: {client.survey()}",
        )
    )
