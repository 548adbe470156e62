"""The queue of a lock: order, cost, and waiters that give up, die or lose a response."""

import asyncio
import hashlib
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import cycle
from pathlib import Path

import pytest

from regatta_client import (
    AsyncClient,
    Cancelled,
    Client,
    Internal,
    Lock,
    Table,
    TxnResult,
    Unavailable,
)
from regatta_client.blocking.claim import queues_of
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options
from tests.integration.python_client.waiters import (
    HOUR_S,
    no_polling,  # noqa: F401
    wait_for_waiters,
    waiters,
)

pytestmark = pytest.mark.usefixtures("no_polling")
OTHER_KEYS = [b"a", b"ab", b"b"]  # of the fixture `table`


@pytest.fixture
def pool(db: Client) -> Iterator[ThreadPoolExecutor]:
    """A thread pool whose waits end with the test, even if it fails."""
    with ThreadPoolExecutor(16) as threads:
        yield threads
        db.close()


def lock_in(db: Client, table: Table, value: str = "same", name: bytes = b"job") -> Lock:
    return db.lock(name, table=table.name, ttl_s=HOUR_S, value=value)


def token_of_turn(lock: Lock) -> int:
    with lock:
        return lock.token


def check_arrival_order(
    clients: list[Client], table: Table, pool: ThreadPoolExecutor, name: bytes
) -> None:
    turns = []
    with lock_in(clients[0], table, name=name) as first:
        for number in range(4):
            lock = lock_in(clients[number % len(clients)], table, f"{number}", name)
            turns.append(pool.submit(token_of_turn, lock))
            wait_for_waiters(table, number + 1)
        assert waiters(table) == [b"0", b"1", b"2", b"3"]
    again = token_of_turn(first)
    tokens = [*(turn.result(TIMEOUT_S) for turn in turns), again]
    assert tokens == sorted(tokens)
    assert not waiters(table)


@pytest.mark.parametrize("name", [b"job", b"\xff" * 1024, b"\0", b"~waiters"], ids=range(4))
@pytest.mark.quick_cases(1)
def test_waiters_acquire_in_arrival_order(
    node: Daemon, db: Client, table: Table, pool: ThreadPoolExecutor, name: bytes
) -> None:
    with Client(**options(node)) as second, Client(**options(node)) as third:
        check_arrival_order([db, second, third], table, pool, name)
    assert list(table) == OTHER_KEYS


def test_waiter_keys_are_separate_from_locks_and_block_no_other_name(
    db: Client, table: Table, pool: ThreadPoolExecutor
) -> None:
    with lock_in(db, table):
        pool.submit(token_of_turn, lock_in(db, table))
        wait_for_waiters(table, 1)
        assert [pair.key for pair in table.scan(prefix="j")] == [b"job"]
        for name in (b"jo", b"job/", b"job\0", b"~waiters/"):
            assert lock_in(db, table, name=name).acquire(0)


def test_uncontended_lock_takes_two_writes(db: Client, table: Table) -> None:
    before = table.revision
    with lock_in(db, table):
        assert list(table) == [*OTHER_KEYS, b"job"]
    assert table.revision == before + 2


@pytest.mark.parametrize("count", [20, pytest.param(1200, marks=pytest.mark.long)])
def test_handover_takes_four_writes_regardless_of_queue_length(
    node: Daemon, db: Client, table: Table, count: int, monkeypatch
) -> None:
    # Otherwise a write is repeated if the machine stalls for a second.
    monkeypatch.setattr("regatta_client.aio.claim.attempt_s_min", TIMEOUT_S)
    monkeypatch.setattr("regatta_client.aio.leases.renewal_s_min", TIMEOUT_S)

    async def take_turn(client: AsyncClient) -> None:
        async with client.lock("job", table=table.name, ttl_s=HOUR_S):
            pass

    async def run() -> None:
        async with AsyncClient(**options(node)) as client:
            async with client.lock("job", table=table.name, ttl_s=HOUR_S):
                turns = asyncio.gather(*(take_turn(client) for _ in range(count)))
                await asyncio.to_thread(wait_for_waiters, table, count)
            await turns

    before = table.revision
    asyncio.run(run())
    assert table.put("last", "").revision - before <= 4 * count + 3


