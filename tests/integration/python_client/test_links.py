"""Links, the compiled client's connections: forks, shutdown, and slow connection setup."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import weakref
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from regatta_client import (
    AsyncClient,
    Cancelled,
    Client,
    DeadlineExceeded,
    Unavailable,
    async_direct,
    compiled,
    insecure,
    settings,
)
from regatta_client.address import parse_address
from regatta_client.openssl_forks import guards
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options, stopped

pytestmark = pytest.mark.long
ONE_WAY = True
BEGIN = """
import os, sys
from regatta_client import Client
table = Client(sys.argv[1], ca=sys.argv[2], timeout_s=30).table("processes")
table["key"] = "1"
"""
FORKS = """
children = []
for name in "abc":
    if (child := os.fork()) == 0:
        for number in range(100):
            table[name] = f"{name}{number}"
            assert table[name].decode() == f"{name}{number}"
        assert next(table.scan(prefix=name)).key.decode() == name
        sys.exit()
    children.append(child)
    assert table["key"] == b"1"
print([os.waitpid(child, 0)[1] for child in children], table["key"], "grpc" in sys.modules)
"""


def program(node: Daemon, rest: str) -> list:
    address, ca = f"localhost:{node.port}", node.certificate.certificate_path
    # Since Python 3.12, a fork warns about the threads of gRPC's library.
    warnings = "-Werror::ResourceWarning", "-Wignore:This process:DeprecationWarning"
    return [sys.executable, *warnings, "-c", BEGIN + rest, address, ca]


def test_forked_children_can_use_parent_client(node: Daemon) -> None:
    done = subprocess.run(program(node, FORKS), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.stdout, done.stderr) == ("[0, 0, 0] b'1' False\n", "")


@pytest.mark.parametrize("step", ["import", "handshake", "connecting thread", "background thread"])
def test_fork_waits_for_threads_that_may_hold_locks_of_openssl(node: Daemon, step: str) -> None:
    """The step lasts until the fork has to wait, or has happened."""
    rest = f"""
import ssl, threading
from importlib.machinery import SourceFileLoader
from regatta_client import green, openssl_forks
from regatta_client.background import Background
openssl_forks.delay_s_max = {TIMEOUT_S}
has_begun, may_end, ended = threading.Event(), threading.Event(), []
os.register_at_fork(after_in_parent=may_end.set)
acquire_into = openssl_forks.acquire_into

def acquire_or_wait(held, lock, until_s):
    acquire_into(held, lock, 0.0)
    if lock not in held:
        may_end.set()
        acquire_into(held, lock, until_s)

class Wakeup(openssl_forks.Wakeup):
    def wait(self, timeout_s):
        may_end.set()
        super().wait(timeout_s)

openssl_forks.acquire_into, openssl_forks.Wakeup = acquire_or_wait, Wakeup

def linger():
    if not has_begun.is_set():
        has_begun.set()
        may_end.wait()
        ended.append(True)

def then_linger(function, applies=lambda *_: True):
    def wrapper(*arguments):
        try:
            return function(*arguments)
        finally:
            if applies(*arguments):
                linger()
    return wrapper

if {step!r} == "handshake":
    ssl.SSLObject.do_handshake = then_linger(ssl.SSLObject.do_handshake)
elif {step!r} == "import":
    del sys.modules["regatta_client.tls"]
    SourceFileLoader.exec_module = then_linger(SourceFileLoader.exec_module)
else:
    is_exiting = lambda _: threading.get_native_id() in openssl_forks.guards._exiting
    green.Thread.run = then_linger(green.Thread.run, is_exiting)
if {step!r} == "background thread":
    Background().start(lambda: None)
else:
    other = Client(sys.argv[1], ca=sys.argv[2], timeout_s={TIMEOUT_S}).table(table.name)
    threading.Thread(target=other.get, args=["key"]).start()
assert has_begun.wait({TIMEOUT_S / 2})
if (child := os.fork()) == 0:
    os._exit(not (ended and table["key"] == b"1"))
print(os.waitpid(child, 0)[1])
"""
    done = subprocess.run(program(node, rest), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.stdout, done.stderr) == ("0\n", "")


def test_interrupted_fork_releases_its_locks(node: Daemon) -> None:
    """Each round interrupts the hook at the next place where a signal handler can run."""
    rest = """
import itertools
from regatta_client.openssl_forks import guards
sys.unraisablehook = lambda _: None
locks = [guards._mutex, *guards._locks]

def interrupt(frame, event, _):
    global left
    while frame and frame.f_code.co_name != "before_fork":
        frame = frame.f_back
    if frame and event in ("call", "c_return") and (left := left - 1) == 0:
        raise KeyboardInterrupt

