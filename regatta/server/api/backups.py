"""The service maintenance.v1.Maintenance, which backs up and restores tables."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, ClassVar

from regatta.base import clock, limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    InvalidArgument,
    Reason,
    ResourceExhausted,
    Unavailable,
    table_not_found,
    table_read_only,
)
from regatta.pb.maintenance_pb2 import (
    DESCRIPTOR,
    BackupRequest,
    PrepareBackupRequest,
    PrepareBackupResponse,
    RecordBackupRequest,
    RecordBackupResponse,
    ResetRequest,
    ResetResponse,
    RestoreMessage,
    RestoreResponse,
)
from regatta.pb.members_pb2 import LAST_BACKUP
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.server.api.call_context import Context
from regatta.server.api.cluster import visible_tables
from regatta.server.api.service import Policy
from regatta.tables.backups.restoring import restore
from regatta.tables.backups.taking import hidden_restores, take
from regatta.tables.engine import Engine

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower


class Backups:
    """Handlers of maintenance.v1.Maintenance."""

    descriptor = DESCRIPTOR.services_by_name["Maintenance"]
    # A backup or restore has no default timeout, since its duration depends on the table.
    policies: ClassVar[Mapping[str, Policy]] = {
        "PrepareBackup": Policy(
            limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max
        ),
        "Backup": Policy(
            None,
            lambda request: limits.backup_frame_bytes,
            request_bytes_max=limits.short_request_bytes_max,
        ),
        "RecordBackup": Policy(
            limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max
        ),
        "Restore": Policy(None, decode=RestoreMessage.FromString),
        "Reset": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
    }

    def __init__(
        self,
        engine: Engine,
        raft_cluster_id: int,
        read_only: frozenset[bytes] = frozenset(),
        follower: "Follower | None" = None,
    ) -> None:
        """*read_only* names the tables that are filled from Kafka topics."""
        self._engine, self._read_only, self._follower = engine, read_only, follower
        self._raft_cluster_id, self._count = raft_cluster_id, 0

    @property
    def _cluster(self) -> bytes:
        """The cluster's id in backups. A promotion changes one part, and a recovery the other."""
        return self._engine.tables.cluster_id + self._raft_cluster_id.to_bytes(8)

    async def prepare_backup(
        self, request: PrepareBackupRequest, context: Context
    ) -> PrepareBackupResponse:
        """Identify the cluster, and list the tables that the caller may see."""
        engine, response = self._engine, PrepareBackupResponse()
        await engine.tables.look_up_all()  # a node that lags may not know all tables
        # A backup must also work with members of version 0.6, and on a full disk.
        with suppress(FailedPrecondition, ResourceExhausted):
            await engine.cluster_id()
            response.cluster = self._cluster
        response.lack = self._lack()
        response.restoring.extend(filter(context.may_see, hidden_restores(engine)))
        for table in visible_tables(await asyncio.to_thread(engine.status.tables), context):
            response.tables.add(name=table.name, data_bytes=table.data_bytes)
        return response

    def _lack(self) -> str:
        """Return why this node lacks tables of its leader cluster, or an empty string."""
        follower = self._follower
        if follower is None or follower.accepts_writes:
            return ""
        count = len(follower.missing_names)
        return follower.lack or (f"tables still to be created: {count}" if count else "")

    async def backup(
        self, request: BackupRequest, context: Context
    ) -> AsyncGenerator[SnapshotChunk]:
        """Stream a backup of a table in chunks."""
        await self._check_cluster(request.cluster)
        with self._slot():
            async for chunk in take(self._engine, request, context.clearance(request.table)):
                yield chunk

    async def _check_cluster(self, expected: bytes) -> None:
        """Raise Aborted unless this is the cluster at which a backup has begun, if it is given."""
        if expected not in (b"", self._cluster):
            try:
                async with asyncio.timeout(limits.backup_timeout_s):
                    await self._engine.tables.refresh()  # the id may have just been created
            except TimeoutError:
                raise Unavailable(
                    "cannot identify the cluster: it has no leader", reason=Reason.NO_LEADER
                ) from None
            if expected != self._cluster:
                raise Aborted(
                    "cluster: the backup began at another cluster: take it again",
                    reason=Reason.OTHER_CLUSTER,
                )

    async def record_backup(
        self, request: RecordBackupRequest, context: Context
    ) -> RecordBackupResponse:
        """Record that the caller has stored a backup of all tables."""
        self._engine.peers.require(
            LAST_BACKUP, "backups are only recorded once all nodes are upgraded"
        )
        await self._check_cluster(request.cluster)
        if lack := self._lack():
            raise Unavailable(f"the backup is incomplete: {lack}", reason=Reason.TABLE_NOT_READY)
        context.proposed = True
        await self._engine.tables.record_backup(int(clock.unix_time() * 1000))
        return RecordBackupResponse()

    async def restore(
        self, requests: AsyncIterator[RestoreMessage], context: Context
    ) -> RestoreResponse:
        """Replace a table with a backup."""
        first = await anext(requests, None)
        if first is None or first.WhichOneof("data") != "info":
            raise InvalidArgument("first message should contain info")
        if first.info.table in self._read_only:
            raise table_read_only()
        if self._follower is not None and not self._follower.is_local(first.info.table):
            raise FailedPrecondition(
                "this is a follower cluster: restore the table on the leader cluster",
                reason=Reason.NOT_LEADER_CLUSTER,
            )
        context.proposed = not first.info.asks
        with self._slot():
            return await restore(self._engine, first.info, requests, context.peer)

    async def reset(self, request: ResetRequest, context: Context) -> ResetResponse:
        """Replace this node's replicas with snapshots from other nodes."""
        if not (request.table or request.reset_all):
            raise InvalidArgument("table must be set")
        if not (request.reset_all or request.table in self._engine.tables):
            raise table_not_found()
        if self._engine.peers.is_alone:
            raise FailedPrecondition(
                "there is no other node to copy the tables from; "
                "to delete all keys, use regatta.v1.Maintenance/Reset"
            )
        only = b"" if request.reset_all else request.table
        await self._engine.peers.fetch_snapshots(context.peer, only)
        return ResetResponse()

    @contextmanager
    def _slot(self) -> Iterator[None]:
        if self._count >= limits.backups_at_once_max:
            raise ResourceExhausted(
                f"{self._count} backups or restores are already running on this node: retry later",
                reason=Reason.OVERLOADED,
            )
        self._count += 1
        try:
            yield
        finally:
            self._count -= 1
