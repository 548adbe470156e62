"""Fixtures of the tests that need a whole server."""

from testing import fixtures

certificate, stopped_daemon = fixtures.certificate, fixtures.stopped_daemon
