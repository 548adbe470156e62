"""After an outage a pair has as long as before it, and not more than a minute."""

from regatta.tables.expiry.outages import Outage, Uptime, detection_ms, grace_ms


def test_a_deadline_is_moved_by_the_outage_and_little_if_often() -> None:
    outage = Outage(100_000, 500_000)
    assert outage.moved(110_000) == 510_000
    assert outage.moved(510_000) == 500_000 + grace_ms
    assert outage.moved(outage.last_ms) == 500_000 + grace_ms
    assert [str(outage), str(Outage(0, 500_000))] == ["400.0 s", "an unknown time"]


def test_an_outage_lasts_from_the_last_sign_of_life_to_the_next() -> None:
    uptime = Uptime(10_000)
    uptime.note(10_000, is_alive=True, goes_on=True)
    uptime.note(12_000, is_alive=False, goes_on=True)
    assert (uptime.outage, uptime.made_up_ms) == (None, 10_000)
    uptime.note(70_000, is_alive=True, goes_on=True)
    first = Outage(10_000 - detection_ms, 70_000)
    assert (uptime.outage, uptime.made_up_ms) == (first, 10_000)
    uptime.note(90_000, is_alive=True, goes_on=False)  # another one, while the first is made up for
    uptime.make_up(first)
    assert uptime.outage == Outage(70_000, 90_000)
    uptime.make_up(uptime.outage)
    assert (uptime.outage, uptime.made_up_ms) == (None, 90_000)


def test_time_that_goes_back_is_no_outage() -> None:
    uptime = Uptime(100_000)
    uptime.note(100_000, is_alive=True, goes_on=True)
    uptime.note(5000, is_alive=True, goes_on=False)
    assert uptime.outage is None
    uptime.note(9000, is_alive=True, goes_on=False)
    assert uptime.outage == Outage(3000, 9000)