for place in itertools.count(1):
    left = place
    sys.setprofile(interrupt)
    if (child := os.fork()) == 0:
        os._exit(any(lock._is_owned() for lock in locks))
    sys.setprofile(None)
    assert os.waitpid(child, 0)[1] == 0, place
    assert not any(lock._is_owned() for lock in locks), place
    if left > 0:
        break
print(place > 5, len(guards._locks))
"""
    done = subprocess.run(program(node, rest), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.stdout, done.stderr) == ("True 1\n", "")


def test_signal_during_a_fork_reaches_the_program() -> None:
    code = """
import _thread, os
os.register_at_fork(after_in_parent=_thread.interrupt_main)
from regatta_client import Client
from regatta_client.openssl_forks import guards
try:
    if os.fork() == 0:
        os._exit(0)
except KeyboardInterrupt:
    print(guards._mutex._is_owned())
"""
    command = [sys.executable, "-c", code]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.stdout, done.stderr) == ("False\n", "")


def test_fork_does_not_wait_for_a_silent_server(monkeypatch) -> None:
    monkeypatch.setattr(insecure, "handshake_timeout_s", 2 * TIMEOUT_S)
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as threads:
        known = set(guards._locks)
        address = parse_address(f"127.0.0.1:{server.getsockname()[1]}")
        fetch = threads.submit(insecure.certificate_of, address)
        with server.accept()[0] as accepted:
            assert accepted.recv(1)
            [lock] = set(guards._locks) - known
            assert lock.acquire(timeout=TIMEOUT_S)
            lock.release()
        assert fetch.result() == (None, [])


@pytest.mark.parametrize("uses_grpc", [False, True])
def test_child_can_scan_after_parent_has_scanned(node: Daemon, uses_grpc, monkeypatch) -> None:
    monkeypatch.setenv(compiled.VARIABLE, str(uses_grpc))
    command = program(node, f"assert list(table.scan())\n{FORKS}")
    found = subprocess.check_output(command, text=True, timeout=TIMEOUT_S)
    assert found == f"[0, 0, 0] b'1' {uses_grpc}\n"


@pytest.mark.parametrize(
    ("call", "uses_grpc"),
    [("scan()", True)]
    + [(call, False) for call in ("scan()", "items(at=good)", "history()", "diff(empty)")],
)
def test_child_continues_iterator_of_parent(
    node: Daemon, call: str, uses_grpc: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("GRPC_ENABLE_FORK_SUPPORT", raising=False)
    monkeypatch.setenv(compiled.VARIABLE, str(uses_grpc))
    rest = f"""
import threading
from regatta_client.blocking import table as table_module
table_module.page_pairs = 2
table = Client(sys.argv[1], ca=sys.argv[2], timeout_s=30).table("forked {call} {uses_grpc}")
empty = table.put("first", "").revision
for number in range(40):
    good = table.put(f"n/{{number:02}}", bytes(1 << 20)).revision
expected, found, dropped = list(table.{call}), table.{call}, table.{call}
assert next(found) == next(dropped) == expected[0]
table["n/39"] = "changed"
# A thread that polls in the gRPC library makes only some children crash.
assert {{one.name for one in threading.enumerate()}} <= {{"MainThread", "regatta-connect"}}
if (child := os.fork()) == 0:
    del dropped
    sys.exit(list(found) != expected[1:])
print(os.waitpid(child, 0)[1], list(found) == list(dropped) == expected[1:])
"""
    done = subprocess.run(program(node, rest), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.stdout, done.stderr) == ("0 True\n", "")


def test_abandoned_history_is_freed_without_garbage_collection(node: Daemon) -> None:
    with Client(**options(node)) as db:
        db.table("abandoned").put_many({"a": "1", "b": "2"})
        next(changes := db.table("abandoned").history())
        reference = weakref.ref(changes)
        del changes
        assert reference() is None


def test_asyncio_scan_fails_in_child(node: Daemon, monkeypatch: pytest.MonkeyPatch) -> None:
    # Otherwise the gRPC library restarts its threads in the child, where they may crash.
    monkeypatch.setenv("GRPC_ENABLE_FORK_SUPPORT", "0")
    rest = """
import asyncio
from regatta_client import AsyncClient, Cancelled
async def begin():
    table = AsyncClient(sys.argv[1], ca=sys.argv[2], timeout_s=30).table("forked asyncio")
    for number in range(10):
        await table.put(str(number), bytes(1 << 20))
    await anext(scan := table.scan())
    return scan
async def count(scan):
    try:
        print(len([pair async for pair in scan]))
    except Cancelled as error:
        print(error.text, flush=True)
