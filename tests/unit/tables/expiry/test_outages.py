"""After an outage, a key has the TTL that it had left before, up to one minute."""

from regatta.tables.expiry.outages import Outage, Uptime, detection_ms, grace_ms


def test_expiry_time_is_extended_by_outage_up_to_grace() -> None:
    outage = Outage(100_000, 500_000)
    assert outage.moved(110_000) == 510_000
    assert outage.moved(510_000) == 500_000 + grace_ms
    assert outage.moved(outage.last_ms) == 500_000 + grace_ms
    assert [str(outage), str(Outage(0, 500_000))] == ["400.0 s", "an unknown time"]


def test_outage_spans_last_to_next_time_alive() -> None:
    uptime = Uptime(10_000)
    uptime.note(10_000, is_alive=True, goes_on=True)
    uptime.note(12_000, is_alive=False, goes_on=True)
    assert (uptime.outage, uptime.made_up_ms) == (None, 10_000)
    uptime.note(70_000, is_alive=True, goes_on=True)
    first = Outage(10_000 - detection_ms, 70_000)
    assert (uptime.outage, uptime.made_up_ms) == (first, 10_000)
    uptime.note(90_000, is_alive=True, goes_on=False)  # a second outage during compensation
    uptime.make_up(first)
    assert uptime.outage == Outage(70_000, 90_000)
    uptime.make_up(uptime.outage)
    assert (uptime.outage, uptime.made_up_ms) == (None, 90_000)


def test_time_going_backwards_is_not_an_outage() -> None:
    uptime = Uptime(100_000)
    uptime.note(100_000, is_alive=True, goes_on=True)
    uptime.note(5000, is_alive=True, goes_on=False)
    assert uptime.outage is None
    uptime.note(9000, is_alive=True, goes_on=False)
    assert uptime.outage == Outage(3000, 9000)
