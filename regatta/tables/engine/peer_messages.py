"""Handles messages and requests from other nodes, and catches up with those nodes."""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from google.protobuf.message import DecodeError

from regatta.base import effects, limits
from regatta.base.errors import (
    NO_FEATURE,
    DataLoss,
    FailedPrecondition,
    Reason,
    RegattaError,
    StartError,
    Unavailable,
)
from regatta.base.printable import client_name, table_name
from regatta.base.waiting import poll_until
from regatta.cluster.members import Reconciler
from regatta.cluster.members.members_record import Record, read as read_members
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.opening import check_members
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.table_commands import Encode
from regatta.pb.members_pb2 import DEADLINES, Member
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse, Handshake, NodeState
from regatta.raft import Message
from regatta.storage import META_GROUP, ReadSnapshot
from regatta.storage._env import Environment
from regatta.tables.consistency.comparer import Comparer
from regatta.tables.engine.local_tables import Tables
from regatta.tables.engine.repair_calls import Repairs
from regatta.tables.engine.replica_repair import Repairer
from regatta.tables.snapshots import Fetcher, Sender

log = logging.getLogger("regatta.engine")

transfers_poll_s = 0.1
time_wait_s, time_poll_s = 5.0, 0.01
FOR_REPORTS = ChunkRequest(for_reports=True).SerializeToString()
FOR_NODE_STATE = ChunkRequest(for_node_state=True).SerializeToString()


