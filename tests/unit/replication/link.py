"""Replicates a table between two engines without a network."""

from unittest.mock import AsyncMock, Mock

from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.following_pb2 import FollowRequest, TablePosition
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.chunks import TableSender
from regatta.replication.copier import Copier
from regatta.replication.followed_table import FollowedTable
from regatta.replication.initial_copy import TableCopy
from regatta.replication.offers import Offers
from regatta.replication.sending import ChangeStream
from regatta.replication.throttle import Throttle
from regatta.storage.table_meta import Upstream
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.revisions import newest_revision
from tests.unit.cluster.replica.nodes import TABLE
from tests.unit.tables.staging.scene import observe


def revision_of(engine):
    return newest_revision(observe(engine).table)


class Link:
    """Replicates the table from one engine to another, a step at a time."""

    def __init__(self, leader, follower, cluster):
        self.leader, self.follower, self._cluster = leader, follower, cluster
        self._offers, self._replica = Offers(leader, None, 0), follower.tables.intact[TABLE]

    async def stream(self):
        """Apply the leader's log up to its end, or up to a swap."""
        request = FollowRequest(knows_added_ttls=True, knows_key_spaces=True)
        position = request.positions.add(table=TABLE, revision=revision_of(self.follower))
        position.incarnation = observe(self.follower).table.incarnation
        stream = ChangeStream(self.leader, self._offers, request, bool, lambda _: Clearance.ALL)
        responses = stream.responses()
        async for response in responses:
            for batch in response.batches:
                upstream = Upstream(self._cluster, batch.revision, batch.checksum)
                command = upstream_command(Command.REPLICATED, upstream, batch.previous)
                command.MergeFromString(batch.entries)
                await self.follower.change(self._replica, command)
            if response.ends or revision_of(self.follower) == revision_of(self.leader):
                await responses.aclose()

    def chunks(self, request):
        return TableSender(self.leader, self._offers, request, Clearance.ALL).chunks()

    def copier(self, delay_s=0):
        """Return a function that makes one attempt at a copy, as a follower's node does."""
        node = Mock(
            options=Mock(copies_max=1, copy_bytes_per_s=0),
            connected=AsyncMock(),
            tables={TABLE: FollowedTable(self.follower, TABLE, lambda: None)},
            follows_go_regatta=False,
            link=Mock(copy=self.chunks, locate=AsyncMock(return_value=TablePosition())),
            path=[self._cluster],
            delay_of=lambda _: delay_s,
        )
        copier = Copier(self.follower, node)
        return lambda: copier.copy(self._replica, TABLE)

    async def copy(self, throttle=None, *, stops_at_swap=True):
        copy = TableCopy(self.follower, self._replica, TABLE, self._cluster)
        last = await copy.stage(self.chunks, throttle or Throttle(0), stops_at_swap=stops_at_swap)
        await copy.finish(last)
