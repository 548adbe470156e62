"""Fixtures: sessions that must free all their memory, and native handlers."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from regatta.base.http2 import NativeHandler, live_streams, memory_state
from testing.h1peer import Http1Peer
from tests.fuzz.handlers import rest_handler
from tests.fuzz.writes import Writes


@pytest.fixture
def connect() -> Iterator[Callable[..., Http1Peer]]:
    """A function that makes peers, which are closed after the test."""

    def used() -> tuple[int, int, int]:
        return live_streams(), memory_state()["received"], memory_state()["unsent"]

    def make(*arguments: Any, **options: Any) -> Http1Peer:
        made.append(Http1Peer(*arguments, **options))
        return made[-1]

    before, made = used(), list[Http1Peer]()
    yield make
    for peer in made:
        peer.session.close()
        assert peer.session.held_bytes == 0
    assert used() == before


@pytest.fixture
def peer(connect: Callable[..., Http1Peer]) -> Http1Peer:
    """A peer whose requests are echoed."""
    return connect()


@pytest.fixture
def waiting(connect: Callable[..., Http1Peer]) -> Http1Peer:
    """A peer to whose calls the test responds."""
    return connect(on_call=None)


@pytest.fixture(scope="session")
def handlers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[NativeHandler, Writes]]:
    with rest_handler(tmp_path_factory.mktemp("table")) as made:
        yield made


@pytest.fixture
def writes(handlers: tuple[NativeHandler, Writes]) -> Iterator[Writes]:
    yield handlers[1]
    handlers[1].forget()


@pytest.fixture
def native(connect: Callable[..., Http1Peer], handlers: tuple[NativeHandler, Writes]) -> Http1Peer:
    """A peer with a native handler; other requests are echoed."""
    return connect(handlers[0])
