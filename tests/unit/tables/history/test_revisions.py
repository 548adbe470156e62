"""The mapping between the revisions of a followed table and the indexes of its log."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

from regatta.tables.history.lineage import checksum_of, fingerprint_of
from regatta.tables.history.revisions import index_of, is_logged, revision_at_index
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.replication.link import Link


def test_batch_is_read_before_the_event_loop_knows_that_it_is_stable(tmp_path: Path) -> None:
    async def main() -> None:
        async with engine_in(tmp_path / "1") as leader, engine_in(tmp_path / "2") as follower:
            (copied,) = await write(leader, put(b"first"))
            await follower.cluster_id()
            await follower.tables.create_followed(TABLE, 0)
            link = Link(leader, follower, await leader.cluster_id())
            await link.copy()
            replica = follower.tables.intact[TABLE]
            index = replica.log.last_index()
            await write(leader, put(b"second"), put(b"third"))
            await link.stream()
            log = SimpleNamespace(
                last_index=lambda: index, compacted_index=0, entries=replica.log.entries
            )
            earlier = SimpleNamespace(id=replica.id, core=replica.core, log=log)
            with follower.snapshot() as snapshot:
                table = snapshot.find(TABLE)
                assert table.applied_index > index
                assert is_logged(earlier, table.applied_index)
                assert not is_logged(earlier, replica.core.last_index + 1)
                assert index_of(snapshot, earlier, table, copied) == index
                assert revision_at_index(snapshot, earlier, table, index) == copied
                checksum = checksum_of(snapshot, replica, table, copied + 1)
                assert checksum_of(snapshot, earlier, table, copied + 1) == checksum != 0
                fingerprint = fingerprint_of(replica, table, table.applied_index)
                assert fingerprint_of(earlier, table, table.applied_index) == fingerprint

    asyncio.run(main())
