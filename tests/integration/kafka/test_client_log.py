import logging

from regatta.kafka.client_log import RepeatFilter


def record(text: str, created: float, level: int = logging.ERROR) -> logging.LogRecord:
    made = logging.LogRecord("client", level, "", 0, text, (), None)
    made.created = created
    return made


def test_lines_differing_only_in_numbers_are_logged_once_per_minute():
    seldom = RepeatFilter()
    shown = [seldom.filter(record(f"Connect failed after {n} ms", float(n))) for n in range(150)]
    assert [n for n, is_shown in enumerate(shown) if is_shown] == [0, 60, 120]


def test_different_lines_are_not_suppressed():
    seldom = RepeatFilter()
    assert seldom.filter(record("Connect failed", 0.0))
    assert seldom.filter(record("No such host", 1.0))


def test_levels_above_info_are_lowered_to_info():
    one = record("Connect failed", 0.0)
    assert RepeatFilter().filter(one)
    assert (one.levelno, one.levelname) == (logging.INFO, "INFO")
    quiet = record("detail", 0.0, logging.DEBUG)
    assert RepeatFilter().filter(quiet)
    assert quiet.levelno == logging.DEBUG


def test_connection_failures_are_left_for_consumer_to_log():
    refused = "a:1/bootstrap: Connection refused (after 0ms in state CONNECT, 3 identical errors)"
    assert not RepeatFilter().filter(record(refused, 0.0))
    assert RepeatFilter().filter(record("a:1/1: Disconnected (after 600000ms in state UP)", 0.0))
