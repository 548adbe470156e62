"""Fixtures for the tests that need a running server."""

from testing import fixtures

certificate, stopped_daemon = fixtures.certificate, fixtures.stopped_daemon
