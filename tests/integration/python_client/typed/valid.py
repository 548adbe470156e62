"""Valid uses of the client. test_types.py checks the types, and then runs main() against a node."""

import asyncio
import sys
from collections.abc import Container, Mapping
from contextlib import aclosing, closing
from datetime import datetime
from typing import NewType, assert_type

import regatta_client
from regatta_client import (
    AsyncClient,
    AsyncMirror,
    BackupListener,
    Change,
    Client,
    CopiedTable,
    Get,
    HistoryChange,
    Key,
    Mirror,
    NotFound,
    Outcome,
    Pair,
    Put,
    Reason,
    Snapshot,
    Table,
    Update,
    Watcher,
    compiled,
)

UserId = NewType("UserId", str)


class Notes(Watcher):
    def finished(self, table: CopiedTable) -> None:
        assert_type(table.name, str)


def write(table: Table) -> None:
    table["a"] = "1"
    table[bytearray(b"b")] = memoryview(b"2")
    table.update({"c": "3"})
    table.update([(b"d", b"4")])
    table.update({b"e": b"5", b"f": b"6"})
    mixed: dict[str | bytes, str] = {"g": "7", b"h": "8"}
    table.put_many(mixed)
    users = {UserId("ada"): b"9"}
    table.put_many(users)
    table.put_many((str(number), b"") for number in range(2))
    assert_type(table.setdefault("i", "10"), bytes)
    assert_type(table.pop("i"), bytes)
    assert_type(table.pop(b"i", None), bytes | None)
    assert_type(table.pop("i", default=0), bytes | int)
    table.delete_many(["g", b"h"])
    del table["f"]
    with table.batch() as batch:
        batch.put("j", b"11")
    with table.stage(copy=True) as staging:
        staging.put_many(users)
        staging.commit()
    done = table.txn(
        when=[Key("a") == "1", Key(b"b").exists(), Key("c").exists, Key("d").mod_revision > 0],
        then=[Put("a", b"1"), Get("a")],
    )
    assert done.succeeded
    assert_type(done.results[1].pair, Pair | None)


def read(table: Table) -> None:
    assert "a" in table
    assert b"z" not in table
    assert_type(table["a"], bytes)
    assert_type(table.get("a"), Pair | None)
    assert_type(table.get(b"a", b""), Pair | bytes)
    assert_type(table.get("a", default=None, at=Snapshot()), Pair | None)
    assert_type(table.get_many(("a", b"b"), at=datetime.now()), list[Pair | None])
    assert_type(dict(table.items()), dict[bytes, bytes])
    assert len([*table]) == len(table)
    for change in table.history("a"):
        assert_type(change, HistoryChange)
    with closing(table.scan(prefix="a")) as pairs:
        assert_type(next(pairs), Pair)


def read_mirror(mirror: Mirror | AsyncMirror, name: str) -> None:
    assert "a" in mirror
    assert b"a" in mirror
    assert name not in mirror
    assert_type(mirror["a"], bytes)
    assert_type(mirror.get("a"), bytes | None)
    assert_type(mirror.get(b"a", b""), bytes)
    assert_type(mirror.get("a", default=0), bytes | int)
    assert_type(dict(mirror), dict[bytes, bytes])
    assert_type(sorted(mirror), list[bytes])
    contents: Mapping[bytes, bytes] = mirror
    keys: Container[bytes] = mirror
    assert all(key in keys for key in contents)
    assert mirror == {**mirror}


def follow(table: Table) -> None:
    with table.mirror(on_change=lambda key, value: print(key.decode(), value)) as mirror:
        assert "a" in mirror
        read_mirror(mirror, "z")
        table.put_many(mirror)
    with table.watch("a") as changes:
        assert_type(changes.next_update(0), Update | None)
        table.put("a", "1")
        change = assert_type(next(changes), Change)
    assert change.concerns("a")
    assert change.concerns(b"a")
    assert not change.concerns("b")
    table.watch(since=change.position).close()


def administer(db: Client, listener: BackupListener) -> None:
    table = db.table(b"typed-drafts")
    db.tables.create(table.name)
    db.tables.set_quota(table.name, max_keys=10)
    assert len(db.tables.quotas(table.name)) == 1
    db.tables.raise_revision(table.name, 100)
    with db.lock(b"job") as lock, db.session(3600) as session:
        assert_type(lock.token, int)
        assert_type(session.put(table, "a", b"1", if_exists="wait"), bool)
    db.backup("backup", tables=["typed"], watcher=listener, rewrite=lambda path: path.stat())
    db.restore("backup", watcher=listener)
    db.tables.delete(table.name)
    try:
        table.get("a")
    except NotFound as error:
        if error.reason != Reason.TABLE_NOT_FOUND or error.outcome is Outcome.APPLIED:
            raise


async def use_asyncio(address: str, ca: str) -> None:
    async def note(key: bytes, value: bytes | None) -> None:
        pass

    async with AsyncClient([address], ca=ca) as db, db.lock("job"), db.session(3600):
        table = db.table("typed")
        assert_type([key async for key in table], list[bytes])
        assert_type(await table["a"], bytes)
        assert_type(await table.get("a", 0), Pair | int)
        assert_type(await table.pop("z", None), bytes | None)
        async with aclosing(table.scan()) as pairs:
            assert_type(await anext(pairs), Pair)
        async with await table.mirror(on_change=note) as mirror, table.watch() as changes:
            assert "a" in mirror
            read_mirror(mirror, "z")
            await table.put("a", "1")
            async for change in changes:
                assert_type(change, Change)
                break


def main(address: str, ca: str) -> None:
    assert_type(compiled.is_used, bool)
    with regatta_client.Client(address, ca=ca, timeout_s=120) as db:
        for use in (write, read, follow):
            use(db.table("typed"))
        administer(db, Notes())
    asyncio.run(use_asyncio(address, ca))


if __name__ == "__main__":
    main(*sys.argv[1:])
