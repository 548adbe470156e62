"""Fixtures for the latency tests, which `make bench-latency` runs on an idle machine."""

from testing import fixtures

certificate, stopped_daemon, daemon = (
    fixtures.certificate,
    fixtures.stopped_daemon,
    fixtures.daemon,
)
