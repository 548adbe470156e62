"""The services that describe the cluster, and the one that authenticates clients."""

import asyncio

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, RegattaError, Unimplemented
from regatta.etcd import errors
from regatta.etcd.callers import Authenticator, Caller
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
    MemberListRequest,
    MemberListResponse,
    StatusRequest,
    StatusResponse,
)
from regatta.pb.members_pb2 import Member

VERSION = "3.7.0"  # of the API; clients choose their requests by it

ACL_FILE = "edit the ACL file (--api.access-filename)"
# What to do instead of the calls for operators, by service or by method.
INSTEAD = {
    "/etcdserverpb.Cluster/MemberAdd": "run `regatta members add`",
    "/etcdserverpb.Cluster/MemberRemove": "run `regatta members remove`",
    "/etcdserverpb.Cluster/MemberUpdate": "restart the node with a new --raft.address",
    "/etcdserverpb.Cluster/MemberPromote": "run `regatta members promote`",
    "/etcdserverpb.Maintenance/Defragment": "free pages are reused; see `regatta compact`",
    "/etcdserverpb.Maintenance/Hash": "run `regatta hash`",
    "/etcdserverpb.Maintenance/HashKV": "run `regatta hash`",
    "/etcdserverpb.Maintenance/Snapshot": "run `regatta backup`",
    "/etcdserverpb.Maintenance/MoveLeader": "run `regatta members transfer`",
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

    def __init__(self, space: KeySpace, own: Member, authenticator: Authenticator) -> None:
        """*own* describes this node."""
        self._space, self.own, self._authenticator = space, own, authenticator

    async def member_list(self, request: MemberListRequest, caller: Caller) -> MemberListResponse:
        """List the members. Only those that serve this key space have a client URL."""
        await self._space.open()
        if request.linearizable:
            async with waiting():
                await self._space.engine.tables.refresh()
        response = MemberListResponse(header=self._space.header(0))
        for one in self._members():
            serves = one.etcd_url and one.etcd_table == self._space.name
            response.members.add(
                ID=one.id,
                name=one.name or f"node-{one.id}",
                peerURLs=[f"http://{one.address}"] if one.address else [],
                clientURLs=[one.etcd_url] if serves else [],
                isLearner=one.role == Member.LEARNER,
            )
        return response

    def _members(self) -> list[Member]:
        reconciler = self._space.engine.peers.reconciler
        members = [Member(id=self.own.id)] if reconciler is None else reconciler.members
        own = Member()
        own.CopyFrom(self.own)  # the catalogue may not have its present URL yet
        own.role = next((one.role for one in members if one.id == own.id), Member.LEARNER)
        return [own if one.id == own.id else one for one in members]

    async def status(self, request: StatusRequest, caller: Caller) -> StatusResponse:
        """Return this node's state of the table."""
        space = self._space
        replica = await space.open()
        table = space.state()
        size = (
            table.byte_count + table.era.byte_count if caller.context.may_measure(space.name) else 0
        )
        problems = [space.engine.status.failure, replica.failure]
        return StatusResponse(
            header=space.header(table.meta.key_space.changed),
            version=VERSION,
            storageVersion=VERSION,
            dbSize=size,
            dbSizeInUse=size,
            leader=space.leader,
            raftIndex=max(replica.core.committed, table.applied_index),
            raftTerm=space.term,
            raftAppliedIndex=table.applied_index,
            errors=filter(None, [*problems, "" if space.has_leader else errors.NO_LEADER]),
            isLearner=any(
                one.id == self.own.id and one.role == Member.LEARNER for one in self._members()
            ),
        )

    async def alarm(self, request: AlarmRequest, caller: Caller) -> AlarmResponse:
        """List this node's alarms, which end by themselves."""
        if request.action != AlarmRequest.GET:
            raise Unimplemented("Regatta raises and clears alarms by itself: see `regatta status`")
        await self._space.open()
        response = AlarmResponse(header=self._space.header())
        if self._space.engine.status.is_disk_full:
            response.alarms.append(AlarmMember(memberID=self.own.id, alarm=rpc_pb2.NOSPACE))
        return response

    async def authenticate(
        self, request: AuthenticateRequest, caller: Caller
    ) -> AuthenticateResponse:
        """Return the token for further requests, which is the subject's own."""
        if not self._authenticator.is_enabled:
            raise FailedPrecondition(errors.AUTHENTICATION_OFF)
        token = self._authenticator.log_in(request.name, request.password)
        return AuthenticateResponse(header=self._space.header(0), token=token)

    async def auth_status(self, request: AuthStatusRequest, caller: Caller) -> AuthStatusResponse:
        """Return whether clients must authenticate."""
        await self._space.open()
        is_enabled = self._authenticator.is_enabled
        return AuthStatusResponse(header=self._space.header(), enabled=is_enabled, authRevision=1)

    async def problem(self, *, serializable: bool) -> str:
        """Return why this node cannot serve a read now, or "" if it can."""
        try:
            async with asyncio.timeout(limits.read_timeout_s):
                if not (serializable or self._space.has_leader):
                    return "RAFT NO LEADER"
                await self._space.catch_up(serializable=serializable)
        except (RegattaError, TimeoutError) as error:
            return f"RANGE ERROR:{str(error) or errors.TIMED_OUT}"
        return ""
