"""A table is as old as the last time at which the leader had no more than it has."""

from regatta.replication.lag import Lag, marks_max


def test_the_lag_shrinks_with_each_revision_that_comes() -> None:
    lag = Lag()
    for second in range(1, 4):
        lag.hear(10 * second, second)
    found = []
    for revision in 9, 10, 25, 30:
        lag.have(revision, 4, is_stopped=False)
        found.append(lag.as_of_s)
    assert found == [1, 2, 3, None]


def test_a_long_lag_takes_no_more_memory_and_is_never_too_short() -> None:
    lag = Lag()
    for second in range(1, 1000):
        lag.hear(second, second)
    lag.have(998, 1000, is_stopped=False)
    assert lag.as_of_s == marks_max


def test_a_table_that_is_stopped_ages_until_it_has_what_came_meanwhile() -> None:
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