class Peers:
    """Handles events of the peer transport. Until `join` is called, the node is standalone."""

    def __init__(
        self,
        driver: Driver,
        data: Environment,
        tables: Tables,
        node: int,
        encode: Encode,
        on_failure: Callable[[str], None],
        on_removed: Callable[[str], None],
    ) -> None:
        """*on_failure* stops the node; *on_removed* stops it permanently."""
        self.reconciler: Reconciler | None = None  # manages membership; None when standalone
        self.fetcher: Fetcher | None = None  # None when standalone
        self.comparer = Comparer(driver, node, tables.name_of, encode)
        self.sender = Sender(driver, data, encode, self.comparer.better_sources)
        self.repairs: Repairs | None = None  # None when standalone
        self._driver, self._data, self._tables, self._node = driver, data, tables, node
        self._on_failure, self._on_removed = on_failure, on_removed
        # The driver handles Raft messages; the sender handles requests for snapshot chunks.
        self.on_messages, self.on_lost_message, self.on_connected, self.on_down = (
            *(driver.on_messages, driver.on_lost_message, driver.on_connected, driver.on_down),
        )
        self.reports: Callable[[], bytes] = bytes  # returns the reports of this node's followers
        self.node_state: Callable[[], NodeState] = NodeState
        self._ask: Callable[[int, bytes], Awaitable[bytes]] | None = None

    def check(self, cluster: ClusterConfig) -> None:
        """Raise StartError if this node was removed, or *cluster* contradicts stored members."""
        try:
            with ReadSnapshot(self._data) as snapshot:
                members = read_members(snapshot.members()).members
        except DataLoss as error:
            raise StartError(
                str(error), "Restore both directories from copies taken at the same time."
            ) from None
        if self._node in members.removed:
            raise StartError(
                f"node {self._node} was removed from the cluster",
                "To add this machine again, start a node with new directories and an id that has "
                "never been used, then run `regatta members add ID HOST:PORT`.",
            )
        if not members.members or cluster.is_alone:
            check_members(self._tables.catalogue.core.conf_state, self._node, cluster)

    def join(
        self,
        send: Callable[[int, Message], None],
        cork: Callable[[bool], None],
        ask: Callable[[int, bytes], Awaitable[bytes]],
        connect: Callable[[Record], Sequence[int]],
        own: Member,
        feature: int,
    ) -> None:
        """Join the cluster.

        *ask* sends a request to another node. For *send* and *cork*, see Driver.join; for the
        others, see Reconciler.
        """
        self._ask = ask
        fetcher = self.fetcher = Fetcher(self._driver, self._data, ask, self._tables.name_of)
        self._driver.join(send, cork, fetcher.start_transfer, lambda: fetcher.transferred_bytes)
        repairer = Repairer(self._data, self._tables, self.comparer, fetcher, self._node)
        self.repairs = Repairs(self._node, repairer.repair, ask, self._driver.is_reachable)
        reconciler = self.reconciler = Reconciler(
            *(self._driver, self._data, self._tables.catalogue, own, feature, connect),
            *(self._on_removed, self._on_failure),
        )
        self._tables.on_opened, self._tables.on_members = reconciler.add, reconciler.reload
        self._tables.on_damaged, self._tables.on_closed = (
            self._replace_damaged,
            self.comparer.remove_table,
        )

    async def close(self) -> None:
        """Stop snapshot transfers, and reject further requests."""
        if self.reconciler is not None:
            await self.reconciler.close()
        if self.repairs is not None:
            await self.repairs.close()
        await self.comparer.close()
        await self.sender.close()
        if self.fetcher is not None:
            await self.fetcher.close()

    # Transport events.

    async def respond(self, request: bytes) -> bytes:
        """Return the response to another node's request."""
        if request == FOR_REPORTS:
            return ChunkResponse(reports=self.reports()).SerializeToString()
        if request == FOR_NODE_STATE:
            state = self.node_state()
            with suppress(OSError, RegattaError, StartError):
                state.spare_bytes = max(self._driver.admission.data_spare_bytes(), 0)
            return ChunkResponse(node_state=state).SerializeToString()
        with suppress(DecodeError):  # the sender reports it
            query = ChunkRequest.FromString(request).repair
            if query.table and self.repairs is not None:
                return ChunkResponse(repair=self.repairs.respond(query)).SerializeToString()
        return await self.sender.respond(request)

    async def reports_of_others(self) -> dict[int, bytes | None]:
        """Return the `reports` of each other node; None if it did not respond, or is too old."""
        responses = await self._ask_others(FOR_REPORTS)
        return {
            node: response.reports if response else None for node, response in responses.items()
        }

    async def states_of_others(self) -> list[NodeState]:
        """Return the `node_state` of the other nodes that respond, and are new enough."""
        responses = await self._ask_others(FOR_NODE_STATE)
        return [response.node_state for response in responses.values() if response]

    async def spare_bytes_of_others(self) -> dict[int, int]:
        """Return the space for data on the other nodes that respond, and are new enough."""
        responses = await self._ask_others(FOR_NODE_STATE)
        states = {node: response.node_state for node, response in responses.items() if response}
        return {
            node: state.spare_bytes
            for node, state in states.items()
            if state.HasField("spare_bytes")
        }

    async def _ask_others(self, request: bytes) -> dict[int, ChunkResponse | None]:
        nodes = list(self._driver.other_nodes)
        responses = await asyncio.gather(*(self._response_of(node, request) for node in nodes))
        return dict(zip(nodes, responses, strict=True))

    async def _response_of(self, node: int, request: bytes) -> ChunkResponse | None:
        if self._ask is None or not self._driver.is_reachable(node):
            return None
        try:
            async with asyncio.timeout(limits.peer_reports_wait_s):
                response = ChunkResponse.FromString(await self._ask(node, request))
        except (OSError, TimeoutError):
            return None
        return None if response.problem else response

    def on_handshake(self, handshake: Handshake) -> None:
        """Record the address and version that another node announces."""
        if self.reconciler is not None:
            member = Member(
                id=handshake.node_id,
                address=handshake.address,
                client_url=handshake.client_url,
                name=handshake.name,
                directory_id=handshake.directory_id,
                features=handshake.features,
                version=handshake.release,
                etcd_url=handshake.etcd_url,
                etcd_table=handshake.etcd_table,
            )
            self.reconciler.announce(member)

    def on_excluded(self, reason: str, *, is_removed: bool) -> None:
        """Stop this node because the cluster excluded it; permanently if it was removed."""
        (self._on_removed if is_removed else self._on_failure)(reason)

    @property
    def is_alone(self) -> bool:
        """Whether the cluster has no other member."""
        return self.reconciler is None or len(self.reconciler.members) < 2

    def all_have(self, feature: int) -> bool:
        """Return whether all members support a feature; members that join later must, too."""
        return self.reconciler is None or self.reconciler.all_have(feature)

    def require(self, feature: int, text: str = NO_FEATURE) -> None:
        """Raise FailedPrecondition with *text* unless all members support a feature."""
        if not self.all_have(feature):
            raise FailedPrecondition(text, reason=Reason.UPGRADE_REQUIRED)

    async def wait_for(self, feature: int, interval_s: float, timeout_s: float = math.inf) -> None:
        """Wait until all members support a feature, or for *timeout_s*."""
        await poll_until(lambda: self.all_have(feature), interval_s, timeout_s)

    # Catching up.

    def _replicas(self) -> list[Replica]:
        """Return the undamaged tables. A table that is hidden here may be visible elsewhere."""
        return [*self._tables.intact.values(), *self._tables.hidden.values()]

    async def wait_for_transfers(
        self, report: Callable[[str], None], *, is_member: bool = False
    ) -> None:
        """Wait until this node has received a snapshot of every table that it is missing.

        Until then, reads would find no keys. *report* is called with the reason for waiting.
        *is_member* means that the cluster is known to have added this node.
        """
        while not self._tables.catalogue.has_members:
            report(
                "the catalogue is being copied from other nodes"
                if is_member
                else f"node {self._node} is not a member: run `regatta members add {self._node} "
                "HOST:PORT` against another node"
            )
            await asyncio.sleep(transfers_poll_s)
        while missing := [replica for replica in self._replicas() if not replica.has_members]:
            report(f"tables being copied from other nodes: {len(missing)}")
            await asyncio.sleep(transfers_poll_s)

    async def catch_up(self) -> bool:
        """Wait, up to a time limit, until this node has applied everything committed so far.

        A restart rolls tables back to their checkpoints, so without this wait clients could miss
        data that they have already read. Returns False if this node may still be behind.
        """
        catalogue = self._tables.catalogue
        try:
            if not catalogue.applied:  # otherwise clients would see no tables at all
                await self._driver.catch_up(catalogue)
            async with asyncio.timeout(limits.catch_up_s_max):
                await self._driver.catch_up(catalogue)
                replicas = self._replicas()
                for begin in range(0, len(replicas), limits.slice_groups_max):
                    some = replicas[begin : begin + limits.slice_groups_max]
                    waits = [self._driver.catch_up(replica) for replica in some]
                    await asyncio.gather(*waits, return_exceptions=True)
        except (TimeoutError, RegattaError):
            return False
        if self.reconciler is not None:
            await self.reconciler.wait_for_features()
            await self._wait_for_time()
        return True

    async def _wait_for_time(self) -> None:
        """Wait, up to a time limit, for the cluster time, which writes with a TTL need."""
        clock = self._driver.clock
        await poll_until(
            lambda: clock.is_set or not self.all_have(DEADLINES), time_poll_s, time_wait_s
        )

    async def fetch_snapshots(self, client: str = "", only: bytes = b"") -> None:
        """Replace this node's replicas of all tables, or of *only* one, from other nodes.

        Each table stays readable and writable until a complete snapshot replaces it. *client* is
        logged. Raises Unavailable if no other node is available. Cancelling the call does not stop
        the transfers.
        """
        if self.fetcher is None or not self._driver.leaders.get(META_GROUP)[1]:
            raise Unavailable("no other node is available to copy tables from")
        what = table_name(only) if only else "all tables"
        log.info("%s requested a new copy of %s from other nodes", client_name(client), what)
        tables = {**self._tables.intact, **self._tables.damaged, **self._tables.hidden}
        replicas = [table for name, table in tables.items() if name == only or not only]
        effects.current().begin_step()
        await asyncio.gather(*[asyncio.shield(self._transfer(replica)) for replica in replicas])
        if not self._driver.other_nodes:
            raise Unavailable("no other node is left to copy tables from")

    def _transfer(self, replica: Replica) -> asyncio.Task[None]:
        assert self.fetcher is not None
        task = self.fetcher.start_transfer(replica, force=True)
        task.add_done_callback(lambda _: self._tables.recheck(replica))
        return task

    def _replace_damaged(self, replica: Replica) -> None:
        """Replace a damaged table with a snapshot from another node, if there is one."""
        if not self.is_alone:
            self._transfer(replica)

    def transfer(self, node: int, table: bytes = b"") -> int:
        """Transfer leadership of one table, or all, to *node*; return how many transfers began."""
        tables = self._tables.intact
        replicas = [tables[table]] if table in tables else self._replicas()
        moving = [other for other in replicas if other.core.leader != node]
        return sum(self._driver.transfer(replica, node) for replica in moving)
