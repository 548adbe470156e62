# Generated from aio/membership.py by `make python-client`. Do not edit.
"""Adds, removes and lists cluster members."""

from __future__ import annotations

import math

from google.protobuf.message import Message

from regatta_client import pb
from regatta_client.blocking.nodes import Nodes
from regatta_client.cluster import MemberStatus, Repaired, to_member_status

Members = list[MemberStatus]


class Membership:
    """Cluster membership, for administrators. A change is applied to the tables one by one.

    Each change returns the resulting members. Raises FailedPrecondition if a change would break the
    quorum or the node is standalone, and NotFound if there is no such member.
    """

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes

    def add(self, id: int, address: str, *, learner: bool = False) -> Members:
        """Add a node whose Raft address is host:port. A learner never votes."""
        return self._change("Add", pb.AddMemberRequest(id=id, address=address, learner=learner))

    def remove(self, id: int) -> Members:
        """Remove a node permanently, or cancel its addition."""
        return self._change("Remove", pb.RemoveMemberRequest(id=id))

    def replace(self, id: int, new_id: int, new_address: str) -> Members:
        """Replace member *id* with a new node whose Raft address is host:port."""
        request = pb.ReplaceMemberRequest(id=id, new_id=new_id, new_address=new_address)
        return self._change("Replace", request)

    def promote(self, id: int) -> Members:
        """Turn a learner, or a member that was about to leave, into a voter."""
        return self._change("Promote", pb.PromoteMemberRequest(id=id))

    def drain(self, id: int, *, undo: bool = False) -> Members:
        """Move the leadership of all tables off a node, until this is called with *undo*."""
        return self._change("Drain", pb.DrainMemberRequest(id=id, undo=undo))

    def transfer(self, id: int, table: str = "") -> int:
        """Make a node the leader of one table or of all; return how many are transferred."""
        response = self._nodes.call(
            "/regatta.v1.Members/Transfer",
            pb.TransferRequest(id=id, table=table),
            pb.TransferResponse,
        )
        return response.table_count

    def repair(self, id: int, table: str | bytes, *, timeout_s: float = math.inf) -> Repaired:
        """Replace a node's replica of a table, if it differs from a majority of the voters.

        The node's history of the table then starts over. Raises FailedPrecondition if there is no
        majority, or if another node differs instead. The repair continues after a timeout, and the
        call is safe to repeat.
        """
        response = self._nodes.call(
            "/regatta.v1.Members/Repair",
            pb.RepairRequest(id=id, table=table.encode() if isinstance(table, str) else table),
            pb.RepairResponse,
            timeout_s=timeout_s,
        )
        return Repaired(response.is_replaced, tuple(response.equal_to))

    def list(self) -> Members:
        """Return all members, and the progress of membership changes across the tables."""
        return self._change("List", pb.ListMembersRequest(), is_read=True)

    def _change(self, method: str, request: Message, *, is_read: bool = False) -> Members:
        path = f"/regatta.v1.Members/{method}"
        response = self._nodes.call(path, request, pb.MembersResponse, is_read=is_read)
        return [to_member_status(member) for member in response.members]
