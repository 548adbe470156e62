"""The largest request of every kind gets the expected status."""

import asyncio
from pathlib import Path

import pytest

from tests.faults.loop_latency import largest
from tests.faults.loop_latency.node import Held, measure


@pytest.mark.long
def test_largest_requests_get_expected_status(tmp_path: Path) -> None:
    found: list[Held] = []
    asyncio.run(measure(tmp_path, largest.kinds(), 3, found.append))
    assert {one.kind.name: one.response for one in found if one.response != one.kind.good} == {}
    assert len(found) > 40
