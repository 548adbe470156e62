"""Admission of writes on a disk that has no free space, apart from the pages in LMDB's files."""

from contextlib import suppress
from types import SimpleNamespace

import pytest

from regatta.base.errors import ResourceExhausted
from regatta.base.limits import MIB
from regatta.cluster.replica._pending import Backlog
from regatta.cluster.replica.admission import WriteAdmission
from regatta.storage import disk_reserve
from regatta.storage.disk_reserve import DiskReserve, page_bytes

DISK_BYTES, RESERVE_BYTES = 1000 * MIB, 50 * MIB


@pytest.fixture
def disk(monkeypatch):
    monkeypatch.setattr(disk_reserve, "measure_interval_s", 0)
    monkeypatch.setattr(disk_reserve, "tight_interval_s", 0)
    monkeypatch.setattr(disk_reserve, "run_interval_s_max", 0)
    disk = SimpleNamespace(path="disk", free_bytes=0)
    disk.disk_bytes = lambda: (disk.free_bytes, DISK_BYTES)
    disk.free_page_count = lambda: (RESERVE_BYTES + 40 * MIB) // page_bytes
    disk.free_run_pages = lambda _: [0] * 10 + [disk.free_page_count()]
    return disk


def test_node_lacks_space_until_the_rejected_write_would_fit(disk):
    admission = WriteAdmission(Backlog(), DiskReserve(disk, disk))
    with pytest.raises(ResourceExhausted):
        admission.take(Backlog(), MIB, 0, adds_data=True)
    admission.take(Backlog(), 100, 0, adds_data=True)
    admission.check_space()
    assert admission.lacks_space
    disk.free_bytes = 3 * MIB
    admission.check_space()
    assert not admission.lacks_space


@pytest.mark.parametrize(
    ("free_mib", "run_class", "accepted_count"),
    [(50, 0, 18), (12, 0, 0), (12, 8, 0), (12, 9, 3), (1, 9, 0)],
)
def test_large_write_needs_long_runs_below_a_quarter_of_the_reserve(
    disk, free_mib, run_class, accepted_count
):
    disk.free_bytes = free_mib * MIB
    disk.free_run_pages = lambda _: [0] * run_class + [8 * MIB // page_bytes]
    admission, share = WriteAdmission(Backlog(), DiskReserve(disk, disk)), Backlog()
    with suppress(ResourceExhausted):
        while True:
            admission.take(share, 256 * page_bytes, 0, adds_data=True)
    assert share.count == accepted_count
    admission.take(share, 100, 0, adds_data=True)


def test_concurrent_copies_share_the_space(disk):
    admission = WriteAdmission(Backlog(), DiskReserve(disk, disk))
    with (
        admission.setting_aside(30 * MIB, 30 * MIB),
        pytest.raises(ResourceExhausted, match="at least 21 MiB more"),
        admission.setting_aside(30 * MIB, 30 * MIB),
    ):
        pass
    with admission.setting_aside(30 * MIB, 40 * MIB):
        assert not admission.lacks_space
    with pytest.raises(ResourceExhausted), admission.setting_aside(MIB, 41 * MIB):
        pass
