"""A table deleted on the leader cluster is kept for a while, and for good if no others remain."""

import asyncio
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.config import FLAGS, load
from regatta.node.serve import link_of
from regatta.replication.follower_node import Follower, FollowerOptions
from regatta.replication.receiving import Receiver
from regatta.replication.roles.keeper import RoleKeeper
from regatta.replication.roles.locality import LocalFlags
from testing.waiting import wait_until_async
from tests.integration.replication.clusters import Site
from tests.unit.cluster.replica.nodes import engine_in

pytestmark = pytest.mark.long


def test_deleted_table_is_dropped_after_retention_only_if_leader_has_other_tables(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "gone_table_kept_s", 0.0)
    core = site.node("core")
    core.start()
    there = site.client(core)
    there.tables.create("gone")
    settings = load(FLAGS.read(site.following(core))[0]).replication

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            roles = RoleKeeper(engine, LocalFlags(), tuple(map(str, settings.leaders)))
            follower = Follower(engine, roles, link_of(settings), FollowerOptions("edge", list))
            receiver = Receiver(engine, follower)
            await wait_until_async(lambda: not follower.lack)
            there.tables.delete("gone")
            await wait_until_async(lambda: follower.is_gone(b"gone"))
            await asyncio.sleep(3 * limits.follower_beat_s)
            assert b"gone" in engine.tables
            there.tables.create("other")
            await wait_until_async(
                lambda: list(engine.tables.groups()) == list(follower.tables) == [b"other"]
            )
            await receiver.close()
            await roles.close()

    asyncio.run(run())
