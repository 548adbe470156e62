"""Locks, elections, counters and conditions on revisions."""

import asyncio
import math
import socket
import threading
import time
from pathlib import Path

import pytest

from regatta_client import (
    Aborted,
    AsyncClient,
    Client,
    DeadlineExceeded,
    FailedPrecondition,
    Key,
    Put,
    Table,
    clock,
)
from regatta_client.address import parse_address
from regatta_client.blocking import lock as locks
from regatta_client.blocking.leases import Lease
from regatta_client.tries import Node, Tries
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options, stopped
from tests.integration.python_client.waiters import no_polling  # noqa: F401

THREADS, STEPS = 8, 50
HOUR_S = 3600


def test_put_with_if_revision_fails_on_mismatch(table: Table) -> None:
    first = table.put("key", "1", if_revision=0)
    assert table.put("key", "2", if_revision=first.revision, previous=True).previous.value == b"1"  # type: ignore[union-attr]
    with pytest.raises(Aborted, match="revision mismatch for b'key': nothing was written"):
        table.put("key", "3", if_revision=first.revision)
    assert table["key"] == b"2"


def test_revisions_can_be_compared_in_conditions(table: Table) -> None:
    revision = table.revision
    conditions = {
        Key("b").mod_revision == revision: True,
        Key("b").create_revision != revision: False,
        Key("b").mod_revision < revision: False,
        Key("none").create_revision == 0: True,
        Key("b").mod_revision > 0: True,
    }
    for condition, holds in conditions.items():
        assert table.txn(when=condition).succeeded is holds
    with pytest.raises(TypeError, match="`revision` must be an integer"):
        Key("b").mod_revision == "1"  # noqa: B015


