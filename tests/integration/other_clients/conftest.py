"""Fixtures of the tests that call nodes as clients do."""

from testing import fixtures

certificate = fixtures.certificate