def test_dead_waiter_blocks_queue_until_its_key_expires(db: Client, table: Table) -> None:
    dead = queues_of(b"job")[0] + b"%016x-dead" % (2**64 - 1 - table.revision)
    table.put(dead, "", ttl_s=HOUR_S)
    lock = lock_in(db, table)
    assert not lock.acquire(0)
    assert not lock.acquire(0.05)
    assert list(table) == [*OTHER_KEYS, dead]
    table.put(dead, "", ttl_s=0.1)
    assert lock.acquire(TIMEOUT_S)
    assert list(table) == [*OTHER_KEYS, b"job"]


def test_successor_moves_up_when_waiter_gives_up(node: Daemon, table: Table) -> None:
    async def run() -> None:
        async with AsyncClient(**options(node)) as one, AsyncClient(**options(node)) as other:
            clients = one, one, one, other
            first, *others = (db.lock("job", table=table.name, ttl_s=HOUR_S) for db in clients)
            tasks = []
            async with first:
                for lock in others:
                    tasks.append(asyncio.create_task(lock.acquire()))
                    await asyncio.to_thread(wait_for_waiters, table, len(tasks))
                for left, task in ((2, tasks[1]), (1, tasks[0])):
                    task.cancel()
                    await asyncio.to_thread(wait_for_waiters, table, left)
            assert await tasks[2]

    asyncio.run(run())


def test_waiter_whose_key_is_deleted_still_acquires(
    db: Client, table: Table, pool: ThreadPoolExecutor
) -> None:
    with lock_in(db, table):
        turn = pool.submit(token_of_turn, lock_in(db, table))
        wait_for_waiters(table, 1)
        table.delete_range(prefix="~")
    assert turn.result(TIMEOUT_S)


@pytest.mark.long
def test_waiter_renews_its_key_beyond_ttl(
    db: Client, table: Table, pool: ThreadPoolExecutor
) -> None:
    with lock_in(db, table):
        pool.submit(token_of_turn, db.lock("job", table=table.name, ttl_s=3))
        wait_for_waiters(table, 1)
        (first,) = table.scan(prefix="~")
        wait_until(lambda: table.get(first.key).deadline_ms > first.deadline_ms + 3000, "renewals")


@pytest.mark.parametrize("is_contended", [False, True])
def test_cancellation_at_any_point_leaves_no_key(
    node: Daemon, table: Table, is_contended: bool
) -> None:
    async def take_turn(db: AsyncClient) -> None:
        async with db.lock("job", table=table.name, ttl_s=HOUR_S):
            pass

    async def cancel_after(db: AsyncClient, steps: int) -> None:
        holder = db.lock("job", table=table.name, ttl_s=HOUR_S)
        if is_contended:
            await holder.acquire()
        task = asyncio.create_task(take_turn(db))
        for step in range(steps):
            await asyncio.sleep(0.0005 if step % 2 else 0)
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        await holder.release()
        await asyncio.to_thread(wait_until, lambda: list(table) == OTHER_KEYS, "no keys")

    async def run() -> None:
        async with AsyncClient(**options(node)) as db:
            await take_turn(db)  # connects
            for steps in range(16):
                await cancel_after(db, steps)

    asyncio.run(run())


def fail_once(
    monkeypatch: pytest.MonkeyPatch, error: BaseException, *, is_applied: bool, skipped: int = 0
) -> None:
    """Lose the request or the response of a transaction with conditions, after *skipped* others."""
    send = Table.txn

    def txn(table: Table, **arguments: object) -> TxnResult:
        nonlocal skipped
        skipped -= "when" in arguments
        if skipped >= 0:
            return send(table, **arguments)
        monkeypatch.setattr(Table, "txn", send)
        if is_applied:
            send(table, **arguments)
        raise error

    monkeypatch.setattr(Table, "txn", txn)


