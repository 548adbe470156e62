"""Fixtures of the latency bounds, which `make bench-latency` checks on an idle machine."""

from testing import fixtures

certificate, stopped_daemon, daemon = (
    fixtures.certificate,
    fixtures.stopped_daemon,
    fixtures.daemon,
)
