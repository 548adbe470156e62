"""The journal: synced batches survive a crash, and damage is always detected."""

import os
import random
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.measure import Histogram, disk_bounds_s
from regatta.raft import Entry
from regatta.storage import RaftLog, journal
from regatta.storage._journal import Journal
from testing.selection import examples
from testing.waiting import wait_until
from tests.fuzz import journal_batches
from tests.unit.storage.storage import running

PAGE = journal.page_bytes
Entries = dict[int, list[bytes]]  # payloads by group


@pytest.fixture(scope="module", autouse=True)
def _small() -> Iterator[None]:
    """Limit journals to 1 MiB."""
    with pytest.MonkeyPatch.context() as patches:
        patches.setattr(limits, "journal_bytes", limits.MIB)
        patches.setattr(journal, "bytes_min", limits.MIB)
        yield


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "log"


def append_batch(log: RaftLog, entries: Entries, batch: list[tuple[int, bytes]]) -> None:
    """Append (group, payload) tuples in one batch, and wait until they are durable."""
    for group, payload in batch:
        payloads = entries.setdefault(group, [])
        payloads.append(payload)
        log.group(group).append([Entry(1, len(payloads), data=payload)])
    log.flush()
    wait_until(lambda: log.committed == log.queued or log.failure)
    assert log.failure is None


def crash(log: RaftLog, path: Path, after: Path) -> None:
    """Copy the files to *after*, as a crash at this moment would leave them."""
    shutil.rmtree(after, ignore_errors=True)
    after.mkdir()
    for name in ("checkpoint", "data.mdb", "journal"):
        shutil.copy(path / name, after / name)


def found(path: Path, groups: Entries) -> Entries:
    """Start a log on *path*, and return its entries for *groups*."""
    with running(RaftLog, path) as log:
        read = {group: log.read(group, 1, 1 << 40, 1 << 30) for group in groups}
    return {group: [entry.data for entry in entries] for group, entries in read.items()}


def used_pages(path: Path) -> int:
    """Return how many ring pages hold batches. The journal must have had only one epoch."""
    content = (path / "journal").read_bytes()
    return (len(content.rstrip(b"\0")) - 1) // PAGE


batches = st.lists(
    st.lists(
        st.tuples(st.integers(1, 3), st.integers(0, 3000) | st.integers(0, 100_000)),
        min_size=1,
        max_size=6,
    ),
    max_size=6,
)


@settings(max_examples=examples(25), deadline=None)
@given(runs=st.lists(batches, min_size=1, max_size=4))
def test_synced_entries_survive_every_crash(
    runs: list[list[list[tuple[int, int]]]],
) -> None:
    with TemporaryDirectory() as folder:
        write_and_crash(Path(folder), runs)


def write_and_crash(folder: Path, runs: list[list[list[tuple[int, int]]]]) -> None:
    """Write the batches of each run, and check after each crash that all are present."""
    entries: Entries = {}
    for number, run in enumerate(runs):
        path = folder / str(number)
        with running(RaftLog, path) as log:
            assert {group: len(log.read(group, 1, 1 << 40, 1 << 30)) for group in entries} == {
                group: len(payloads) for group, payloads in entries.items()
            }
            for batch in run:
                append_batch(log, entries, [(group, os.urandom(size)) for group, size in batch])
            crash(log, path, folder / str(number + 1))
    assert found(folder / str(len(runs)), entries) == entries


