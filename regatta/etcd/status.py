"""The services that describe the cluster, and the one that authenticates clients."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping

from regatta.base.errors import FailedPrecondition, Unavailable, Unimplemented
from regatta.base.threads import in_background
from regatta.etcd import errors
from regatta.etcd.alarms import SpaceAlarm
from regatta.etcd.callers import WRITE, Authenticator, Caller
from regatta.etcd.figures import size_of
from regatta.etcd.health import Health
from regatta.etcd.key_space import KeySpace, waiting
from regatta.etcd.pb import rpc_pb2
from regatta.etcd.pb.rpc_pb2 import (
    AlarmMember,
    AlarmRequest,
    AlarmResponse,
    AuthenticateRequest,
    AuthenticateResponse,
    AuthStatusRequest,
    AuthStatusResponse,
    DefragmentRequest,
    DefragmentResponse,
    MemberListRequest,
    MemberListResponse,
    SnapshotRequest,
    SnapshotResponse,
    StatusRequest,
    StatusResponse,
)
from regatta.etcd.snapshots import snapshot_of
from regatta.etcd.validation import NO_END
from regatta.pb.members_pb2 import Member
from regatta.server.api.service import Method

VERSION = "3.7.0"  # of the API; clients choose their requests by it

ACL_FILE = "edit the ACL file (--api.access-filename)"
# What to do instead of the calls for operators, by service or by method.
INSTEAD = {
    "/etcdserverpb.Cluster/MemberAdd": "run `regatta members add ID HOST:PORT`",
    "/etcdserverpb.Cluster/MemberRemove": "run `regatta members remove ID`",
    "/etcdserverpb.Cluster/MemberUpdate": "restart the node with a new --raft.address",
    "/etcdserverpb.Cluster/MemberPromote": "run `regatta members promote ID`",
    "/etcdserverpb.Maintenance/Hash": "run `regatta hash`",
    "/etcdserverpb.Maintenance/HashKV": "run `regatta hash`",
    "/etcdserverpb.Maintenance/MoveLeader": "run `regatta members transfer ID`",
    "/etcdserverpb.Maintenance/Downgrade": "run `regatta backup` and `regatta restore`",
    "/etcdserverpb.Auth": ACL_FILE,
}


def not_served(path: str) -> str | None:
    """Return the error message for a method that is for etcd's operators, or None for another."""
    service, _, method = path.rpartition("/")
    instead = INSTEAD.get(path) or INSTEAD.get(service)
    return instead and f"Regatta does not support {method}: {instead}"


