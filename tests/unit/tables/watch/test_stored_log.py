"""Readers of the log's LMDB environment, which lags behind the journal."""

from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta.raft import Entry
from regatta.tables.history import reading
from regatta.tables.history.log_reader import LogReader
from regatta.tables.watch import watching
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.storage.storage import settle


@pytest.mark.parametrize("discard", ["truncate", "reset", "remove"])
def test_entry_that_a_leader_has_replaced_is_not_read(tmp_path: Path, discard: str) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"first"))
            (index,) = await write(engine, put(b"committed"))
            replica, log = engine.tables.intact[TABLE], engine._driver.storage.log
            (entry,) = replica.log.entries(index, index + 1, 1 << 20)
            settle(log)
            stored = log.group(replica.id, log.states()[replica.id])
            stored.append([Entry(entry.term, index, data=put(b"lost").SerializeToString())])
            settle(log)
            arguments = {"truncate": [index], "reset": [index - 1, entry.term], "remove": []}
            getattr(stored, discard)(*arguments[discard])
            stored.append([entry])  # both reach the environment only after a flush

            def read() -> tuple[bytes, bytes]:
                with engine.snapshot() as snapshot:
                    reader = LogReader(
                        snapshot, replica, snapshot.find(TABLE), index - 1, index - 1
                    )
                    changes = reader.stored_changes(log, 1 << 20, (b"\0", b"\0"))
                    return b"".join(changes.responses), reader.stored_entries(log)[0]

            assert read() == (b"", b"")
            assert reading.stored_index(log, replica.id) < index
            settle(log)
            assert all(b"committed" in found for found in read())
            assert reading.stored_index(log, replica.id) == index

    virtual_time.run(run())


def test_resumed_watch_of_previous_values_does_not_wait_for_the_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in reading, watching:
        monkeypatch.setattr(module, "wait_for_log", lambda *_: pytest.fail("it has waited"))

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            revisions = await write(engine, put(b"key"), put(b"key"))
            settle(engine._driver.storage.log)
            revisions += await write(engine, put(b"key"), put(b"key"))
            request = WatchRequest(table=TABLE, key=b"key", since_revision=revisions[0])
            request.prev_kv = True
            watch, found = await engine.watch(request), []
            while not watch.is_current:
                for response in await watch.next():
                    found += WatchResponse.FromString(response).changes
            assert [one.prev_kv.mod_revision for one in found] == revisions[:-1]

    virtual_time.run(run())