def test_batch_may_be_larger_than_journal(path: Path, tmp_path: Path) -> None:
    entries: Entries = {}
    with running(RaftLog, path) as log:
        size = (path / "journal").stat().st_size
        append_batch(log, entries, [(1, bytes([i]) * (size // 20)) for i in range(30)])
        append_batch(log, entries, [(1, b"next")])
        crash(log, path, tmp_path / "after")
    assert found(tmp_path / "after", entries) == entries


def test_entry_may_take_most_of_the_journal(path: Path, tmp_path: Path) -> None:
    entries: Entries = {}
    with running(RaftLog, path) as log:
        size = (path / "journal").stat().st_size
        for number in range(3):
            small, large = bytes([number]) * (size // 9), bytes([number]) * (size * 2 // 3)
            append_batch(log, entries, [(1, small), (1, large), (2, large)])
            crash(log, path, tmp_path / "after")
            assert found(tmp_path / "after", entries) == entries
        with pytest.raises(ValueError, match="is too large"):
            log.group(3).append([Entry(1, 1, data=bytes(size * 3 // 4))])


def test_ring_is_reused_after_checkpoint(path: Path, tmp_path: Path) -> None:
    entries: Entries = {}
    with running(RaftLog, path) as log:
        size = (path / "journal").stat().st_size
        for number in range(50):
            append_batch(log, entries, [(1 + number % 2, bytes([number]) * (size // 20))])
            if number % 7 == 0:
                log.checkpoint()
        append_batch(log, entries, [(1, b"last")])
        crash(log, path, tmp_path / "after")
    assert found(tmp_path / "after", entries) == entries


def crashed(path: Path, after: Path, batch_count: int = 20) -> Entries:
    """Write a crashed log to *after*, whose entries must be recovered from the journal."""
    entries: Entries = {}
    with running(RaftLog, path) as log:
        for number in range(batch_count):
            append_batch(log, entries, [(1, b"%d" % number * 300), (2, bytes(5000))])
        crash(log, path, after)
    return entries


@pytest.mark.long
def test_bit_flips_never_lose_entries_silently(path: Path, tmp_path: Path) -> None:
    after, chance = tmp_path / "after", random.Random(7)
    entries = crashed(path, after)
    content = (after / "journal").read_bytes()
    end = (2 + used_pages(after)) * PAGE
    refusals = []
    for _ in range(100):
        flipped = bytearray(content)
        flipped[chance.randrange(end)] ^= 1 << chance.randrange(8)
        copy = tmp_path / "copy"
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(after, copy)
        (copy / "journal").write_bytes(flipped)
        try:
            assert found(copy, entries) == entries
        except StartError as error:
            refusals.append(str(error))
    assert len(refusals) > 50
    assert all("journal" in refusal for refusal in refusals)


def test_missing_batch_before_later_ones_is_detected(path: Path, tmp_path: Path) -> None:
    after = tmp_path / "after"
    crashed(path, after)
    with (after / "journal").open("r+b") as file:
        file.seek((1 + used_pages(after) // 2) * PAGE)
        file.write(bytes(2 * PAGE))
    with pytest.raises(StartError, match="journal is damaged: page "):
        found(after, {})


def cut(journal_path: Path) -> None:
    os.truncate(journal_path, journal_path.stat().st_size // 2)


def exchange(journal_path: Path) -> None:
    journal_path.unlink()
    journal.make(journal_path, bytes(16))


def make_newer(journal_path: Path) -> None:
    identity = journal_path.read_bytes()[8:24]
    version, journal.format_version = journal.format_version, 99
    try:
        newer = journal.encode(identity, journal_path.stat().st_size // PAGE - 1)
    finally:
        journal.format_version = version
    with journal_path.open("r+b") as file:
        file.write(newer)


def claim_pages(page_count: int) -> Callable[[Path], None]:
    """Return a function that sets the page count in a journal's header."""

    def change(journal_path: Path) -> None:
        identity = journal_path.read_bytes()[8:24]
        with journal_path.open("r+b") as file:
            file.write(journal.encode(identity, page_count))

    return change


@pytest.mark.parametrize(
    ("damage", "expected"),
    [
        (claim_pages(0), "is damaged: invalid page count 0"),
        (claim_pages(2**64 - 1), "is damaged: invalid page count 18446744073709551615"),
        (Path.unlink, "is missing"),
        (cut, "is truncated"),
        (exchange, "belongs to another log"),
        (make_newer, "was written by a newer version of Regatta"),
    ],
)
def test_invalid_or_foreign_journal_is_rejected(
    path: Path, tmp_path: Path, damage: Callable[[Path], None], expected: str
) -> None:
    after = tmp_path / "after"
    crashed(path, after, 2)
    damage(after / "journal")
    with pytest.raises(StartError, match=expected) as caught:
        found(after, {})
    assert caught.value.remedy


@pytest.mark.parametrize("size", [2**64 - 1, 2**64 - 488, 2**40, 2**24])
def test_impossible_batch_size_is_rejected_without_allocation(path: Path, size: int) -> None:
    path.mkdir()
    journal.make(path / "journal", bytes(16))
    with (path / "journal").open("r+b") as file:
        file.seek(PAGE)
        file.write(journal_batches.batch(b"", 1, size))
    made = Journal(path / "journal", bytes(16), 1, Histogram(disk_bounds_s))
    with pytest.raises(StartError, match="journal is damaged: page 1"):
        made.read(0)