class EtcdStatus:
    """Handlers of etcdserverpb.Cluster, Maintenance and Auth."""

    def __init__(
        self,
        space: KeySpace,
        own: Member,
        authenticator: Authenticator,
        api: Mapping[bytes, Method],
    ) -> None:
        """*own* describes this node, and *api* has the methods of its API port."""
        self._space, self.own, self._authenticator, self._api = space, own, authenticator, api
        self.health, self.space_alarm = Health(space, self._is_learner), SpaceAlarm(space)
        self.render_metrics: Callable[[str], tuple[bytes, str]] | None = None
        self._rendering = asyncio.Lock()

    async def member_list(self, request: MemberListRequest, caller: Caller) -> MemberListResponse:
        """List the members. Only those that serve this key space have a client URL."""
        await self._space.open()
        if request.linearizable:
            async with waiting():
                await self._space.engine.tables.refresh()
        response = MemberListResponse(header=self._space.header(0))
        for member in self._members():
            serves = member.etcd_url and member.etcd_table == self._space.name
            response.members.add(
                ID=member.id,
                name=member.name or f"node-{member.id}",
                peerURLs=[f"http://{member.address}"] if member.address else [],
                clientURLs=[member.etcd_url] if serves else [],
                isLearner=member.role == Member.LEARNER,
            )
        return response

    def _members(self) -> list[Member]:
        reconciler = self._space.engine.peers.reconciler
        members = [Member(id=self.own.id)] if reconciler is None else reconciler.members
        own = Member()
        own.CopyFrom(self.own)  # the catalogue may not have its present URL yet
        own.role = next((member.role for member in members if member.id == own.id), Member.LEARNER)
        return [own if member.id == own.id else member for member in members]

    async def status(self, request: StatusRequest, caller: Caller) -> StatusResponse:
        """Return this node's state of the table."""
        space = self._space
        replica = await space.open()
        table = space.state()
        size = size_of(table) if caller.context.may_measure(space.name) else 0
        problems = [space.engine.status.failure, replica.failure]
        if self.space_alarm.is_raised(table):
            problems.append(f"memberID:{self.own.id} alarm:NOSPACE ")
        return StatusResponse(
            header=space.header(table.meta.key_space.changed),
            version=VERSION,
            storageVersion=VERSION,
            dbSize=size,
            dbSizeInUse=size,
            dbSizeQuota=table.meta.options.quota_bytes,
            leader=space.leader,
            raftIndex=max(replica.core.committed, table.applied_index),
            raftTerm=space.term,
            raftAppliedIndex=table.applied_index,
            errors=filter(None, [*problems, "" if space.has_leader else errors.NO_LEADER]),
            isLearner=self._is_learner(),
        )

    def _is_learner(self) -> bool:
        return any(
            member.id == self.own.id and member.role == Member.LEARNER for member in self._members()
        )

    async def alarm(self, request: AlarmRequest, caller: Caller) -> AlarmResponse:
        """List this node's alarms, or disarm them. An alarm whose cause persists stays raised."""
        if request.action not in (AlarmRequest.GET, AlarmRequest.DEACTIVATE):
            raise Unimplemented("Regatta raises alarms by itself: see `regatta status`")
        await self._space.open()
        table, response = self._space.state(), AlarmResponse(header=self._space.header())
        if request.action == AlarmRequest.DEACTIVATE:
            caller.require(WRITE, NO_END, NO_END)
            if request.alarm != rpc_pb2.NOSPACE:
                return response
        if self.space_alarm.is_raised(table):
            response.alarms.append(AlarmMember(memberID=self.own.id, alarm=rpc_pb2.NOSPACE))
        if request.action == AlarmRequest.DEACTIVATE:
            self.space_alarm.disarm(table)
        return response

    async def defragment(self, request: DefragmentRequest, caller: Caller) -> DefragmentResponse:
        """Do nothing: the size that is reported has no free pages."""
        await self._space.open()
        return DefragmentResponse(header=self._space.header())

    def snapshot(
        self, request: SnapshotRequest, caller: Caller
    ) -> AsyncGenerator[SnapshotResponse]:
        """Stream a backup of the table."""
        return snapshot_of(self._space, self._api, caller, VERSION)

    async def authenticate(
        self, request: AuthenticateRequest, caller: Caller
    ) -> AuthenticateResponse:
        """Return the token for further requests, which stands for the subject's own."""
        if not self._authenticator.is_enabled:
            raise FailedPrecondition(errors.AUTHENTICATION_OFF)
        token = self._authenticator.log_in(request.name, request.password)
        return AuthenticateResponse(header=self._space.header(0), token=token)

    async def auth_status(self, request: AuthStatusRequest, caller: Caller) -> AuthStatusResponse:
        """Return whether clients must authenticate."""
        await self._space.open()
        is_enabled = self._authenticator.is_enabled
        header = self._space.header(0 if is_enabled else None)  # the client may be anybody
        return AuthStatusResponse(header=header, enabled=is_enabled, authRevision=1)

    async def metrics(self, accept: str) -> tuple[bytes, str]:
        """Return the metrics in the format of an Accept header, and the content type."""
        if self.render_metrics is None:
            raise Unavailable("the node is starting: retry")
        async with self._rendering:  # any client may ask for them
            return await in_background(self.render_metrics, accept)