loop = asyncio.new_event_loop()
scan = loop.run_until_complete(begin())
if (child := os.fork()) == 0:
    asyncio.run(count(scan))
    os._exit(0)
assert os.waitpid(child, 0)[1] == 0
loop.run_until_complete(count(scan))
"""
    found = subprocess.check_output(program(node, rest), timeout=TIMEOUT_S)
    assert found == b"the process was forked during the read\n9\n"


def test_call_works_in_atexit_handler(node: Daemon) -> None:
    rest = """
import atexit
atexit.register(lambda: print(len(Client(sys.argv[1], ca=sys.argv[2]).members())))
"""
    assert subprocess.check_output(program(node, rest), timeout=TIMEOUT_S) == b"1\n"


def test_client_is_usable_after_ctrl_c_interrupts_call(node: Daemon) -> None:
    rest = f"""
import signal, threading
os.kill({node.process_id}, signal.SIGSTOP)
while "T (stopped)" not in open("/proc/{node.process_id}/status").read(): pass
try:
    threading.Timer(0.2, signal.pthread_kill, [threading.get_ident(), signal.SIGINT]).start()
    table.get("none")
except KeyboardInterrupt:
    os.kill({node.process_id}, signal.SIGCONT)
    print(table["key"])
"""
    try:
        assert subprocess.check_output(program(node, rest), timeout=TIMEOUT_S) == b"b'1'\n"
    finally:
        os.kill(node.process_id, signal.SIGCONT)


def test_closing_client_cancels_its_calls(node: Daemon) -> None:
    async def use() -> None:
        db = AsyncClient(**options(node))
        await db.status()
        with stopped(node):
            call = asyncio.create_task(db.status())
            await asyncio.sleep(0.01)
            await db.close()
            with pytest.raises(Cancelled, match="the client was closed"):
                await call

    asyncio.run(use())
    db = Client(**options(node))
    db.status()
    with stopped(node), ThreadPoolExecutor(1) as thread:
        call = thread.submit(db.status)
        (direct,) = db._nodes._directs.values()
        wait_until(lambda: any(link.session.calls for link in direct._links), "the call")
        db.close()
        assert isinstance(call.exception(), Cancelled)


def test_keepalive_detects_dead_node_during_long_call(node: Daemon, monkeypatch) -> None:
    monkeypatch.setattr(settings, "keepalive_s", 0.5)
    monkeypatch.setattr(settings, "keepalive_timeout_s", 0.2)
    monkeypatch.setattr(async_direct, "look_s_max", 0.1)

    async def use() -> None:
        async with AsyncClient(**options(node)) as db:
            await db.status()
            with stopped(node), pytest.raises(Unavailable):
                await db.table("gone").put("key", "1")

    asyncio.run(use())
    with Client(**options(node)) as db:
        db.status()
        with stopped(node), pytest.raises(Unavailable):
            db.table("gone").put("key", "1")


def test_no_write_fails_or_is_duplicated_while_connections_are_replaced(
    tmp_path: Path, certificate: Certificate
) -> None:
    async def count(node: Daemon) -> None:
        async with AsyncClient(**options(node)) as db:
            sums, until_s = [], time.monotonic() + 0.7
            while time.monotonic() < until_s:
                sums += await asyncio.gather(*map(db.table("table").increment, ["tasks"] * 5))
            assert sorted(sums) == list(range(1, len(sums) + 1))

    with Daemon(tmp_path, certificate, "--api.max-connection-age=400ms") as node:
        asyncio.run(count(node))
        with Client(**options(node)) as db:
            sums, until_s = [], time.monotonic() + 0.7
            while time.monotonic() < until_s:
                sums.append(db.table("table").increment("threads"))
            node.restart()  # its connection is idle
            sums.append(db.table("table").increment("threads"))
        assert sums == list(range(1, len(sums) + 1))


def test_node_is_reached_although_connecting_exceeds_call_timeout(node: Daemon) -> None:
    def pass_on(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)

    def accept() -> None:
        with suppress(OSError):
            while near := stack.enter_context(server.accept()[0]):
                time.sleep(0.6)
                far = stack.enter_context(socket.create_connection(("127.0.0.1", node.port)))
                for ends in (near, far), (far, near):
                    threading.Thread(target=pass_on, args=ends, daemon=True).start()

    def has_response() -> bool:
        with suppress(DeadlineExceeded):
            return bool(db.members())
        return False

    with socket.create_server(("127.0.0.1", 0)) as server, ExitStack() as stack:
        threading.Thread(target=accept, daemon=True).start()
        address = f"127.0.0.1:{server.getsockname()[1]}"
        with Client(**options(node, 0.25) | {"address": address}) as db:
            assert not has_response()
            wait_until(has_response, "a response")
