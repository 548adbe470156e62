"""Free pages are only released to make up for the file's own growth."""

import shutil
from mmap import PAGESIZE
from types import SimpleNamespace

import pytest

from regatta.base.limits import MIB
from regatta.storage.page_release import PageRelease

DISK_MIB = 800  # the reserve is 40 MiB


class File:
    """An environment on a file system; all sizes are in MiB."""

    path = "data"

    def __init__(self, monkeypatch, free_mib, page_mib, hole_mib=0):
        self.free_mib, self.page_mib, self.hole_mib = free_mib, page_mib, hole_mib
        self.growth_mib = 0
        monkeypatch.setattr(shutil, "disk_usage", self.usage)

    def usage(self, _):
        return SimpleNamespace(total=DISK_MIB * MIB, free=self.free_mib * MIB)

    def grow(self, mib):
        self.growth_mib += mib
        self.free_mib -= mib

    def take_growth_bytes(self):
        growth_mib, self.growth_mib = self.growth_mib, 0
        return growth_mib * MIB

    def free_page_count(self):
        return self.page_mib * MIB // PAGESIZE

    def hole_bytes(self):
        return self.hole_mib * MIB

    def release_free_pages(self, byte_count):
        self.hole_mib += byte_count // MIB
        self.grow(-byte_count // MIB)
        return byte_count


@pytest.mark.parametrize(
    ("free_mib", "page_mib", "growth_mib", "released_mib"),
    [
        (200, 300, 50, 0),  # there is space
        (100, 300, 85, 65),  # between two runs
        (70, 300, 5, 0),
        (50, 300, 20, 20),
        (0, 300, 0, 0),  # other files have filled the disk
        (100, 30, 70, 0),  # an ordinary full disk
        (40, 30, 35, 15),
        (40, 15, 35, 5),
    ],
)
def test_growth_on_a_full_disk_is_made_up_for_once(
    monkeypatch, free_mib, page_mib, growth_mib, released_mib
):
    file = File(monkeypatch, free_mib, page_mib)
    release = PageRelease(file)
    release.run()
    file.grow(growth_mib)
    for _ in range(3):
        release.run()
        assert file.hole_mib == released_mib
        file.free_mib = 0  # another program takes it


def test_growth_by_the_delete_that_frees_the_pages_does_not_count(monkeypatch):
    file = File(monkeypatch, 40, 0)
    release = PageRelease(file)
    release.run()
    file.grow(15)
    file.page_mib = 300
    release.run()
    release.run()
    assert file.hole_mib == 0


def test_growth_is_made_up_for_once_there_are_free_pages(monkeypatch):
    file = File(monkeypatch, 40, 0)
    release = PageRelease(file)
    file.grow(40)
    release.run()
    assert file.free_mib == 0
    file.page_mib = 300
    release.run()
    assert file.free_mib == 20


def test_file_with_holes_restores_the_free_space_after_a_startup(monkeypatch):
    file = File(monkeypatch, 0, 300, hole_mib=10)
    PageRelease(file).run()
    assert file.free_mib == 80