@pytest.mark.long
def test_concurrent_increments_are_not_lost(table: Table) -> None:
    def count() -> None:
        for _ in range(STEPS):
            table.increment("counter")

    threads = [threading.Thread(target=count) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert table.increment("counter", -1) == THREADS * STEPS - 1
    assert table["counter"] == b"%d" % (THREADS * STEPS - 1)
    with pytest.raises(FailedPrecondition, match="not a 64-bit integer"):
        table.increment("a")


@pytest.mark.usefixtures("no_polling")
def test_lock_has_one_holder_at_a_time(db: Client) -> None:
    first, second = db.lock("one", ttl_s=HOUR_S), db.lock("one", ttl_s=HOUR_S, value="the second")
    with first:
        assert first.is_held
        assert second.remaining_s == 0 < first.remaining_s < HOUR_S
        assert not second.acquire(timeout_s=0.1)
        assert second.token == 0
        waiter = threading.Thread(target=second.acquire)
        waiter.start()
        time.sleep(0.2)
    waiter.join(TIMEOUT_S)
    assert second.is_held
    holder = second.holder()
    assert holder is not None
    assert (holder.value, holder.create_revision) == (b"the second", second.token)
    second.release()
    assert second.holder() is None


def test_tokens_increase_and_fence_stale_holders(db: Client, table: Table) -> None:
    locks = db.table("locks")
    tokens = []
    for _ in range(3):
        with db.lock("fenced", ttl_s=HOUR_S) as lock:
            tokens.append(lock.token)
            mine = Key("fenced").create_revision == lock.token
            assert locks.txn(when=mine, then=Put("result", "1")).succeeded
    assert tokens == sorted(set(tokens))
    assert not locks.txn(when=mine, then=Put("result", "2")).succeeded


def test_holder_notices_deletion_before_next_renewal(db: Client) -> None:
    with db.lock("lost", ttl_s=HOUR_S) as lock:
        db.table("locks").delete("lost")
        assert lock.wait_until_lost(TIMEOUT_S)
        assert (lock.is_held, lock.remaining_s) == (False, 0)


@pytest.mark.parametrize("fault", ["restore", "delete"])
def test_holder_notices_that_table_is_replaced(
    db: Client, table: Table, tmp_path: Path, fault: str
) -> None:
    name = table.name.decode()
    db.backup(tmp_path, tables=[name])
    with db.lock("name", table=name, ttl_s=HOUR_S) as lock:
        assert not lock.wait_until_lost(0.3)  # the watch has begun
        db.restore(tmp_path) if fault == "restore" else db.tables.delete(name)
        assert lock.wait_until_lost(TIMEOUT_S)


@pytest.mark.long
def test_lock_that_may_have_expired_is_not_renewed(node: Daemon, db: Client) -> None:
    with db.lock("uncertain", ttl_s=4) as lock:
        with stopped(node):
            assert lock.wait_until_lost(TIMEOUT_S)
        wait_until(lambda: lock.holder() is None, "the expiry")
        assert not lock.is_held


@pytest.mark.usefixtures("frozen_time")
def test_renewal_at_silent_node_leaves_a_third_of_ttl(table: Table) -> None:
    for ttl_s in (2, 4, 15, HOUR_S):
        lease = Lease(table, b"key", 1, ttl_s, clock.monotonic())
        assert lease.until_s - (lease.due_s + lease._timeout_s() / 2) > ttl_s / 3


def test_lock_has_no_holder_before_its_table_exists(db: Client) -> None:
    assert db.lock("name", table="missing").holder() is None
    assert db.election("name", table="missing").leader() is None
    with pytest.raises(DeadlineExceeded, match=r"no leader was elected within 0\.3 s"):
        db.election("name", table="missing").wait_for_leader(0.3)


@pytest.mark.long
def test_waiter_acquires_lock_when_table_is_deleted(db: Client) -> None:
    first, second = (db.lock("name", table="deleted", ttl_s=ttl_s) for ttl_s in (6, HOUR_S))
    db.table("deleted").put("other", "")  # so that the new table's first token is lower
    first.acquire()
    waiter = threading.Thread(target=second.acquire)
    waiter.start()
    time.sleep(0.2)
    db.tables.delete("deleted")
    waiter.join(TIMEOUT_S)
    assert second.is_held
    assert first.wait_until_lost(TIMEOUT_S)
    second.release()


@pytest.mark.long
def test_lock_survives_silent_node(node: Daemon) -> None:
    ca = node.certificate.certificate_path
    with socket.create_server(("127.0.0.1", 0)) as silent:
        ports = node.port, silent.getsockname()[1]
        addresses = [f"https://localhost:{port}" for port in ports]
        with Client(addresses, ca=ca) as db, db.lock("outlives", ttl_s=6) as lock:
            assert not lock.wait_until_lost(9)
            assert lock.is_held


@pytest.mark.long
def test_lock_loss_is_reported_in_time_although_no_node_responds(node: Daemon) -> None:
    # The test hangs if the loss is reported only after a call has timed out.
    with Client(**options(node, HOUR_S)) as db, db.lock("told", ttl_s=1) as lock, stopped(node):
        assert lock.wait_until_lost()


@pytest.mark.long
def test_releasing_lost_lock_during_outage_does_not_raise(node: Daemon) -> None:
    with Client(**options(node, 2)) as db:
        lock = db.lock("void", ttl_s=2)
        lock.acquire()
        with stopped(node):
            assert lock.wait_until_lost(TIMEOUT_S)
            lock.release()
        assert lock.token == 0


@pytest.mark.long
def test_waiter_survives_node_restart(node: Daemon, db: Client) -> None:
    first, second = db.lock("outlasts", ttl_s=HOUR_S), db.lock("outlasts")
    first.acquire()
    waiter = threading.Thread(target=second.acquire)
    waiter.start()
    time.sleep(0.5)
    node.restart()
    with Client(
        f"localhost:{node.port}", ca=node.certificate.certificate_path, timeout_s=TIMEOUT_S
    ) as other:
        other.table("locks").delete("outlasts")
    waiter.join(TIMEOUT_S)
    assert second.is_held
    second.release()
    first.release()  # otherwise it would still be renewed during later tests


@pytest.mark.usefixtures("frozen_time")
@pytest.mark.parametrize(("count", "share"), [(1, 1 / 2), (2, 1 / 2), (3, 1 / 2), (5, 1 / 3)])
def test_renewal_timeout_is_shared_only_by_majority_of_nodes(count: int, share: float) -> None:
    nodes = [Node(parse_address(f"localhost:{port + 1}")) for port in range(count)]
    tries = Tries(nodes, 3600, is_read=False, is_renewal=True)
    assert tries.until_s - clock.monotonic() == pytest.approx(3600 * share)


def test_election_has_one_leader(node: Daemon) -> None:
    async def run() -> None:
        address, ca = f"localhost:{node.port}", node.certificate.certificate_path
        async with AsyncClient(address, ca=ca, timeout_s=TIMEOUT_S) as client:
            election = client.election("chief", table="first election", ttl_s=HOUR_S)
            assert await election.leader() is None
            waiting = asyncio.create_task(election.wait_for_leader(math.inf))
            await asyncio.sleep(0.2)
            async with election.campaign("ada"):
                assert (await waiting).value == b"ada"
                other = asyncio.create_task(election.campaign("bob").acquire())
                await asyncio.sleep(0.2)
                assert not other.done()
            assert await asyncio.wait_for(other, TIMEOUT_S)
            leader = await election.leader()
            assert leader is not None
            assert leader.value == b"bob"

    asyncio.run(run())


def test_with_block_calls_subclass_methods(db: Client) -> None:
    calls = []

    class Logged(locks.Lock):
        def acquire(self) -> bool:
            calls.append("acquire")
            return super().acquire()

        def release(self) -> None:
            calls.append("release")
            super().release()

    with Logged(db.table("locks"), "subclass", None, 15) as lock:
        assert lock.is_held
    assert calls == ["acquire", "release"]
    assert lock.holder() is None


@pytest.mark.parametrize("step", ["Holding", "_wait_for_mirrors", "release"])
def test_interrupted_with_block_leaves_no_lock(db: Client, step: str, monkeypatch) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    lock = db.lock(step)
    place = {"Holding": locks, "_wait_for_mirrors": Table, "release": lock}[step]
    with monkeypatch.context() as patch:
        patch.setattr(place, step, interrupt)
        with pytest.raises(KeyboardInterrupt), lock:
            pass
    assert not lock.is_held
    wait_until(lambda: lock.holder() is None, "the release")
