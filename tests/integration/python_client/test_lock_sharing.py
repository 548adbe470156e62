"""One lock object in several threads, tasks and processes."""

import asyncio
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from regatta_client import AsyncClient, Client
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.python_client.shared_node import options

pytestmark = pytest.mark.long
HOUR_S = 3600

# The C library's fork() runs none of Python's hooks, as under uWSGI.
FORKING_PROGRAM = """
import ctypes, os, sys, threading, time
from regatta_client import Client

db = Client(sys.argv[1], ca=sys.argv[2], timeout_s=120)
table = db.table(sys.argv[3])
lock, session = db.lock("job", table=table.name, ttl_s=3600), db.session(3600)
with lock, session:
    session.put(table, "parent", "")
    token = lock.token
    taken, forked = threading.Event(), threading.Event()

    def hold_mutexes():
        with lock._turns.get()._mutex, db._holders.get()._mutex:
            taken.set()
            forked.wait()

    threading.Thread(target=hold_mutexes).start()
    taken.wait()
    time.sleep(0.5)  # without the hooks, no other thread may be waiting for the GIL
    pid = os.fork() if sys.argv[3] == "hooks" else ctypes.PyDLL(None).fork()
    if pid:
        forked.set()
    if pid == 0:
        assert (lock.is_held, lock.token, lock.wait_until_lost()) == (False, 0, True)
        assert session.is_lost and session.wait_until_gone()
    else:
        assert os.wait()[1] == 0
        assert lock.is_held and lock.holder().create_revision == token
        assert "parent" in table and not session.is_lost
if pid == 0:
    os._exit(0)

session = db.session(3600)
with lock:
    session.put(table, "parent", "")
    if (pid := os.fork()) == 0:
        assert not lock.acquire(0)
        with session:
            assert session.put(table, "child", "") and not session.is_lost
            assert not session.put(table, "parent", "")
        table.put("tried", "")
        with lock:
            assert lock.holder().value.endswith(b":%d" % os.getpid())
        db.close()
        os._exit(0)
    while "tried" not in table and os.waitpid(pid, os.WNOHANG) == (0, 0):
        pass
assert os.wait()[1] == 0
assert list(table) == [b"parent", b"tried"]
"""


def test_threads_sharing_lock_take_turns(db: Client) -> None:
    lock, inside = db.lock("threads", ttl_s=HOUR_S), threading.Lock()

    def take_turn(_: int) -> int:
        with lock:
            assert inside.acquire(blocking=False)
            assert lock.holder().create_revision == lock.token
            inside.release()
            return lock.token

    with ThreadPoolExecutor(8) as pool:
        assert len(set(pool.map(take_turn, range(24)))) == 24
    assert lock.holder() is None


def test_tasks_take_turns_in_order_although_some_give_up(node: Daemon) -> None:
    async def run() -> None:
        async def take_turn(number: int) -> None:
            async with lock:
                order.append(number)

        async with AsyncClient(**options(node)) as db:
            lock, order = db.lock("tasks", ttl_s=HOUR_S), []
            async with lock:
                tasks = [asyncio.create_task(take_turn(number)) for number in range(5)]
                assert not await asyncio.create_task(lock.acquire(0.01))
                tasks[2].cancel()
            tasks[0].cancel()  # just when it is this task's turn
            await asyncio.wait(tasks)
            assert order == [1, 3, 4]
            assert await lock.holder() is None

    asyncio.run(run())


def test_reacquire_by_holder_raises_and_any_thread_may_release(db: Client) -> None:
    lock = db.lock("again", ttl_s=HOUR_S)
    lock.acquire()
    with pytest.raises(RuntimeError, match="already held"):
        lock.acquire()
    with ThreadPoolExecutor(1) as pool:
        assert not pool.submit(lock.acquire, 0).result()
        assert lock.is_held
        pool.submit(lock.release).result()
    assert lock.holder() is None
    lock.release()


def test_with_block_that_released_early_does_not_release_next_holder(db: Client) -> None:
    with ThreadPoolExecutor(1) as pool, db.lock("early", ttl_s=HOUR_S) as lock:
        lock.release()
        assert pool.submit(lock.acquire).result()
    assert lock.is_held
    lock.release()


def test_lost_lock_excludes_other_threads_until_released(db: Client) -> None:
    with ThreadPoolExecutor(1) as pool, db.lock("kept", ttl_s=HOUR_S) as lock:
        db.table("locks").delete("kept")
        assert lock.wait_until_lost(TIMEOUT_S)
        assert not pool.submit(lock.acquire, 0.05).result()


@pytest.mark.parametrize("fork", ["hooks", "no hooks"])
def test_forked_child_has_its_own_locks_and_sessions(
    node: Daemon, fork: str, request: pytest.FixtureRequest
) -> None:
    if request.node.callspec.params["way"] == "grpc":
        pytest.skip("the gRPC library may hang in a child while the parent uses it")
    arguments = f"localhost:{node.port}", node.certificate.certificate_path, fork
    command = sys.executable, "-W", "ignore", "-c", FORKING_PROGRAM, *arguments
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.returncode, done.stderr) == (0, "")
