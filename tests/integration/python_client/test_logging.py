"""Mirrors, watches, locks and sessions log their failures and recoveries at a real node."""

import asyncio
import hashlib
import inspect
import json
import logging
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from regatta_client import AsyncClient, Client, NoConnection, NotFound, Table
from testing.daemon import Certificate, Daemon, free_port
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options

pytestmark = pytest.mark.long
TOKEN, OPERATOR, VALUE = "secret-of-the-application", "secret-of-the-operator", "secret value"
HOUR_S = 3600
UNCONFIGURED = """
import json, sys, time
from regatta_client import Client

with Client(**json.loads(sys.argv[1])) as db, db.table(sys.argv[2]).mirror() as mirror:
    print("loaded", flush=True)
    for has_error in (True, False):
        while bool(mirror.error) != has_error:
            time.sleep(0.01)
        print("failed" if has_error else "recovered", flush=True)
"""


def permit(node: Daemon, *tokens: str) -> None:
    """Replace the ACL file of a node."""
    subjects = {
        f"subject-{number}": {
            "token-sha256": hashlib.sha256(token.encode()).hexdigest(),
            "grants": [{"rights": ["read", "write", "admin"]}],
        }
        for number, token in enumerate((OPERATOR, *tokens))
    }
    (node.directory / "new.yaml").write_text(json.dumps(subjects))
    (node.directory / "new.yaml").replace(node.directory / "access.yaml")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    place = tmp_path_factory.mktemp("node")
    daemon = Daemon(place, certificate, f"--api.access-filename={place / 'access.yaml'}")
    permit(daemon, TOKEN)
    with daemon:
        yield daemon


@pytest.fixture
def db(node: Daemon) -> Iterator[Client]:
    """The operator's client."""
    with Client(**options(node), token=OPERATOR) as client:
        yield client


@pytest.fixture
def table(db: Client) -> Table:
    found = db.table(f"table-{os.urandom(4).hex()}")
    found.put("key", VALUE)
    return found


class Application:
    """A blocking or an asyncio client, behind one blocking interface."""

    def __init__(self, client: Any, loop: asyncio.AbstractEventLoop) -> None:
        self.db, self._loop = client, loop

    def finish(self, result: Any) -> Any:
        """Return the result of a call of the client, which may have to be awaited."""
        if not inspect.iscoroutine(result):
            return result
        return asyncio.run_coroutine_threadsafe(result, self._loop).result(TIMEOUT_S)

    def start(self, call: Callable[[], Any]) -> threading.Thread:
        """Run a call of the client in the background."""
        thread = threading.Thread(target=lambda: self.finish(call()), daemon=True)
        thread.start()
        return thread


@pytest.fixture(params=[Client, AsyncClient])
def app(request: pytest.FixtureRequest, node: Daemon) -> Iterator[Application]:
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    found = Application(request.param(**options(node), token=TOKEN), loop)
    yield found
    found.finish(found.db.close())
    found.finish(finish_other_tasks())
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


async def finish_other_tasks() -> None:
    if tasks := asyncio.all_tasks() - {asyncio.current_task()}:
        await asyncio.wait(tasks)