def test_lock_is_acquired_although_response_is_lost(
    db: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    lock = db.lock("job", table="new table", ttl_s=HOUR_S)
    fail_once(monkeypatch, Unavailable("lost"), is_applied=True)
    assert lock.acquire(0)
    assert lock.is_held
    assert lock.holder().create_revision == lock.token


def test_acquire_and_release_survive_several_transient_errors(
    db: Client, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    def txn(self: Table, **arguments: object) -> TxnResult:
        if next(fails):
            raise Unavailable("a proxy has picked a dead node")
        return send(self, **arguments)

    send, fails = Table.txn, cycle([True, True, True, False])
    monkeypatch.setattr(Table, "txn", txn)
    for module in ("claim", "leases"):
        monkeypatch.setattr(f"regatta_client.blocking.{module}.retry_s_max", TIMEOUT_S)
    assert token_of_turn(lock_in(db, table))
    assert list(table) == OTHER_KEYS


def test_waiter_acquires_although_response_is_lost(
    db: Client, table: Table, pool: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    table.put("job", "same")
    fail_once(monkeypatch, Unavailable("lost"), is_applied=True, skipped=1)
    turn = pool.submit(token_of_turn, lock_in(db, table))
    wait_for_waiters(table, 1)
    table.delete("job")
    assert turn.result(TIMEOUT_S)
    assert list(table) == OTHER_KEYS


@pytest.mark.parametrize("error", [Unavailable("lost"), KeyboardInterrupt()])
def test_lost_request_does_not_adopt_other_holder_with_same_value(
    db: Client, table: Table, monkeypatch: pytest.MonkeyPatch, error: BaseException
) -> None:
    with lock_in(db, table) as holder:
        fail_once(monkeypatch, error, is_applied=False)
        with suppress(KeyboardInterrupt):
            assert not lock_in(db, table).acquire(0)
        assert holder.holder().create_revision == holder.token


@pytest.mark.parametrize("kind", [KeyboardInterrupt, Internal])
def test_lock_write_with_unknown_outcome_is_undone(
    db: Client, table: Table, monkeypatch: pytest.MonkeyPatch, kind: type[BaseException]
) -> None:
    fail_once(monkeypatch, kind("injected"), is_applied=True)
    with pytest.raises(kind):
        lock_in(db, table).acquire()
    wait_until(lambda: list(table) == OTHER_KEYS, "no keys")


def test_closing_client_cancels_waiters_and_keeps_lock_keys(
    node: Daemon, table: Table, pool: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("regatta_client.blocking.holders.interrupted_wait_s", TIMEOUT_S)
    with Client(**options(node)) as db:
        held = lock_in(db, table)
        held.acquire()
        turns = [pool.submit(lock.acquire) for lock in (held, lock_in(db, table))]
        wait_for_waiters(table, 1)
        time.sleep(0.1)
    for turn in turns:
        assert isinstance(turn.exception(TIMEOUT_S), Cancelled)
    assert list(table) == [*OTHER_KEYS, b"job"]
    assert not held.is_held
    held.release()
    assert token_of_turn(held)  # a closed client connects again


@pytest.mark.long
def test_subject_with_prefix_permission_can_wait_for_lock(
    tmp_path: Path, certificate: Certificate
) -> None:
    long_name = "x" * 1000
    (permissions := tmp_path / "access.yaml").write_text(
        f"app:\n  token-sha256: {hashlib.sha256(b'secret').hexdigest()}\n  grants:\n"
        "    - {rights: [read, write], table: locks, key-prefix: job}\n"
        f"    - {{rights: [read, write], table: locks, key-prefix: {long_name}}}\n"
        f"root:\n  token-sha256: {hashlib.sha256(b'root').hexdigest()}\n  grants:\n"
        "    - {rights: [read, write]}\n"
    )
    permissions.chmod(0o600)
    with (
        Daemon(tmp_path, certificate, f"--api.access-filename={permissions}") as node,
        ThreadPoolExecutor(8) as pool,
        Client(**options(node), token="root") as root,
        Client(**options(node), token="secret") as db,
    ):
        check_arrival_order([db], root.table("locks"), pool, b"job")
        with db.lock(long_name, ttl_s=HOUR_S):  # too long to append a queue's suffix
            turn = pool.submit(token_of_turn, db.lock(long_name, ttl_s=HOUR_S))
            assert not db.lock(long_name).acquire(0.2)
        assert turn.result(TIMEOUT_S)
