"""Responds to the requests of other replicas, and of `regatta replicas`."""

import asyncio
import logging
import math
import secrets
from collections.abc import Callable
from functools import partial

from regatta.base import clock, limits
from regatta.base.errors import FailedPrecondition, InvalidArgument, RegattaError, Unavailable
from regatta.cluster.members import Reconciler, member_changes
from regatta.cluster.members.members_record import Record, find
from regatta.config.settings import ReplicaSet
from regatta.pb.members_pb2 import Member, Members
from regatta.pb.peer_pb2 import Handshake, ReplicaSetRequest, ReplicaSetResponse

logger = logging.getLogger("regatta.members")


class ReplicaSetResponder:
    """One node's side of the requests, from its start until it stops."""

    def __init__(self, replicas: ReplicaSet) -> None:
        """Respond as a node that has data but is not running, until the attributes change."""
        self.has_data = True  # if not, the node waits for a cluster
        self.may_create = False  # `regatta replicas init` has told it to create the cluster
        self.reconciler: Reconciler | None = None  # set once the node runs as a member
        self._replicas = replicas
        self._process_id = secrets.token_bytes(16)
        self._changing = asyncio.Lock()
        self._limit, self._limit_until_s = 0, -math.inf

    async def respond(self, handshake: Handshake) -> ReplicaSetResponse:
        """Carry out the request in *handshake*, and return the state afterwards."""
        own, request = self._replicas, handshake.request
        if (handshake.cluster_id, request.cluster_name) != (own.cluster_id, own.cluster_name):
            return ReplicaSetResponse(
                problem=f'the node belongs to cluster "{own.cluster_name}" with id {own.cluster_id}'
            )
        problem = ""
        try:
            if request.kind == ReplicaSetRequest.INIT:
                self._init(request)
            elif request.kind == ReplicaSetRequest.JOIN:
                await self._change(partial(self._admitted, request.node_id, request.address))
                logger.info("added node %d at %s", request.node_id, request.address)
            elif request.kind == ReplicaSetRequest.SCALE:
                await self._scale(request)
        except RegattaError as error:
            problem = str(error)
        record = self.reconciler.record if self.reconciler else Record()
        return ReplicaSetResponse(
            state=self._state,
            problem=problem,
            process_id=self._process_id,
            members_as_of=record.index,
            members=record.members,
            replicas=self._join_limit,
        )

    @property
    def _state(self) -> "ReplicaSetResponse.State":
        if self.reconciler is not None:
            return ReplicaSetResponse.RUNNING
        return ReplicaSetResponse.WAITING if self.has_data else ReplicaSetResponse.EMPTY

    @property
    def _join_limit(self) -> int:
        """The lowest ordinal that must not join, or 0 if all may."""
        return self._limit if clock.monotonic() < self._limit_until_s else 0

    def _init(self, request: ReplicaSetRequest) -> None:
        if self.has_data or request.process_id != self._process_id:
            raise FailedPrecondition("the node has data, or has restarted since it was checked")
        self.may_create = True

    async def _scale(self, request: ReplicaSetRequest) -> None:
        if not request.replicas:
            raise InvalidArgument("replicas must be at least 1")
        self._limit = request.replicas
        if request.blocks_joins:
            self._limit_until_s = clock.monotonic() + limits.join_block_s
        if self.reconciler is None:
            return
        excess = members_from(self.reconciler.record.members, self._replicas, request.replicas)
        if any(member.role != Member.LEAVING for member in excess):
            await self._change(partial(self._shrunk, request.replicas))

    async def _change(self, edit: Callable[[Reconciler, Members], Members]) -> None:
        """Change the members. Only one request at a time may wait for that."""
        if self.reconciler is None:
            raise Unavailable("the node is not running as a member yet")
        if self._changing.locked():
            raise Unavailable("another membership change is in progress")
        try:
            async with self._changing, asyncio.timeout(limits.member_change_s_max):
                await self.reconciler.change(partial(edit, self.reconciler))
        except TimeoutError:
            raise Unavailable("the membership change has timed out") from None

    def _admitted(
        self, node: int, address: str, reconciler: Reconciler, members: Members
    ) -> Members:
        """Return the members with a new node at *address*.

        A repeated request fails, because its sender may have lost its disk again in between.
        """
        ordinal = self._replicas.ordinal_of(address)
        if ordinal is None:
            raise InvalidArgument("the address does not match this node's --raft.address-pattern")
        if 0 < self._join_limit <= ordinal:
            raise FailedPrecondition(scaled_down(self._join_limit))
        old = member_changes.member_at(members, address)
        if old is None:
            return member_changes.add(members, node, address)
        if find(members, node) is not None:
            raise FailedPrecondition(f"node {node} is a member already")
        if reconciler.is_reachable(old.id):
            raise FailedPrecondition(f"node {old.id} is still running at this address")
        changed = member_changes.replace(members, old.id, node, address)
        if find(changed, old.replaces) is not None:  # the earlier replacement is unfinished
            member_changes.get_member(changed, node).replaces = old.replaces
            member_changes.get_member(changed, old.id).replaces = 0
        return changed

    def _shrunk(self, count: int, reconciler: Reconciler, members: Members) -> Members:
        """Return the members with those from ordinal *count* on leaving."""
        changed = member_changes.copy_of(members)
        for member in members_from(changed, self._replicas, count):
            member.role, member.replaces = Member.LEAVING, 0
        if not member_changes.voters_of(changed):
            raise FailedPrecondition("none of the remaining replicas is a voter")
        member_changes.check_quorum(changed, reconciler.is_reachable)
        return changed


def members_from(members: Members, replicas: ReplicaSet, ordinal: int) -> list[Member]:
    """Return the members with at least *ordinal*. Members outside the replica set have none."""
    addresses = set(map(str, replicas.addresses[ordinal:]))
    return [member for member in members.members if member.address in addresses]


def scaled_down(count: int) -> str:
    """Return why a node with a higher ordinal cannot join."""
    return (
        f"the cluster was scaled down to {count}: this node joins after `regatta replicas scale "
        f"COUNT` with a higher number, or after {limits.join_block_s / 60:.0f} minutes"
    )
