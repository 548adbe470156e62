"""Adds, removes and lists cluster members."""

from __future__ import annotations

import math

from google.protobuf.message import Message

from regatta_client import pb
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.cluster import MemberStatus, Repaired, to_member_status

Members = list[MemberStatus]


class AsyncMembership:
    """Cluster membership, for administrators. A change is applied to the tables one by one.

    Each change returns the resulting members. Raises FailedPrecondition if a change would break the
    quorum or the node is standalone, and NotFound if there is no such member.
    """

    def __init__(self, nodes: AsyncNodes) -> None:
        self._nodes = nodes

    async def add(self, id: int, address: str, *, learner: bool = False) -> Members:
        """Add a node whose Raft address is host:port. A learner never votes."""
        return await self._change(
            "Add", pb.AddMemberRequest(id=id, address=address, learner=learner)
        )

    async def remove(self, id: int) -> Members:
        """Remove a node permanently, or cancel its addition."""
        return await self._change("Remove", pb.RemoveMemberRequest(id=id))

    async def replace(self, id: int, new_id: int, new_address: str) -> Members:
        """Replace member *id* with a new node whose Raft address is host:port."""
        request = pb.ReplaceMemberRequest(id=id, new_id=new_id, new_address=new_address)
        return await self._change("Replace", request)

    async def promote(self, id: int) -> Members:
        """Turn a learner, or a member that was about to leave, into a voter."""
        return await self._change("Promote", pb.PromoteMemberRequest(id=id))

    async def drain(self, id: int, *, undo: bool = False) -> Members:
        """Move the leadership of all tables off a node, until this is called with *undo*."""
        return await self._change("Drain", pb.DrainMemberRequest(id=id, undo=undo))

    async def transfer(self, id: int, table: str = "") -> int:
        """Make a node the leader of one table or of all; return how many are transferred."""
        response = await self._nodes.call(
            "/regatta.v1.Members/Transfer",
            pb.TransferRequest(id=id, table=table),
            pb.TransferResponse,
        )
        return response.table_count

    async def repair(self, id: int, table: str | bytes, *, timeout_s: float = math.inf) -> Repaired:
        """Replace a node's replica of a table, if it differs from a majority of the voters.

        The node's history of the table then starts over. Raises FailedPrecondition if there is no
        majority, or if another node differs instead. The repair continues after a timeout, and the
        call is safe to repeat.
        """
        response = await self._nodes.call(
            "/regatta.v1.Members/Repair",
            pb.RepairRequest(id=id, table=table.encode() if isinstance(table, str) else table),
            pb.RepairResponse,
            timeout_s=timeout_s,
        )
        return Repaired(response.is_replaced, tuple(response.equal_to))

    async def list(self) -> Members:
        """Return all members, and the progress of membership changes across the tables."""
        return await self._change("List", pb.ListMembersRequest(), is_read=True)

    async def _change(self, method: str, request: Message, *, is_read: bool = False) -> Members:
        path = f"/regatta.v1.Members/{method}"
        response = await self._nodes.call(path, request, pb.MembersResponse, is_read=is_read)
        return [to_member_status(member) for member in response.members]
