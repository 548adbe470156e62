"""The blocking client under gevent, eventlet, gunicorn and uWSGI."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from types import ModuleType

import pytest

from regatta_client import Table, compiled, green
from testing.daemon import Daemon, free_port
from testing.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.long

PATCHES = {
    "gevent": "from gevent import monkey; monkey.patch_all()",
    "eventlet": "import eventlet; eventlet.monkey_patch()",
}
CONNECT = f"""
import os, sys, threading, time
from regatta_client import Client
db = Client(os.environ["FLAGS_ADDRESS"], ca=os.environ["FLAGS_CA"], timeout_s={TIMEOUT_S})
table = db.table(os.environ["FLAGS_TABLE"])
"""
# Each wait ends only if another green thread runs meanwhile.
COOPERATE = """
def later(job, *arguments):
    threading.Timer(0.1, job, arguments).start()

assert [pair.key for pair in table.scan()] == [b"a", b"ab", b"b"]
with table.mirror() as mirror, table.watch() as watch:
    later(table.put, "a", "new")
    change = next(watch)
    mirror.wait_for(change.revision, 120)
    assert mirror["a"] == change.value == b"new"
    first, second = (db.lock(table.name) for _ in range(2))
    first.acquire()
    later(first.release)
    assert second.acquire()
    second.release()
    later(watch.close)
    assert list(watch) == []
"""
FORK = """
mirror = table.mirror()
if (child := os.fork()) == 0:
    for number in range(20):
        mirror.wait_for(table.put("a", str(number)).revision, 120)
    os._exit(mirror["a"] != b"19")
assert os.waitpid(child, 0)[1] == 0
mirror.wait_for(table.put("b", "last").revision, 120)
assert (mirror["a"], mirror["b"]) == (b"19", b"last")
"""
FORK_IN_WATCH = """
watch, found = table.watch().__enter__(), []
gevent.spawn(lambda: found.extend(change.key for change in watch))
gevent.idle()  # until that greenlet waits
child = os.fork()
table.put("parent" if child else "child", "")
while len(found) < 2:
    time.sleep(0.01)
assert sorted(found) == [b"child", b"parent"]
if not child:
    os._exit(0)
assert os.waitpid(child, 0)[1] == 0
"""
FORK_IN_SCAN = """
for number in range(19):
    table.put(f"large/{number}", bytes(1 << 20))
next(scan := table.scan(prefix="large/"))
reader = gevent.spawn(list, scan)
gevent.sleep(0)  # until that greenlet waits
child = os.fork()
assert len(reader.get()) == 18
if not child:
    os._exit(0)
assert os.waitpid(child, 0)[1] == 0
"""
# Each function leaves a stream before its end.
ABANDON = """
import gc, tempfile
from contextlib import suppress
from regatta_client import BackupListener
from testing.waiting import wait_until

def scan():
    next(table.scan())

def scan_forever():
    while True:
        list(table.scan())

def killed_scan():
    wait_until(lambda: not calls(), "the end of the last scan")
    reader = gevent.spawn(scan_forever)  # one scan may end without ever waiting
    while not calls():
        assert not reader.dead
        gevent.sleep(0.001)  # 0 would rarely let the event loop poll
    reader.kill()

def watch():
    next(table.watch(state=True))

def mirror():
    table.mirror(prefix="a").close()

class Failing(BackupListener):
    def progress(self, *_):
        raise KeyError

def backup():
    with tempfile.TemporaryDirectory() as directory, suppress(KeyError):
        db.backup(directory, tables=[table.name.decode()], listener=Failing())

def calls():
    gc.collect()
    streams = sum(len(one._streaming) for one in db._nodes._directs.values() if one)
    return streams + sum(type(one).__name__ == "_CallState" for one in gc.get_objects())

for number in range(8):
    table.put(f"large/{number}", os.urandom(1 << 20))
