"""What is left running when a watch or a client has been closed."""

import time
from concurrent.futures import ThreadPoolExecutor

import grpc._channel
import pytest

from regatta_client import Table, streams
from testing.waiting import TIMEOUT_S

pytestmark = pytest.mark.long


@pytest.mark.parametrize("in_main_thread", [True, False])
def test_closed_watch_has_no_thread_in_the_library(
    table: Table, monkeypatch: pytest.MonkeyPatch, in_main_thread: bool
) -> None:
    """Such a thread would crash a forked child, or hold a lock that a finalizer needs at exit."""

    def slow_handler(*arguments: object) -> object:
        handler = create_handler(*arguments)
        return lambda event: time.sleep(0.05) or handler(event)

    create_handler = grpc._channel._event_handler
    monkeypatch.setattr(grpc._channel, "_event_handler", slow_handler)
    monkeypatch.setattr(streams, "stop_s_max", TIMEOUT_S, raising=False)
    monkeypatch.setattr("regatta_client.direct.streams_max", 0)
    watch = table.watch(state=True)
    next(watch)
    stream = watch._call._stream
    with ThreadPoolExecutor() as pool:
        watch.close() if in_main_thread else pool.submit(watch.close).result()
    assert (stream._call._state.due, stream in streams._running) == (set(), False)
