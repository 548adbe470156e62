"""Fixtures: the tests' NativeHandler, and a check for leaked streams after each test."""

import gc
from collections.abc import Iterator
from types import ModuleType

import pytest

from regatta.base.http2 import live_streams
from tests.unit.base.http2.echo_handler import load_echo


@pytest.fixture(scope="session")
def echo() -> ModuleType:
    return load_echo()


@pytest.fixture(autouse=True)
def no_stream_is_left() -> Iterator[None]:
    before = live_streams()
    yield
    if live_streams() != before:  # a garbage collection takes longer than most tests
        gc.collect()
    assert live_streams() == before
