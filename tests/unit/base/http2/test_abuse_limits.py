"""How often a client may send PINGs."""

import ngh2
import pytest

from regatta.base.limits import early_pings_max, ping_interval_s_min
from testing.h2peer import Peer, frame, peer


def ping(p: Peer, now: float, count: int = 1) -> None:
    """Send *count* PINGs from the client, and let the session count them at the time *now*."""
    for _ in range(count):
        p.client.ping(bytes(8))
    p.exchange()
    assert p.session.ping_count == count
    p.session.limit_pings(now)
    p.exchange()


def goaways(p: Peer) -> list[tuple[int, bytes]]:
    """Return the code and the text of each received GOAWAY."""
    events = [event for event in p.events if isinstance(event, ngh2.GoAwayReceived)]
    return [(event.error_code, event.debug_data) for event in events]


def test_idle_client_may_ping_every_30_seconds() -> None:
    with peer() as p:
        for number in range(1, 100):
            ping(p, 30.0 * number)
        assert goaways(p) == []
        assert not p.session.finished


@pytest.mark.parametrize("together", [True, False])
def test_client_that_pings_too_often_is_disconnected(together: bool) -> None:
    with peer() as p:
        allowed = 1 + early_pings_max
        if together:
            ping(p, 100.0, allowed)
        else:
            for number in range(allowed):
                ping(p, 100.0 + number)
        assert goaways(p) == []
        ping(p, 99.0 + ping_interval_s_min)
        assert goaways(p) == [(ngh2.ErrorCode.ENHANCE_YOUR_CALM, b"too_many_pings")]
        assert p.session.finished


def test_client_may_ping_after_each_response() -> None:
    with peer() as p:
        for number in range(20):
            stream = p.send(frame(b"x"))
            p.exchange()
            p.calls[-1].send_message(b"answer")
            p.calls[-1].finish()
            p.exchange()
            assert p.responses[stream].messages == [b"answer"]
            ping(p, 100.0 + number)
        assert goaways(p) == []
