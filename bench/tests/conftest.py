"""Fixtures for the tests of the benchmarks."""

from testing import fixtures

certificate, stopped_daemon, daemon = (
    fixtures.certificate,
    fixtures.stopped_daemon,
    fixtures.daemon,
)
shared_broker, broker = fixtures.shared_broker, fixtures.broker
