"""Replacing a table, and quotas, through the Python client."""

import asyncio
import subprocess
import sys

import pytest

from regatta_client import (
    Aborted,
    AsyncClient,
    Client,
    Delete,
    FailedPrecondition,
    NotFound,
    Put,
    ResourceExhausted,
    Table,
)
from testing.daemon import Daemon
from tests.integration.python_client.shared_node import options

ONE_WAY = True


def numbered(count: int, value: bytes) -> dict[bytes, bytes]:
    return {b"%06d" % number: value for number in range(count)}


def test_watcher_gets_only_the_differences_in_one_revision(table: Table) -> None:
    new = {b"a": b"value of a", b"b": b"changed", b"c": b"created"}
    with table.watch() as watch:
        done = table.replace(new)
        update = next(update for update in watch.updates() if update.changes)
    assert done[2:] == (1, 1, 1, 1, False, False)
    assert [(change.key, change.value, change.revision) for change in update.changes] == [
        (b"ab", None, done.revision),
        (b"b", b"changed", done.revision),
        (b"c", b"created", done.revision),
    ]
    table.rollback(done.previous_revision)
    assert list(table.keys()) == [b"a", b"ab", b"b"]


@pytest.mark.long
@pytest.mark.parametrize(("count", "is_swapped"), [(49_000, False), (51_000, True)])
def test_mirror_has_the_new_keys_when_replace_returns(node, table, count, is_swapped) -> None:
    with (
        Client(**options(node), read_your_writes=True) as db,
        db.table(table.name).mirror() as mirror,
    ):
        done = db.table(table.name).replace(numbered(count, b"new"), force=True)
        assert (done.is_swapped, dict(mirror)) == (is_swapped, numbered(count, b"new"))


def test_error_in_the_rows_changes_nothing(table: Table) -> None:
    def failing():
        yield from numbered(15_000, b"").items()
        raise OSError("the export broke off")

    with pytest.raises(OSError, match="broke off"):
        table.replace(failing(), force=True)
    assert table.count() == 3


def test_guard_can_be_overridden_without_staging_again(table: Table) -> None:
    with table.stage() as staging:
        with pytest.raises(FailedPrecondition, match="3 of the table's 3 keys"):
            staging.commit()
        assert staging.commit(force=True).deleted == 3
        with pytest.raises(ValueError, match="has ended"):
            staging.commit()
    with pytest.raises(ValueError, match="between 0 and 1"):
        table.replace({}, max_deleted=50)


def test_staging_with_a_failed_write_cannot_be_committed(db: Client, table: Table) -> None:
    assert db.tables.set_quota(table.name.decode(), max_keys=4)[2::2] == (4, 3)
    with table.stage() as staging:
        staging.put_many({"a": "1", "b": "1"})
        with pytest.raises(ResourceExhausted, match="quota of 4 keys"):
            staging.put_many(numbered(5, b""))
        with pytest.raises(ValueError, match="has ended"):
            staging.commit()
    (quota,), listed = db.tables.quotas(table.name.decode()), db.tables.quotas()
    assert quota in listed
    assert all(one.max_keys or one.max_bytes for one in listed)


def test_copy_changes_only_the_written_keys(table: Table) -> None:
    since = table.revision
    with table.stage(copy=True, prefix="a", unchanged_since=since) as staging:
        staging.write([Delete("ab"), Put("ac", "new", ttl_s=3600)])
        staging.commit()
    assert [(pair.key, bool(pair.deadline_ms)) for pair in table.scan()] == [
        (b"a", False),
        (b"ac", True),
        (b"b", False),
    ]
    with pytest.raises(Aborted), table.stage(copy=True, prefix="a", unchanged_since=since) as late:
        late.commit()


def test_dry_run_creates_no_table(db: Client) -> None:
    with pytest.raises(NotFound):
        db.table("missing").replace({"a": "1"}, dry_run=True)


def test_async_client_replaces_a_table(node: Daemon, table: Table) -> None:
    async def run() -> int:
        async with AsyncClient(**options(node)) as db:
            return (await db.table(table.name).replace({"a": "1", "b": "2"}, ttl_s=3600)).changed

    assert asyncio.run(run()) == 2
    assert dict(table.items()) == {b"a": b"1", b"b": b"2"}


@pytest.mark.long
def test_forked_child_leaves_the_hidden_table_alone(node: Daemon, table: Table) -> None:
    program = f"""if True:
        import os, sys
        from regatta_client import Client
        with Client(**{options(node)!r}).table({table.name!r}).stage() as staging:
            staging.put_many({{"a": "1", "b": "2"}})
            if not os.fork():
                sys.exit()
            os.wait()
            staging.commit()
    """
    subprocess.run([sys.executable, "-c", f"from pathlib import *\n{program}"], check=True)
    assert dict(table.items()) == {b"a": b"1", b"b": b"2"}
