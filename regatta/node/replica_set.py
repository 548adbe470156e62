"""Gives a node with --raft.address-pattern its id and its members, before and after it starts."""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace

from regatta.base.errors import StartError
from regatta.base.files import exists
from regatta.cluster.members import Reconciler
from regatta.cluster.members.members_record import Record, find
from regatta.cluster.peer import Identity, KnownPeers, PeerTls
from regatta.cluster.replica_set.calls import ReplicaSetClient, Responses, newest
from regatta.cluster.replica_set.enrolment import obtain_id, responding
from regatta.cluster.replica_set.responder import ReplicaSetResponder
from regatta.config import RaftSettings
from regatta.config.replica_set import FOUNDER_ID
from regatta.config.settings import ReplicaSet
from regatta.pb.members_pb2 import Member
from regatta.server.net.listener import bind
from regatta.storage.discarding import discard, finish_discarding
from regatta.storage.opening import prepare
from regatta.storage.recovery_mark import check_ended
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.members")

first_round_s = 1.0  # for which a node with data waits for the other replicas' member lists
refresh_s = 2.0  # between requests for the members while the catalogue has no leader
rival_check_s = 10.0  # between the founder's searches for an earlier cluster


class ReplicaSetNode:
    """This node as one of a replica set."""

    def __init__(self, raft: RaftSettings, replicas: ReplicaSet, tls: PeerTls | None) -> None:
        """*raft* has the id that the node's directories name, if there are any."""
        self.raft = raft
        self.responder = ReplicaSetResponder(replicas)
        self._client = ReplicaSetClient(replicas, tls[0] if tls else None)
        self._ordinal = replicas.addresses.index(raft.address)
        self._tls = tls
        self._record = Record()  # the newest that another replica has sent
        self._rival = ""  # why this node's cluster should not exist

    async def choose_id(self, report: Callable[[str], None]) -> None:
        """Set the node's id in `raft`, waiting for a new one if it has no data or was removed.

        *report* is called with each reason for waiting. Raises StartError.
        """
        has_data = self.responder.has_data = await self._on_disk(has_stored_node)
        sockets = await bind(*self.raft.listen_address)
        async with responding(self.responder, sockets, self._tls[1] if self._tls else None):
            if has_data:
                await self._fetch_members(first_round_s)
                if not self._is_removed:
                    return
            node, self._record = await obtain_id(
                self._client, self.responder, self._ordinal, report
            )
            self.responder.has_data = True
        if has_data:
            log.info("deleting the data of node %d, which was removed", self.raft.node_id)
            await self._on_disk(lambda raft: discard(raft.log_dir, raft.data_dir))
        log.info("%s as node %d", "creating a cluster" if node == FOUNDER_ID else "joining", node)
        self.raft = with_node_id(self.raft, node)

    def add_members(self, own: Identity, known: KnownPeers) -> None:
        """Tell *known* the members that other replicas have sent, if this node is one of them."""
        member = find(self._record.members, own.node_id)
        if member is not None and member.directory_id in (b"", own.directory_id):
            known.update_members(own, self._record.index, self._record.members)

    async def follow(self, engine: Engine, own: Identity, known: KnownPeers) -> None:
        """Keep asking the other replicas for their members, where needed; never returns."""
        await asyncio.gather(self._follow_members(engine, own, known), self._look_for_rival(own))

    async def _look_for_rival(self, own: Identity) -> None:
        """Notice if this node has created its cluster while another one was down.

        That takes an `init` with too few replicas, as after shrinking without `scale`.
        """
        while own.node_id == FOUNDER_ID:
            self._rival = rival_of(own, self._client.replicas, await self._client.ask_all())
            await asyncio.sleep(rival_check_s)

    async def _follow_members(self, engine: Engine, own: Identity, known: KnownPeers) -> None:
        """Ask for the members whenever the catalogue has no leader.

        The members that this node knows may all have been replaced, at the same addresses.
        """
        while True:
            await asyncio.sleep(refresh_s)
            if engine.tables.catalogue.core.leader or engine.peers.reconciler is None:
                continue
            await self._fetch_members(None)
            if self._is_removed:
                engine.peers.on_excluded("this node was removed from the cluster", is_removed=True)
            self.add_members(own, known)
            engine.peers.reconciler.connect_members()

    def problem(self) -> str:
        """Return why this node is not ready although it serves, or "".

        A rolling update must not stop the next node before this one votes.
        """
        reconciler = self.responder.reconciler
        count = tables_without_vote(reconciler) if reconciler else 0
        return f"tables in which this node does not vote yet: {count}" if count else self._rival

    @property
    def _is_removed(self) -> bool:
        return self.raft.node_id in self._record.members.removed

    async def _fetch_members(self, timeout_s: float | None) -> None:
        latest = newest(await self._client.ask_all(timeout_s=timeout_s))
        self._record = Record(latest.members_as_of, latest.members)

    async def _on_disk(self, work: Callable[[RaftSettings], bool | None]) -> bool:
        try:
            return bool(await asyncio.to_thread(work, self.raft))
        except OSError as error:
            raise StartError(f"cannot write to {error.filename}: {error.strerror}") from None


def has_stored_node(raft: RaftSettings) -> bool:
    """Return whether the directories hold a node. Raises StartError if no node can use them."""
    check_ended(raft.log_dir)
    prepare(raft.log_dir)  # before the cluster adds a member that could never start
    finish_discarding(raft.log_dir, raft.data_dir)
    has_log = exists(raft.log_dir / "data.mdb")
    if has_log and not exists(raft.data_dir):
        raise StartError(
            f"{raft.log_dir} contains a node's log, but {raft.data_dir} does not exist",
            "Start the node with its original --raft.state-machine-dir and --raft.cluster-id. To "
            "join as a new node instead, delete both directories, or the volume.",
        )
    return has_log or exists(raft.data_dir / "data.mdb")


def with_node_id(raft: RaftSettings, node: int) -> RaftSettings:
    """Return the settings for another node id."""
    stem = raft.data_dir.name.rpartition("-")[0]
    return replace(
        raft,
        node_id=node,
        data_dir=raft.data_dir.with_name(f"{stem}-{node}"),
        initial_members={node: raft.address} if node == FOUNDER_ID else {},
    )


def rival_of(own: Identity, replicas: ReplicaSet, responses: Responses) -> str:
    """Return a problem if a replica knows other directories under this node's id, or ""."""
    for ordinal, response in responses.items():
        member = find(response.members, own.node_id)
        if member is not None and member.directory_id not in (b"", own.directory_id):
            return (
                f"{replicas.addresses[ordinal]} belongs to an earlier cluster: save what was "
                "written to this node, then delete its directories, so that it joins that cluster"
            )
    return ""


def tables_without_vote(reconciler: Reconciler) -> int:
    """Return the number of groups that have yet to make this node a voter."""
    own = find(reconciler.record.members, reconciler.own.id)
    return len(reconciler.unfinished(own.id)) if own and own.role == Member.VOTER else 0
