"""Admission of writes on a disk that has no free space, apart from the pages in LMDB's files."""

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
    disk = SimpleNamespace(path="disk", free_bytes=0, hole_bytes=lambda: 0)
    disk.disk_bytes = lambda: (disk.free_bytes, DISK_BYTES)
    disk.free_page_count = lambda: (RESERVE_BYTES + 40 * MIB) // page_bytes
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


def test_released_pages_are_not_space(disk):
    admission = WriteAdmission(Backlog(), DiskReserve(disk, disk))
    admission.take(Backlog(), 100, 0, adds_data=True)
    disk.hole_bytes = lambda: 40 * MIB
    with pytest.raises(ResourceExhausted):
        admission.take(Backlog(), 100, 0, adds_data=True)


def test_copy_sees_space_that_was_just_freed(disk, monkeypatch):
    monkeypatch.setattr(disk_reserve, "tight_interval_s", 60)
    admission = WriteAdmission(Backlog(), DiskReserve(disk, disk))
    assert admission.data_spare_bytes() == 40 * MIB
    disk.free_bytes = 10 * MIB
    assert admission.data_spare_bytes() == 50 * MIB
