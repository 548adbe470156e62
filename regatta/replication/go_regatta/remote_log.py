"""Reads the log of a table from Go Regatta."""

import zlib
from contextlib import aclosing

from regatta.base import limits
from regatta.base.errors import DataLoss, ResourceExhausted, Unavailable
from regatta.pb.replication_pb2 import ReplicateCommand, ReplicateRequest, ReplicateResponse
from regatta.replication.leader_connection import LeaderConnection

REPLICATE = "/replication.v1.Log/Replicate"
# In Go Regatta, an unwritten table has index 0; here, revision 0 means that no copy exists yet.
# The first entry of a log only adds a member, so its index can stand for an empty table.
EMPTY_REVISION = 1


async def read_from(link: LeaderConnection, name: bytes, index: int) -> ReplicateResponse:
    """Return the first response with the entries from *index* on. Raises RegattaError.

    It has no entries if the leader has none, or if they are too large to be sent or received.
    """
    request = ReplicateRequest(table=name, leader_index=index)
    # Go Regatta rejects a request without a deadline.
    responses = link.stream(REPLICATE, request, ReplicateResponse, limits.leader_silence_s_max)
    async with aclosing(responses):
        try:
            first = await anext(responses, None)
        except ResourceExhausted:  # the entries exceed the size limit of a message
            return ReplicateResponse(leader_index=index)
        if first is None:
            raise Unavailable("the leader cannot read its log")
        entries = first.commands_response.commands
        if entries and entries[-1].leader_index - entries[0].leader_index != len(entries) - 1:
            raise DataLoss("the leader skipped log entries")
        if entries and entries[0].leader_index != index:
            raise DataLoss("the leader sent log entries other than the requested ones")
        if index + len(entries) > first.leader_index:
            await anext(responses, None)  # the leader would log a cancelled request
        return first


def checksum_of(entry: ReplicateCommand) -> int:
    """Return a nonzero checksum that distinguishes entries with the same index."""
    return zlib.crc32(entry.command.SerializeToString()) or 1
