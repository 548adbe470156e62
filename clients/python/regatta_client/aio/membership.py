"""Nodes are taken into a cluster and out of it here."""

from __future__ import annotations

from google.protobuf.message import Message

from regatta_client import pb
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.cluster import MemberStatus, to_member_status

Members = list[MemberStatus]


class AsyncMembership:
    """The members of a cluster, for who may administer it. Tables follow a change one by one.

    Each change returns all members as they are then. Raises FailedPrecondition for what would end
    the quorum, and where a node is alone; NotFound if there is no such member.
    """

    def __init__(self, nodes: AsyncNodes) -> None:
        self._nodes = nodes

    async def add(self, id: int, address: str, *, learner: bool = False) -> Members:
        """Take a node in, which others call at host:port. A learner never votes."""
        return await self._change(
            "Add", pb.AddMemberRequest(id=id, address=address, learner=learner)
        )

    async def remove(self, id: int) -> Members:
        """Take a node out for ever, or give up adding it."""
        return await self._change("Remove", pb.RemoveMemberRequest(id=id))

    async def replace(self, id: int, new_id: int, new_address: str) -> Members:
        """Have a new node, which others call at host:port, take the place of another one."""
        request = pb.ReplaceMemberRequest(id=id, new_id=new_id, new_address=new_address)
        return await self._change("Replace", request)

    async def promote(self, id: int) -> Members:
        """Have a node vote that learns, or that was about to leave."""
        return await self._change("Promote", pb.PromoteMemberRequest(id=id))

    async def drain(self, id: int, *, undo: bool = False) -> Members:
        """Have others lead all tables until the node is taken back, which *undo* does."""
        return await self._change("Drain", pb.DrainMemberRequest(id=id, undo=undo))

    async def transfer(self, id: int, table: str = "") -> int:
        """Have a node lead a table, or all; return how many are handed over."""
        answer = await self._nodes.call(
            "/regatta.v1.Members/Transfer",
            pb.TransferRequest(id=id, table=table),
            pb.TransferResponse,
        )
        return answer.table_count

    async def list(self) -> Members:
        """Return all members, and how far the tables have followed."""
        return await self._change("List", pb.ListMembersRequest(), is_read=True)

    async def _change(self, method: str, request: Message, *, is_read: bool = False) -> Members:
        path = f"/regatta.v1.Members/{method}"
        answer = await self._nodes.call(path, request, pb.MembersResponse, is_read=is_read)
        return [to_member_status(member) for member in answer.members]
