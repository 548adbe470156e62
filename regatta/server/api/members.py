"""The service regatta.v1.Members, which adds nodes to the cluster and removes them."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import ClassVar

from regatta.base import limits
from regatta.base.errors import (
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Reason,
    table_not_found,
)
from regatta.cluster.members import Reconciler, member_changes
from regatta.pb import members_pb2
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    AddMemberRequest,
    DrainMemberRequest,
    ListMembersRequest,
    MembersResponse,
    MemberStatus,
    PromoteMemberRequest,
    RemoveMemberRequest,
    RepairRequest,
    RepairResponse,
    ReplaceMemberRequest,
    TransferRequest,
    TransferResponse,
)
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine

unfinished_named_max = 10  # unfinished tables that are listed by name

Change = Callable[[members_pb2.Members], members_pb2.Members]


class Members:
    """Handlers of regatta.v1.Members."""

    descriptor = DESCRIPTOR.services_by_name["Members"]
    policies: ClassVar[Mapping[str, Policy]] = {
        method: Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max)
        for method in ("List", "Add", "Remove", "Replace", "Promote", "Drain", "Transfer")
    } | {"Repair": Policy(None, request_bytes_max=limits.short_request_bytes_max)}

    def __init__(self, engine: Engine, own: members_pb2.Member) -> None:
        """*own* describes this node."""
        self._engine = engine
        self._own = own

    async def list(self, request: ListMembersRequest, context: Context) -> MembersResponse:
        """Return all members, and the progress of membership changes across the tables."""
        return self._listed()

    async def add(self, request: AddMemberRequest, context: Context) -> MembersResponse:
        """Add a node, which may be started before or after the request."""
        learns = bool(request.learner)
        change = partial(
            member_changes.add, node=request.id, address=request.address, learns=learns
        )
        return await self._change(change, context)

    async def remove(self, request: RemoveMemberRequest, context: Context) -> MembersResponse:
        """Remove a node permanently."""
        return await self._change(
            partial(member_changes.remove, node=request.id), context, shrinks=True
        )

    async def replace(self, request: ReplaceMemberRequest, context: Context) -> MembersResponse:
        """Add a node that takes over the votes of another, which is removed."""
        change = partial(
            member_changes.replace, old=request.id, new=request.new_id, address=request.new_address
        )
        return await self._change(change, context)

    async def promote(self, request: PromoteMemberRequest, context: Context) -> MembersResponse:
        """Make a node a voter."""
        return await self._change(partial(member_changes.promote, node=request.id), context)

    async def drain(self, request: DrainMemberRequest, context: Context) -> MembersResponse:
        """Move all leaders off a node and keep them off, or undo that."""
        change = partial(member_changes.drain, node=request.id, undo=request.undo)
        return await self._change(change, context)

    async def transfer(self, request: TransferRequest, context: Context) -> TransferResponse:
        """Make a node the leader of one table or of all tables."""
        reconciler = self._reconciler()
        member = next((member for member in reconciler.members if member.id == request.id), None)
        if member is None:
            raise not_a_member(request.id)
        if member.role != members_pb2.Member.VOTER or not reconciler.is_reachable(request.id):
            raise FailedPrecondition(
                f"node {request.id} cannot lead now: it is not a voter, or is unreachable"
            )
        if obstacle := reconciler.obstacle(request.id):
            raise FailedPrecondition(f"node {request.id} cannot lead now: {obstacle}")
        name = request.table.encode()
        if name and name not in self._engine.tables:
            raise table_not_found()
        return TransferResponse(table_count=self._engine.peers.transfer(request.id, name))

    async def repair(self, request: RepairRequest, context: Context) -> RepairResponse:
        """Have a node replace its replica of a table, if that differs from the majority."""
        peers = self._engine.peers
        if not request.table:
            raise InvalidArgument("table must be set")
        members = peers.reconciler.members if peers.reconciler is not None else [self._own]
        if all(member.id != request.id for member in members):
            raise not_a_member(request.id)
        if peers.repairs is None or peers.is_alone:
            raise FailedPrecondition(
                f"node {request.id} is the only member, so there is no other replica to repair it "
                "from: use `regatta restore` with a backup"
            )
        result = await peers.repairs.run(request.id, request.table, context.peer)
        return RepairResponse(is_replaced=result.is_replaced, equal_to=result.equal_to)

    def _reconciler(self) -> Reconciler:
        if self._engine.peers.reconciler is None:
            raise FailedPrecondition(
                "this node runs standalone: to let other nodes join it, start it with "
                f"--raft.initial-members={self._own.id}=<its address>"
            )
        return self._engine.peers.reconciler

    async def _change(
        self, change: Change, context: Context, *, shrinks: bool = False
    ) -> MembersResponse:
        reconciler = self._reconciler()

        def checked(members: members_pb2.Members) -> members_pb2.Members:
            changed = change(members)
            if shrinks and changed != members:
                member_changes.check_quorum(changed, reconciler.is_reachable)
            return changed

        context.proposed = True
        await reconciler.change(checked)
        return self._listed()

    def _listed(self) -> MembersResponse:
        reconciler, engine = self._engine.peers.reconciler, self._engine
        members = reconciler.members if reconciler is not None else [self._own]
        leaders = engine.status.leader_counts()
        ids = {member.id for member in members}
        response = MembersResponse()
        for member in members:
            groups = reconciler.unfinished(member.id) if reconciler is not None else []
            is_reachable = reconciler is None or reconciler.is_reachable(member.id)
            copied_bytes, copying_bytes = engine.status.transferred_bytes(member.id)
            status = MemberStatus(
                id=member.id,
                address=member.address,
                client_url=member.client_url,
                name=member.name,
                version=member.version,
                role=members_pb2.Member.Role.Name(member.role).lower(),
                replaces=member.replaces if member.replaces in ids else 0,
                is_there=is_reachable,
                table_count=len(engine.tables),
                unfinished_count=len(groups),
                unfinished=engine.status.names_of(groups[:unfinished_named_max]),
                led_count=leaders[member.id],
                copied_bytes=copied_bytes,
                copying_bytes=copying_bytes,
                is_drained=member.is_drained,
            )
            if member.id == engine.node:
                status.problem = problem_of(engine)
                status.disk_free_bytes, status.disk_bytes = disk_space_of(engine)
            if reconciler is not None and groups:
                status.waits_for = (
                    reconciler.waits_for(groups) if is_reachable else f"node {member.id}"
                )
            response.members.append(status)
        return response


def not_a_member(node: int) -> NotFound:
    """Return the error for a request that names an unknown node."""
    return NotFound(f"node {node} is not a member of this cluster", reason=Reason.MEMBER_NOT_FOUND)


def problem_of(engine: Engine) -> str:
    """Return why a serving node is not ready, in one line, or ""."""
    if engine.status.failure:
        return f"storage has failed: {engine.status.failure}"
    if engine.status.stall_reason:
        return f"writes are waiting: {engine.status.stall_reason}"
    return engine.status.lag if engine.peers.reconciler is not None else ""


def disk_space_of(engine: Engine) -> tuple[int, int]:
    """Return the free bytes and the size of the disk with the least free space."""
    return min(writer.environment.disk_bytes() for writer in engine.status.writers.values())
