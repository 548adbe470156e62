import random

from regatta.kafka.catch_up import CatchUp, duration, unknown
from regatta.kafka.topic import new_backoff


def test_lagging_topic_logs_progress_periodically():
    progress = CatchUp(begin_s=100.0)
    assert progress.line(101.0, 10_000, 90_000) == ""
    line = progress.line(105.0, 50_000, 50_000)
    assert line == "10,000 records/s, 50,000 behind, caught up in about 5.0 s"
    assert progress.line(109.0, 80_000, 20_000) == ""


def test_caught_up_is_logged_once():
    progress = CatchUp(begin_s=100.0)
    assert (
        progress.line(104.0, 40_000, 0) == "caught up: 40,000 records in 4.0 s (10,000 records/s)"
    )
    for second in range(105, 200):
        assert progress.line(float(second), 40_000 + 10 * second, second % 2) == ""


def test_start_without_backlog_logs_up_to_date():
    assert CatchUp(begin_s=100.0).line(101.0, 0, 0) == "up to date"


def test_new_lag_starts_new_catch_up_period():
    progress = CatchUp(begin_s=0.0)
    assert progress.line(1.0, 100, 0).startswith("caught up")
    assert progress.line(10.0, 1_000, 100_000).endswith("caught up in about 16.7 min")
    assert progress.line(20.0, 101_000, 0) == (
        "caught up: 100,000 records in 10.0 s (10,000 records/s)"
    )


def test_stalled_topic_is_reported():
    assert CatchUp(0.0).line(5.0, 0, 10_000) == "0 records/s, 10,000 behind, stalled"


def test_nothing_is_logged_while_lag_is_unknown():
    progress = CatchUp(0.0)
    assert progress.line(5.0, 1_000, unknown) == ""
    assert progress.line(10.0, 1_000, 0).startswith("caught up")


def test_durations_use_readable_units():
    assert [duration(s) for s in (0.04, 59.9, 60, 5_399, 5_400)] == [
        *("0.0 s", "59.9 s"),
        *("1.0 min", "90.0 min", "1.5 h"),
    ]


def test_backoff_grows_to_one_minute_and_resets_after_success():
    random.seed(1)
    backoff = new_backoff()
    waits = [backoff.next_s() for _ in range(30)]
    for number, wait_s in enumerate(waits):
        mean_s = min(0.5 * 1.5**number, 60.0)
        assert 0.5 * mean_s <= wait_s <= min(1.5 * mean_s, 60.0)
    assert len(set(waits)) > 20
    backoff.reset()
    assert backoff.next_s() <= 0.75