for abandon in scan, killed_scan, watch, mirror, backup:
    for _ in range(3):
        abandon()
    wait_until(lambda: not calls(), f"the end of each {abandon.__name__}")
"""
# The first address closes each connection before the handshake, like a node that is stopping.
FAILED_HANDSHAKE = """
import socket
def refuse():
    while True:
        listener.accept()[0].close()

listener = socket.create_server(("127.0.0.1", 0))
threading.Thread(target=refuse, daemon=True).start()
addresses = [f"127.0.0.1:{listener.getsockname()[1]}", os.environ["FLAGS_ADDRESS"]]
other = Client(addresses, ca=os.environ["FLAGS_CA"], timeout_s=120).table(table.name)
assert [next(other.watch(state=True)).key for _ in addresses] == [b"a", b"a"]
"""
GUNICORN = f"{sys.executable} -m gunicorn --workers=2 --bind=127.0.0.1:PORT flags_app:app"
UWSGI = f"{sys.prefix}/bin/pyuwsgi -p2 --http-socket=127.0.0.1:PORT --module=flags_app:app"
SERVERS = {
    "gunicorn": GUNICORN,
    "gunicorn, preload": f"{GUNICORN} --preload",
    "gunicorn, gevent": f"{GUNICORN} --worker-class=gevent",
    "gunicorn, preload, gevent": f"{GUNICORN} --preload --worker-class=gevent",
    "uwsgi": f"{UWSGI} --enable-threads",
    "uwsgi, master": f"{UWSGI} --enable-threads --master",
    "uwsgi, lazy": f"{UWSGI} --enable-threads --master --lazy-apps",
    "uwsgi, gevent": f"{UWSGI} --master --gevent=20 --gevent-monkey-patch",
    "uwsgi, early gevent": f"{UWSGI} --master --gevent=20 --gevent-early-monkey-patch",
}


@pytest.fixture
def variables(node: Daemon, table: Table, tmp_path: Path) -> dict[str, str]:
    return os.environ | {
        "FLAGS_ADDRESS": f"localhost:{node.port}",
        "FLAGS_CA": str(node.certificate.certificate_path),
        "FLAGS_TABLE": table.name.decode(),
        "HOME": str(tmp_path),  # for gunicorn's control socket
    }


def run(variables: dict[str, str], *parts: str) -> subprocess.CompletedProcess:
    command = [sys.executable, "-c", "\n".join(parts)]
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=TIMEOUT_S)


@pytest.mark.parametrize("program", [COOPERATE, FORK], ids=["waits", "fork"])
@pytest.mark.parametrize("library", PATCHES)
def test_green_threads_work_or_fail_with_remedy(variables, library: str, program: str) -> None:
    if library == "gevent" and program == FORK and not compiled.is_used:
        pytest.skip("the gRPC library may crash in a child if a thread was using it at the fork")
    done = run(variables, PATCHES[library], CONNECT, program)
    if library == "eventlet" and not compiled.is_used:
        assert "use the compiled client" in done.stderr.splitlines()[-1]
    else:
        assert done.returncode == 0, done.stderr
        assert "Traceback" not in done.stderr


def test_greenlet_keeps_watching_in_parent_and_child(variables) -> None:
    if not compiled.is_used:
        pytest.skip("the gRPC library may hang in a forked child")
    done = run(variables, PATCHES["gevent"], "import gevent", CONNECT, FORK_IN_WATCH)
    assert (done.returncode, done.stderr) == (0, "")


def test_greenlet_keeps_scanning_in_parent_and_child(variables) -> None:
    if not compiled.is_used:
        pytest.skip("the gRPC library may hang in a forked child")
    done = run(variables, PATCHES["gevent"], "import gevent", CONNECT, FORK_IN_SCAN)
    assert (done.returncode, done.stderr) == (0, "")


def test_abandoned_streams_are_freed_under_gevent(variables) -> None:
    done = run(variables, PATCHES["gevent"], "import gevent", CONNECT, ABANDON)
    assert (done.returncode, done.stderr) == (0, ""), done.stderr


def test_watch_under_eventlet_survives_failed_handshake(variables) -> None:
    if not compiled.is_used:
        pytest.skip("eventlet needs the compiled client for watches")
    done = run(variables, PATCHES["eventlet"], CONNECT, FAILED_HANDSHAKE)
    assert done.returncode == 0, done.stderr


def test_gevent_counts_as_unused_while_being_imported(monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, "gevent.monkey", ModuleType("gevent.monkey"))
    assert not green.uses_gevent()


def test_gevent_runs_more_watches_than_its_pool_has_threads(variables) -> None:
    program = (
        "watches = [table.watch().__enter__() for _ in range(30)]\n"
        "table.put('a', 'new')\n"
        "assert [next(watch).value for watch in watches] == [b'new'] * 30"
    )
    done = run(variables, PATCHES["gevent"], CONNECT, program)
    assert (done.returncode, done.stderr) == (0, "")


def test_gevent_may_patch_after_first_call(variables) -> None:
    done = run(variables, CONNECT, "table.get('a')", PATCHES["gevent"], COOPERATE)
    assert done.returncode == 0, done.stderr


def test_thread_started_before_gevent_patch_exits_silently(variables) -> None:
    begin = "mirror = table.mirror()\nthreads = len(os.listdir('/proc/self/task'))"
    end = (
        "mirror.close()\nwhile len(os.listdir('/proc/self/task')) >= threads:\n    time.sleep(0.01)"
    )
    done = run(variables, CONNECT, begin, PATCHES["gevent"], end)
    assert done.returncode == 0, done.stderr
    assert "Traceback" not in done.stderr


def test_restore_under_eventlet_fails_with_remedy(variables, tmp_path: Path) -> None:
    program = f"db.backup({str(tmp_path)!r}, tables=[table.name.decode()])\nprint('saved')"
    done = run(variables, PATCHES["eventlet"], CONNECT, program, f"db.restore({str(tmp_path)!r})")
    assert done.stdout == "saved\n"
    assert "Use gevent or real threads" in done.stderr.splitlines()[-1]


@contextmanager
def serving(command: str, variables: dict[str, str]) -> Iterator[int]:
    port = free_port()
    words = command.replace("PORT", str(port)).split()
    with subprocess.Popen(words, env=variables, cwd=Path(__file__).parent, process_group=0) as one:
        try:
            yield port
        finally:
            os.killpg(one.pid, signal.SIGKILL)


def ask(port: int, path: str) -> dict:
    with suppress(OSError, HTTPException):
        connection = HTTPConnection("127.0.0.1", port, TIMEOUT_S)
        try:
            connection.request("GET", path)
            return json.load(connection.getresponse())
        finally:
            connection.close()
    return {}


def workers_with(port: int, value: str, path: str = "/") -> set[int]:
    """Wait until two workers have returned *value*."""
    workers = set()

    def are_two() -> bool:
        responses = threads.map(ask, [port] * 8, [path] * 8)
        workers.update(response["worker"] for response in responses if response.get("a") == value)
        return len(workers) >= 2

    with ThreadPoolExecutor(8) as threads:
        wait_until(are_two, f"two workers with {value!r}")
    return workers


@pytest.mark.parametrize("server", SERVERS)
def test_mirror_is_updated_in_every_worker(variables, table: Table, server: str, capfd) -> None:
    with serving(SERVERS[server], variables) as port:
        workers = workers_with(port, "value of a")
        table.put("a", "new")
        assert workers_with(port, "new") == workers_with(port, "new", "/stored") == workers
        if server != "uwsgi":  # without a master, uWSGI does not replace workers
            os.kill(min(workers), signal.SIGKILL)
            table.put("a", "newest")
            assert workers_with(port, "newest") != workers
    assert "Traceback" not in capfd.readouterr().err
