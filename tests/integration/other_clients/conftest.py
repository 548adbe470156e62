"""Fixtures for the tests with third-party clients."""

from testing import fixtures

certificate = fixtures.certificate
