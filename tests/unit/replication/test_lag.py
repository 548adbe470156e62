"""A table's lag is the time since the leader cluster last had no revision that the table lacks."""

from regatta.replication.lag import Lag, marks_max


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
    assert lag.as_of_s == marks_max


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
