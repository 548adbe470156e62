"""The estimate of how long the responses of a watch have waited in buffers."""

import pytest

from regatta_client.delays import Delays
from regatta_client.pb.regatta_pb2 import WatchResponse

ONE_WAY = True


def measure(delays: Delays, sent_s: float, received_s: float) -> float:
    return delays.measure(WatchResponse(clock_ms=round(sent_s * 1000)), received_s, received_s)


def test_backlog_is_measured_regardless_of_clock_offset() -> None:
    delays = Delays(100)
    assert measure(delays, 7000, 103) == 0
    assert measure(delays, 7001, 110) == pytest.approx(6, abs=0.001)
    assert measure(delays, 7010, 113) == 0


def test_late_first_response_is_corrected() -> None:
    delays = Delays(100)
    measure(delays, 0, 150)
    assert measure(delays, 60, 160) == 0
    assert measure(delays, 61, 163) == pytest.approx(2, abs=0.001)


@pytest.mark.parametrize("rate", [1 - 1e-4, 1 + 1e-4])
def test_clock_drift_does_not_accumulate(rate: float) -> None:
    delays = Delays(0)
    assert max(measure(delays, time_s * rate, time_s) for time_s in range(0, 10**6, 100)) < 0.01


def test_without_node_clock_only_awaited_response_is_fresh() -> None:
    delays, response = Delays(100), WatchResponse(lag_ms=0)
    assert delays.measure(response, 101, 102) == 0
    assert delays.measure(response, 110, 110) == 8
    assert delays.measure(response, 110, 111) == 0
