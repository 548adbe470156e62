"""An in-process cluster whose nodes exchange messages without sockets."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from regatta.cluster.members.members_record import Record
from regatta.cluster.peer import identity
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.pb.members_pb2 import MEMBERS, Member
from regatta.raft import Message, decode_message, encode_message
from regatta.storage.opening import Stores, open_stores
from regatta.tables.engine import Engine

TICK_S = 0.01


class Neighbours:
    """The running nodes, by id."""

    def __init__(self, root: Path, nodes: Sequence[int]) -> None:
        """*nodes* are the cluster's members. Each gets a directory under *root*."""
        self.engines: dict[int, Engine] = {}
        self.failures: list[str] = []
        self.deaf: set[int] = set()  # nodes that can send but not receive
        self.delays_s: dict[int, float] = {}  # by message type
        self.sent: Counter[int] = Counter()  # message counts by type
        self._root = root
        self._cluster = ClusterConfig(tuple(sorted(nodes)), TICK_S, can_grow=True)
        self._stores: list[Stores] = []

    async def start(self, *nodes: int) -> None:
        """Start nodes, and return when they would serve clients."""
        for node in nodes:
            self._open(node)
        for node in nodes:
            await self.engines[node].peers.wait_for_transfers(lambda _: None)
            await self.engines[node].peers.catch_up()

    def _open(self, node: int) -> None:
        place = self._root / str(node)
        stores = open_stores(place / "raft", place / f"state-machine-1-{node}")
        self._stores.append(stores)
        cluster = replace(self._cluster, joins=node not in self._cluster.nodes)
        engine = Engine(stores, node, self.failures.append, cluster=cluster)
        engine.attach(asyncio.get_running_loop())
        own = Member(id=node, directory_id=stores.node_id, features=identity.features)

        def send(group: int, message: Message) -> None:
            loop = asyncio.get_running_loop()
            if delay_s := self.delays_s.get(message.type):
                loop.call_later(delay_s, self._carry, engine, group, message)
            else:
                loop.call_soon(self._carry, engine, group, message)

        engine.peers.join(send, bool, self._ask, ids_of, own, MEMBERS)
        for other, there in self.engines.items():
            for one, met in ((engine, there), (there, engine)):
                assert one.peers.reconciler is not None
                assert met.peers.reconciler is not None
                one.peers.reconciler.announce(met.peers.reconciler.own)
            there.peers.on_connected(node)
            engine.peers.on_connected(other)
        self.engines[node] = engine

    def _carry(self, sender: Engine, group: int, message: Message) -> None:
        self.sent[message.type] += 1
        if message.to in self.deaf:
            return
        if message.to in self.engines:
            self.engines[message.to].peers.on_messages(
                [(group, decode_message(encode_message(message)))]
            )
        else:
            sender.peers.on_lost_message(group, message)

    async def _ask(self, node: int, question: bytes) -> bytes:
        if node not in self.engines:
            raise ConnectionError(f"node {node} is not running")
        return await self.engines[node].peers.respond(question)

    async def close(self) -> None:
        """Stop all nodes at once."""
        await asyncio.gather(*[engine.close() for engine in self.engines.values()])
        for stores in self._stores:
            stores.close()


def ids_of(record: Record) -> list[int]:
    """Return the member ids."""
    return [member.id for member in record.members.members]
