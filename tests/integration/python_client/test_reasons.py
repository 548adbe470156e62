"""The client's exceptions have a reason and an outcome, with every transport."""

import asyncio
import pickle

import pytest

from regatta_client import (
    AsyncClient,
    Client,
    Compacted,
    Outcome,
    Reason,
    RegattaError,
    Table,
    pb,
    released_texts,
)
from testing.daemon import Daemon, free_port
from tests.integration.daemon.rejections import ALL, check_rejections, failure_of, fill, raw
from tests.integration.python_client.shared_node import options
from tests.integration.replication.clusters import standing_still


@pytest.mark.long
def test_rejections_need_no_texts(db: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(released_texts, "details_of")
    fill(db)
    check_rejections(db, ALL)


def test_asyncio_error_has_details_and_can_be_pickled(
    node: Daemon, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def increment() -> None:
        async with AsyncClient(**options(node)) as db:
            await db.table(table.name).increment("a")

    monkeypatch.delattr(released_texts, "details_of")
    with pytest.raises(RegattaError) as raised:
        asyncio.run(increment())
    error = pickle.loads(pickle.dumps(raised.value))
    assert error.reason is Reason.NOT_AN_INTEGER
    assert error.outcome is Outcome.NOT_APPLIED


def test_compacted_revision_has_oldest_one_in_metadata(table: Table) -> None:
    oldest = table.compact()
    with pytest.raises(Compacted) as raised:
        table.get("a", at=2)
    assert raised.value.metadata == {"oldest_revision": str(oldest)}


def test_rejected_write_that_has_created_its_table_had_an_effect(db: Client) -> None:
    put = {"request_put": {"key": b"k", "value": bytes(2**21)}}
    write = raw(
        "Txn", pb.TxnRequest(table=b"new", success=[put, *[{"request_range": {"key": b"k"}}] * 9])
    )
    assert failure_of(write, db) == ("RESPONSE_TOO_LARGE", "UNKNOWN")
    assert db.table("new").get("k") is None
    assert failure_of(write, db) == ("RESPONSE_TOO_LARGE", "NOT_APPLIED")


def test_batch_that_fails_after_a_flush_had_an_effect(db: Client, table: Table) -> None:
    db.tables.set_quota(table.name.decode(), max_keys=4)
    with table.batch() as batch:
        batch.put("c", "")
        batch.flush()
        batch.put("d", "")
        assert failure_of(batch.flush) == ("QUOTA_EXCEEDED", "UNKNOWN")
    assert failure_of(table.put, "d", "") == ("QUOTA_EXCEEDED", "NOT_APPLIED")


def test_staged_rollback_over_the_quota_is_not_applied(db: Client, table: Table) -> None:
    for key in "xyz":
        revision = table.put(key, bytes(2**21)).revision
    table.delete_range(start="x")
    assert table.rollback(revision, start="x", dry_run=True).is_staged
    db.tables.set_quota(table.name.decode(), max_keys=4)
    assert failure_of(table.rollback, revision, start="x") == ("QUOTA_EXCEEDED", "NOT_APPLIED")
    assert table.get("x") is None


def test_write_without_connection_is_not_applied() -> None:
    with Client(f"http://127.0.0.1:{free_port()}") as db:
        assert failure_of(db.table("t").put, "k", "") == ("NO_CONNECTION", "NOT_APPLIED")


def test_write_without_response_is_in_doubt(node: Daemon, table: Table) -> None:
    with standing_still(node):
        found = failure_of(table.delete_range, prefix="a", timeout_s=0.2)
    assert found == ("DEADLINE_EXCEEDED", "UNKNOWN")
