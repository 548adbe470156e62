"""A failing batch is halved and retried; lanes take turns, and each keeps its order."""

import errno
import struct
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from regatta.base import limits
from testing.compiled import compiled
from testing.waiting import wait_until
from tests.unit.storage.storage import dump, running, settle

TXN_FULL, CURSOR_FULL, BAD_VALSIZE, CORRUPTED = -30788, -30787, -30781, -30796


@pytest.fixture(scope="module")
def module() -> ModuleType:
    return compiled(Path(__file__).with_name("scripted_writer.pyx"))


@pytest.fixture
def writer(module: ModuleType, tmp_path: Path) -> Iterator[Any]:
    with running(module.Scripted, tmp_path / "data") as made:
        yield made


def finish(writer: Any) -> list[tuple[int, int, bool]]:
    writer.flush()
    settle(writer)
    assert writer.failure is None
    found: list[tuple[int, int, bool]] = writer.order()
    return found


def of_group(order: list[tuple[int, int, bool]], wanted: int) -> list[tuple[int, bool]]:
    return [(index, refused) for group, index, refused in order if group == wanted]


@pytest.mark.long
def test_oversized_batch_is_split(writer: Any) -> None:
    for index in range(1, 1001):
        writer.add(1, index, TXN_FULL if index % 100 == 0 else 0, capacity=60)
    assert of_group(finish(writer), 1) == [(index, False) for index in range(1, 1001)]


@pytest.mark.long
@pytest.mark.parametrize("code", [TXN_FULL, CURSOR_FULL, BAD_VALSIZE])
def test_item_that_never_fits_is_rejected_and_others_are_written(
    writer: Any, code: int, tmp_path: Path
) -> None:
    bad = {(1, 37), (1, 38), (2, 1), (2, 500)}
    for index in range(1, 501):
        for group in (1, 2):
            writer.add(group, index, code if (group, index) in bad else 0)
    order = finish(writer)
    for group in (1, 2):
        assert of_group(order, group) == [(index, (group, index) in bad) for index in range(1, 501)]
    data, _ = dump(tmp_path / "data")
    refused = {struct.unpack("=QQ", key) for key, value in data.items() if any(value)}
    assert (refused, len(data)) == (bad, 1000)


def test_undone_item_does_not_undo_other_items(writer: Any, module: ModuleType) -> None:
    for index in range(1, 301):
        writer.add(1, index, module.UNDONE if index % 50 == 0 else 0)
    assert of_group(finish(writer), 1) == [(i, i % 50 == 0) for i in range(1, 301)]
    assert writer.tries <= 2 * 300  # nothing is tried more than twice


def test_item_is_never_skipped_when_out_of_memory(writer: Any) -> None:
    for index in range(1, 101):
        writer.add(1, index, errno.ENOMEM if index == 60 else 0)
    writer.flush()
    wait_until(lambda: writer.stalled)
    assert writer.stalled == "Cannot allocate memory"
    assert writer.failure is None
    assert of_group(writer.order(), 1) == [(index, False) for index in range(1, 60)]


@pytest.mark.parametrize("code", [errno.EROFS, errno.EINVAL, CORRUPTED])
def test_environment_errors_are_fatal(module: ModuleType, tmp_path: Path, code: int) -> None:
    with running(module.Scripted, tmp_path / "data") as writer:
        writer.add(1, 1)
        writer.add(1, 2, code)
        writer.add(1, 3)
        writer.flush()
        wait_until(lambda: writer.failure)
        assert writer.order() in ([], [(1, 1, False)])  # a batch may have ended after the first


def test_busy_lane_does_not_delay_other_lanes(writer: Any) -> None:
    for index in range(1, 51):
        writer.add(1, index, busy_us=2000)
    for group in range(2, 12):
        writer.add(group, 1)
    order = finish(writer)
    # First one item of the busy lane, which was queued first; then all other lanes.
    assert order[:11] == [(1, 1, False), *[(group, 1, False) for group in range(2, 12)]]
    assert of_group(order, 1) == [(index, False) for index in range(1, 51)]


def test_batch_duration_is_limited(writer: Any) -> None:
    for index in range(1, 41):
        writer.add(1, index, busy_us=5000)
    finish(writer)
    assert writer.batches >= 40 * 0.005 / (limits.commit_batch_fill_s_max + 0.005) - 1
