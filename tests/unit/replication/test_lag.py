"""A table's lag is the time since the leader cluster last had no revision that the table lacks."""

from regatta.replication.lag import UNKNOWN, Lag, absolute_s, marks_max, relative_ms


def test_lag_shrinks_as_revisions_arrive() -> None:
    lag = Lag()
    for second in range(1, 4):
        lag.hear(10 * second, second)
    found = []
    for revision in 9, 10, 25, 30:
        lag.have(revision, 4, is_stopped=False)
        found.append(lag.as_of_s)
    assert found == [1, 2, 3, None]


def test_long_lag_uses_bounded_memory_and_is_never_underestimated() -> None:
    lag = Lag()
    for second in range(1, 1000):
        lag.hear(second, second)
    lag.have(998, 1000, is_stopped=False)
    assert 998 - 4 * 1000 / marks_max < lag.as_of_s <= 999


def test_stopped_table_lags_until_it_catches_up() -> None:
    lag = Lag()
    lag.hear(0, 4)
    for now_s in 5, 6:
        lag.have(10, now_s, is_stopped=True)
        assert lag.as_of_s == 4
    lag.hear(20, 7)
    lag.have(10, 8, is_stopped=False)
    assert lag.as_of_s == 4
    lag.have(20, 9, is_stopped=False)
    assert lag.as_of_s is None


def test_revision_that_leader_has_lost_is_not_awaited() -> None:
    lag = Lag()
    lag.hear(30, 1)
    lag.hear(20, 2)
    lag.have(19, 3, is_stopped=False)
    assert lag.as_of_s == 1
    lag.have(20, 3, is_stopped=False)
    assert lag.as_of_s is None


def test_merged_marks_never_make_a_table_look_newer() -> None:
    lag = Lag()
    for second in range(1, 1000):
        lag.hear(second, second)
    for revision in range(999):
        lag.have(revision, 1000, is_stopped=False)
        assert lag.as_of_s <= revision + 1


def test_times_are_rounded_down_in_a_stream_and_unknown_stays_unknown() -> None:
    assert absolute_s(relative_ms(100.0019, 100.0), 7.0) == 7.001
    assert absolute_s(relative_ms(99.9991, 100.0), 7.0) == 6.999
    assert absolute_s(relative_ms(UNKNOWN, 100.0), 7.0) == UNKNOWN


def test_table_that_is_ahead_of_a_rewound_leader_lags_until_it_is_replaced():
    lag = Lag()
    lag.hear(9, 1.0)
    lag.have(9, 2.0, is_stopped=False)
    lag.hear(5, 3.0)
    for now_s in 4.0, 5.0:
        lag.have(9, now_s, is_stopped=False)
        assert lag.as_of_s <= 4.0
    lag.have(5, 6.0, is_stopped=False)
    lag.have(6, 7.0, is_stopped=False)  # entries may arrive before their heartbeat
    assert lag.as_of_s is None
