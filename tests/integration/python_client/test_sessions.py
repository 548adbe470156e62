"""Sessions: their own keys, keys of other owners, outages and closing."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from regatta_client import AsyncClient, Client, FailedPrecondition, Internal, Table
from regatta_client.blocking.leases import job_keys_min
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options, stopped

HOUR_S = 3600


@pytest.mark.long
def test_session_keeps_keys_alive_until_closed(db: Client, table: Table) -> None:
    with db.session(ttl_s=3) as session:
        assert session.put(table, "mine", "1")
        assert not session.put(table, "a", "1")  # the key exists
        time.sleep(7.5)  # long enough to need several renewals
        assert table["mine"] == b"1"
        assert not session.is_lost
    assert "mine" not in table


@pytest.mark.long
def test_session_renews_more_keys_than_one_job_handles(
    db: Client, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("regatta_client.blocking.leases.job_keys_per_s", 0)
    keys = [f"mine {number}" for number in range(2 * job_keys_min + 1)]
    with db.session(ttl_s=9) as session:
        for key in keys:
            session.put(table, key, "1")
        first = {pair.key: pair.deadline_ms for pair in table.scan(prefix="mine")}
        wait_until(
            lambda: all(pair.deadline_ms > first[pair.key] for pair in table.scan(prefix="mine")),
            "renewals",
        )
        assert table.count(prefix="mine") == len(keys)


def test_session_updates_its_own_keys(db: Client, table: Table) -> None:
    with db.session(HOUR_S) as session:
        assert session.put(table, "mine", "1")
        assert session.put(db.table(table.name), "mine", "2")
        pair = table.get("mine")
        assert (pair.value, pair.create_revision) == (b"2", session.revision)
        assert pair.deadline_ms
    assert "mine" not in table


def test_replaced_key_is_not_touched_by_old_owner(db: Client, table: Table) -> None:
    with db.session(HOUR_S) as new:
        with db.session(HOUR_S) as idle, db.session(HOUR_S) as busy:
            idle.put(table, "1", "old")
            busy.put(table, "2", "old")
            assert not new.put(table, "1", "new")
            assert new.put(table, "1", "new", if_exists="replace")
            assert new.put(table, "2", "new", if_exists="replace")
            assert not busy.put(table, "2", "update")
            assert (busy.is_lost, busy.is_gone) == (True, True)
            with pytest.raises(FailedPrecondition, match="session is lost"):
                busy.put(table, "3", "it would not be renewed")
        assert table["1"] == table["2"] == b"new"


@pytest.mark.long
def test_renewal_notices_replaced_key(db: Client, table: Table) -> None:
    with db.session(3) as old, db.session(HOUR_S) as new:
        old.put(table, "key", "old")
        new.put(table, "key", "new", if_exists="replace")
        assert old.wait_until_gone(TIMEOUT_S)


def test_session_put_waits_until_key_is_free(
    db: Client, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("regatta_client.blocking.session.look_s", HOUR_S)
    with db.session(HOUR_S) as session, ThreadPoolExecutor() as pool:
        assert not session.put(table, "a", "mine", if_exists="wait", timeout_s=0.05)
        waiting = pool.submit(session.put, table, "a", "mine", if_exists="wait")
        time.sleep(0.1)
        assert not waiting.done()
        table.delete("a")
        assert waiting.result(TIMEOUT_S)
        assert table["a"] == b"mine"
        with pytest.raises(ValueError, match="`if_exists` must be"):
            session.put(table, "a", "mine", if_exists="steal")


def test_close_deletes_remaining_keys_if_one_delete_fails(
    db: Client, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_for_first(self: Table, **arguments):
        if arguments["when"].key == b"first":
            raise Internal("injected")
        return txn(self, **arguments)

    session, txn = db.session(HOUR_S), Table.txn
    session.put(table, "first", "")
    session.put(table, "second", "")
    monkeypatch.setattr(Table, "txn", fail_for_first)
    with pytest.raises(Internal):
        session.close()
    assert "second" not in table
    with pytest.raises(FailedPrecondition, match="session is closed"):
        session.put(table, "third", "")


@pytest.mark.long
def test_session_survives_outage_longer_than_ttl(node: Daemon, db: Client, table: Table) -> None:
    with db.session(ttl_s=6) as session:
        session.put(table, "mine", "1")
        with stopped(node):
            assert session.wait_until_lost(TIMEOUT_S)
            assert not session.wait_until_gone(1)
            assert session.remaining_s == 0
        wait_until(lambda: not session.is_lost, "a renewal")
        assert table.get("mine").create_revision == session.revision


@pytest.mark.long
def test_closing_client_stops_all_renewals(node: Daemon, db: Client, table: Table) -> None:
    with Client(**options(node)) as client:
        session, lock = client.session(ttl_s=2), client.lock("lock", table=table.name, ttl_s=2)
        session.put(client.table(table.name), "mine", "1")
        lock.acquire()
    assert session.is_gone
    assert lock.wait_until_lost(0)
    wait_until(lambda: "mine" not in table and "lock" not in table, "the expiry")


def test_cancelled_put_leaves_no_untracked_key(node: Daemon, table: Table) -> None:
    async def run() -> None:
        async with AsyncClient(**options(node)) as db, db.session(HOUR_S) as session:
            own = db.table(table.name)
            await session.put(own, "first", "")  # connects
            for steps in range(6):
                task = asyncio.create_task(session.put(own, f"mine {steps}", "cancelled"))
                for _ in range(steps):
                    await asyncio.sleep(0)
                task.cancel()
                await own.put("a", "")  # its response follows that of the cancelled write
                assert await session.put(own, f"mine {steps}", "again")

    asyncio.run(run())
    assert list(table) == [b"a", b"ab", b"b"]