class Log(logging.Handler):
    """The client's messages, by the kind of their subject."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(f"{record.levelname} {record.getMessage()}")

    def of(self, kind: str) -> list[str]:
        return [line for line in self.lines if f" Regatta {kind} (" in line]

    def levels(self, kind: str) -> list[str]:
        return [line.split()[0] for line in self.of(kind)]

    def wait_for(self, kind: str, text: str) -> None:
        wait_until(lambda: text in "\n".join(self.of(kind)), lambda: f"{kind}: {self.lines}")


@pytest.fixture
def log(caplog: pytest.LogCaptureFixture) -> Iterator[Log]:
    caplog.set_level(logging.INFO, "regatta_client")
    logging.getLogger("regatta_client").addHandler(handler := Log())
    yield handler
    logging.getLogger("regatta_client").removeHandler(handler)
    assert [line for line in handler.lines if "secret" in line or not line.isprintable()] == []


def test_restart_is_logged_by_mirror_and_watch(
    node: Daemon, app: Application, table: Table, log: Log
) -> None:
    mirror = app.finish(app.db.table(table.name).mirror())
    watch = app.db.table(table.name).watch("key")
    app.finish(watch.next_update())
    node.stop()
    try:
        for _ in range(5):
            assert app.finish(watch.next_update()).kind == "interrupted"
        log.wait_for("mirror", "connection refused")
    finally:
        node.start()
    while app.finish(watch.next_update()).kind == "interrupted":
        pass
    log.wait_for("mirror", "recovered")
    app.finish(mirror.wait_for(table.put("key", VALUE).revision, TIMEOUT_S))
    for kind in ("mirror", "watch"):
        *warnings, recovery = log.levels(kind)
        assert (set(warnings), recovery) == ({"WARNING"}, "INFO")
        assert len(set(log.of(kind))) == len(log.of(kind))
        assert sum("connection refused" in line for line in log.of(kind)) == 1
    assert f"(table '{table.name.decode()}', key 'key')" in log.of("watch")[0]


def test_restart_is_logged_by_lock_session_and_waiters(
    node: Daemon, app: Application, table: Table, log: Log, monkeypatch: pytest.MonkeyPatch
) -> None:
    for package in ("aio", "blocking"):  # renew often, although the keys must not expire
        monkeypatch.setattr(f"regatta_client.{package}.leases.renewals", 5 * HOUR_S)
        monkeypatch.setattr(f"regatta_client.{package}.session.look_s", 0.2)
    own = app.db.table(table.name)
    session, other = app.db.session(HOUR_S), app.db.session(HOUR_S)
    for key in ("first", "second"):
        assert app.finish(session.put(own, key, VALUE))
    lock, successor = (app.db.lock("job", table=table.name, ttl_s=HOUR_S) for _ in range(2))
    assert app.finish(lock.acquire())
    is_waiting = threading.Event()
    wait = other._put_when_free
    monkeypatch.setattr(other, "_put_when_free", lambda *given: is_waiting.set() or wait(*given))
    waiters = [
        app.start(successor.acquire),
        app.start(lambda: other.put(own, "key", VALUE, if_exists="wait")),
    ]
    wait_until(lambda: is_waiting.is_set() and table.count(prefix="~waiters/"), "the waiters")
    assert log.lines == []
    kinds = "session", "lock", "wait for a lock", "wait for a key"
    node.kill_9()
    try:
        for kind in kinds:
            log.wait_for(kind, "connection refused")
    finally:
        node.start()
    for kind in kinds:
        log.wait_for(kind, "recovered")
    app.finish(lock.release())
    wait_until(lambda: successor.is_held, "the successor")
    table.delete("key")
    for waiter in waiters:
        waiter.join()
    for kind in kinds:
        *warnings, recovery = log.levels(kind)
        assert (set(warnings), recovery) == ({"WARNING"}, "INFO"), log.lines
        assert sum("connection refused" in line for line in log.of(kind)) == 1
    assert log.of("watch") == []


def test_deleted_table_is_logged_until_it_is_back(
    db: Client, app: Application, table: Table, log: Log
) -> None:
    app.finish(app.db.table(table.name).mirror(prefix="k\n"))
    db.tables.delete(table.name.decode())
    log.wait_for("mirror", "table not found")
    table.put("key", VALUE)
    log.wait_for("mirror", "recovered")
    assert log.levels("mirror") == ["WARNING", "INFO"], log.lines
    assert r"keys from 'k\n')" in log.lines[0]


def test_optional_mirror_logs_that_it_is_empty(app: Application, log: Log) -> None:
    app.finish(app.db.table("missing").mirror(required=False))
    assert log.levels("mirror") == ["WARNING"]


def test_revoked_token_is_logged(node: Daemon, app: Application, table: Table, log: Log) -> None:
    app.finish(app.db.table(table.name).mirror())
    permit(node)
    try:
        log.wait_for("mirror", "UNAUTHENTICATED")
    finally:
        permit(node, TOKEN)
        log.wait_for("mirror", "recovered")
    assert log.levels("mirror") == ["WARNING", "INFO"], log.lines


def test_revoked_token_is_printed_without_configuration(node: Daemon, table: Table) -> None:
    settings = json.dumps(options(node) | {"token": TOKEN}, default=str)
    command = sys.executable, "-c", UNCONFIGURED, settings, table.name.decode()
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, text=True, **pipes) as program:
        try:
            assert program.stdout.readline() == "loaded\n"
            permit(node)
            assert program.stdout.readline() == "failed\n"
            permit(node, TOKEN)
            (line,) = program.communicate(timeout=TIMEOUT_S)[1].splitlines()
        finally:
            program.kill()
    assert line.startswith(f"Regatta mirror (table '{table.name.decode()}') has failed")
    assert "UNAUTHENTICATED" in line
    assert "secret" not in line


def test_expired_session_and_lock_are_errors(
    node: Daemon, app: Application, table: Table, log: Log
) -> None:
    session = app.db.session(ttl_s=6)
    lock = app.db.lock("job", table=table.name, ttl_s=6)
    assert app.finish(session.put(app.db.table(table.name), "mine", VALUE))
    assert app.finish(lock.acquire())
    permit(node)
    try:
        wait_until(lambda: table.count() == 1, "the expiry")
    finally:
        permit(node, TOKEN)
        log.wait_for("session", "is lost")
    log.wait_for("lock", "is lost: it was not renewed within its TTL of 6 s")
    app.finish(session.close())
    app.finish(lock.release())
    assert log.levels("session") == log.levels("lock") == ["WARNING", "ERROR"], log.lines
    assert "key 'mine') has expired, or was deleted or replaced" in log.of("session")[1]


def test_deleted_lock_is_one_error(app: Application, table: Table, log: Log) -> None:
    lock = app.db.lock("job", table=table.name, ttl_s=HOUR_S)
    assert app.finish(lock.acquire())
    table.delete("job")
    assert app.finish(lock.wait_until_lost())
    app.finish(lock.release())
    log.wait_for("lock", "its key has expired, or was deleted or replaced")
    assert log.levels("lock") == ["ERROR"]


def test_closing_and_raised_errors_are_not_logged(app: Application, table: Table, log: Log) -> None:
    own = app.db.table(table.name)
    app.finish(own.mirror()).close()
    app.finish(own.mirror())
    lock, session = app.db.lock("job", table=table.name, ttl_s=HOUR_S), app.db.session(HOUR_S)
    for call in (lock.acquire, lock.release, lock.acquire, lambda: session.put(own, "mine", "")):
        app.finish(call())
    with pytest.raises(NotFound):
        app.finish(app.db.table("missing").mirror())
    absent = type(app.db)(f"http://127.0.0.1:{free_port()}", timeout_s=1)
    watch = absent.table("table").watch()
    with pytest.raises(NoConnection):
        app.finish(watch.__enter__() if isinstance(absent, Client) else watch.__aenter__())
    for call in (absent.close, app.db.close, finish_other_tasks, lock.release, session.close):
        app.finish(call())
    assert log.lines == []


def test_end_of_event_loop_is_an_error(node: Daemon, table: Table, log: Log) -> None:
    db = AsyncClient(**options(node), token=OPERATOR)

    async def leave_open() -> None:
        await db.session(HOUR_S).put(db.table(table.name), "mine", VALUE)
        await db.lock("job", table=table.name, ttl_s=HOUR_S).acquire()
        await db.table(table.name).mirror()

    asyncio.run(leave_open())
    asyncio.run(db.close())
    for kind in ("mirror", "session", "lock"):
        assert log.levels(kind) == ["ERROR"]
        assert log.of(kind)[0].endswith("was stopped by CancelledError before it was closed")


def test_end_of_thread_is_an_error(table: Table, log: Log, monkeypatch: pytest.MonkeyPatch) -> None:
    ends: list[threading.ExceptHookArgs] = []
    monkeypatch.setattr(threading, "excepthook", ends.append)
    with table.mirror(on_change=lambda _, value: sys.exit(value)) as mirror:
        table.put("key", VALUE)
        wait_until(lambda: ends and mirror.is_closed, "the end of the mirror")
    assert log.levels("mirror") == ["ERROR"]
