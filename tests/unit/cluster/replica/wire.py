"""Transfers a snapshot between two engines without a socket."""

from collections.abc import Awaitable, Callable
from pathlib import Path

from regatta.pb.peer_pb2 import ChunkRequest
from tests.unit.cluster.replica.neighbours import Neighbours

Ask = Callable[[int, bytes], Awaitable[bytes]]


class Wire(Neighbours):
    """Two nodes whose requests to each other can be intercepted with *on_question*."""

    def __init__(self, root: Path) -> None:
        super().__init__(root, (1, 2))
        self.asked: list[ChunkRequest] = []
        self.on_question: Callable[[int, bytes, Ask], Awaitable[bytes]] | None = None

    async def _ask(self, node: int, question: bytes) -> bytes:
        self.asked.append(ChunkRequest.FromString(question))
        if self.on_question is None:
            return await super()._ask(node, question)
        return await self.on_question(node, question, super()._ask)
