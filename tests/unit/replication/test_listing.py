"""A node learns of a followed table that another node has created, and that the leader lacks."""

import asyncio
from unittest.mock import Mock

import pytest

from regatta.base import clock
from regatta.pb.following_pb2 import FollowResponse
from regatta.replication.follower_node import Follower, FollowerOptions
from regatta.replication.listing import note_beat
from regatta.replication.roles.keeper import RoleKeeper
from regatta.replication.roles.locality import LocalFlags
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in


@pytest.mark.parametrize("is_listed", [False, True])
def test_unknown_table_is_gone_unless_a_later_heartbeat_lists_it(tmp_path, is_listed):
    async def main():
        async with engine_in(tmp_path) as engine:
            roles = RoleKeeper(engine, LocalFlags(), ("http://127.0.0.1:1",))
            follower = Follower(engine, roles, Mock(), FollowerOptions("edge", list))
            await engine.tables.create_followed(TABLE, 0)
            earlier_s = clock.monotonic()
            for _ in range(2):
                note_beat(follower, FollowResponse(as_of_ms=0), earlier_s)
                assert not follower.tables

            found_s = clock.monotonic()
            await wait_until_async(lambda: clock.monotonic() > found_s, "a later time")
            later = FollowResponse(as_of_ms=0, tables=[{"name": TABLE}] * is_listed)
            note_beat(follower, later, clock.monotonic())
            table = follower.tables[TABLE]
            assert follower.is_gone(TABLE) == follower.may_delete(TABLE) == (not is_listed)

            def is_deleted():
                table.advance(Mock(), may_delete=False, log_base=0)
                return TABLE not in engine.tables

            if not is_listed:
                await wait_until_async(is_deleted, "the deletion")
            await roles.close()

    asyncio.run(main())
