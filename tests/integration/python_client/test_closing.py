"""What is left running when a watch or a client has been closed."""

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc._channel
import pytest

from regatta_client import Cancelled, Client, Table, clock, compiled, forks, streams
from regatta_client.background import Background
from regatta_client.blocking import channels
from regatta_client.blocking.channels import Channels
from regatta_client.blocking.leases import Leases
from regatta_client.connection import Connection
from testing.daemon import Daemon, free_port
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options, stopped

pytestmark = pytest.mark.long

CALLS = {
    "get": lambda table: table.get("a"),
    "put": lambda table: table.put("a", "late"),
    "scan": lambda table: list(table.scan()),
    "replace": lambda table: table.replace({"a": "late"}, force=True),
    "mirror": lambda table: table.mirror(timeout_s=TIMEOUT_S),
}
each_call = pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)
Call = Callable[[Table], object]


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
    monkeypatch.setattr(streams, "stop_s_max", TIMEOUT_S)
    monkeypatch.setattr("regatta_client.direct.streams_max", 0)
    watch = table.watch(state=True)
    next(watch)
    stream = watch._call._stream
    with ThreadPoolExecutor() as pool:
        watch.close() if in_main_thread else pool.submit(watch.close).result()
    assert (stream._call._state.due, stream in streams._running) == (set(), False)


@each_call
def test_close_cancels_a_call_that_is_connecting(node: Daemon, table: Table, call: Call) -> None:
    def is_connecting() -> bool:
        nodes = client._nodes
        if compiled.is_used:
            return any(one.name == "regatta-connect" for one in set(threading.enumerate()) - known)
        return any(node.connection for node in nodes._nodes + nodes._listening)

    client, known = Client(**options(node)), set(threading.enumerate())
    with ThreadPoolExecutor() as pool, stopped(node):
        called = pool.submit(call, client.table(table.name))
        wait_until(is_connecting)
        client.close()
        assert type(called.exception(TIMEOUT_S)) is Cancelled
    with client:
        assert client.table(table.name)["a"] == b"value of a"


@each_call
@pytest.mark.parametrize("step", [(Channels, "_connection"), (Connection, "method")])
def test_call_on_a_channel_that_was_just_closed_is_cancelled(
    node: Daemon, table: Table, monkeypatch: pytest.MonkeyPatch, call: Call, step: tuple
) -> None:
    def close_afterwards(*arguments: object) -> object:
        found = original(*arguments)
        client.close()
        return found

    monkeypatch.setattr(compiled, "is_used", False)
    client, original = Client(**options(node)), getattr(*step)
    monkeypatch.setattr(*step, close_afterwards)
    with pytest.raises(Cancelled):
        call(client.table(table.name))


@pytest.mark.parametrize("name", ["get", "scan"])
def test_close_ends_the_retries_of_a_call(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    client = Client(f"http://127.0.0.1:{free_port()}", timeout_s=TIMEOUT_S)
    monkeypatch.setattr(clock, "sleep", lambda _: client.close())
    with pytest.raises(Cancelled):
        CALLS[name](client.table("t"))


def test_replacement_is_not_committed_after_close(db: Client, table: Table) -> None:
    def pairs() -> Iterator[tuple[str, str]]:
        db.close()
        yield "a", "late"

    with pytest.raises(Cancelled):
        table.replace(pairs(), force=True)
    assert table["a"] == b"value of a"
    table.replace({"a": "next"}, force=True)


def test_mirror_stops_if_its_start_is_interrupted(
    table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt_afterwards(background: Background, job: Callable[[], None]) -> None:
        start(background, job)
        raise KeyboardInterrupt

    start, known = Background.start, set(threading.enumerate())
    monkeypatch.setattr(Background, "start", interrupt_afterwards)
    with pytest.raises(KeyboardInterrupt):
        table.mirror()
    wait_until(lambda: set(threading.enumerate()) <= known, "the end of the mirror's threads")


def test_lock_expires_if_its_release_is_interrupted(
    db: Client, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(_: Leases) -> None:
        raise KeyboardInterrupt

    lock = db.lock(table.name, ttl_s=2)
    lock.acquire()
    monkeypatch.setattr(Leases, "close", interrupt)
    with pytest.raises(KeyboardInterrupt):
        lock.release()
    wait_until(lambda: lock.holder() is None, "the key to expire")


def test_child_shares_no_connection_with_inherited_channels(
    node: Daemon, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The library closes those in the background, which would cancel the child's first call."""

    def record(*arguments: object) -> object:
        is_separate.append(("grpc.use_local_subchannel_pool", 1) in arguments[-1])
        return open_channel(*arguments)

    is_separate, open_channel = [], channels.open_channel
    monkeypatch.setattr(channels, "open_channel", record)
    monkeypatch.setattr(compiled, "is_used", False)
    monkeypatch.setattr(forks, "inherited", [])
    with Client(**options(node)) as client:
        client.table(table.name).get("a")
        client._nodes.after_fork()
        client.table(table.name).get("a")
    assert is_separate == [False, True]
