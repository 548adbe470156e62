"""Starts the parts of a node in order, runs them until a signal, and stops them."""

import asyncio
import gc
import logging
import os
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason
from regatta.base.http2 import set_memory_max
from regatta.base.measure import Lateness
from regatta.base.resources import memory_max
from regatta.base.threads import prefer_event_loop, without_gc
from regatta.cluster.peer import PeerTls, Transport
from regatta.cluster.peer.run_rotation import renew
from regatta.cluster.replica.retention import LogBounds
from regatta.config import KafkaSettings, RaftSettings, Settings
from regatta.config.settings import ReplicationSettings
from regatta.etcd.request_limits import allow_forwarded_writes
from regatta.node import banner, configured_tables, leaving
from regatta.node.admin_port import AdminService
from regatta.node.etcd_port import EtcdForwarding, EtcdPort, PortParts, open_etcd_port
from regatta.node.joining import Joining, join_cluster, wait_for_permission
from regatta.node.peer_addresses import cluster_config, own_member, peer_tls
from regatta.node.ports import (
    PortHandlers,
    api_tls,
    connection_bounds,
    open_api_port,
    raise_descriptor_limit,
    suggesting_address,
    with_port_of,
)
from regatta.node.replica_set import ReplicaSetNode
from regatta.node.replication_port import ReplicationPort
from regatta.node.service_manager import notify
from regatta.node.shutdown import FAILED, Shutdown
from regatta.pb.members_pb2 import Member
from regatta.replication.follower_node import Follower, FollowerOptions
from regatta.replication.leader_connection import ConnectionOptions, LeaderConnection
from regatta.replication.periodic import Checks
from regatta.replication.receiving import Receiver
from regatta.replication.roles.keeper import RoleKeeper
from regatta.replication.roles.locality import LocalFlags
from regatta.replication.selection import TablePatterns
from regatta.server.admin import NodeParts, NodeStatus
from regatta.server.api._native_rest import NativeRest
from regatta.server.api.backups import Backups
from regatta.server.api.cluster import ClusterService
from regatta.server.api.follower_kv import FollowerKV
from regatta.server.api.go_replication import go_regatta_services
from regatta.server.api.health import HealthService
from regatta.server.api.history import HistoryService
from regatta.server.api.maintenance import Maintenance
from regatta.server.api.members import Members
from regatta.server.api.replication import Replication
from regatta.server.api.responses import stopping
from regatta.server.api.rest import Rest
from regatta.server.api.router import Router
from regatta.server.api.service import Service, methods_of
from regatta.server.api.staging import StagingService
from regatta.server.api.standard import with_standard_services
from regatta.server.api.tables import TablesService
from regatta.server.api.timeouts import TimerWheel
from regatta.server.api.watch import Watch, WatchContinuer
from regatta.server.auth.authorizer import Authorizer
from regatta.server.net.certificate_expiry import Expiry
from regatta.storage.opening import Stores, open_stores
from regatta.storage.recovery_mark import check_ended
from regatta.tables.engine import Engine, HistoryBounds
from regatta.tables.engine.logical_quotas import switch_quotas
from regatta.tables.kv.table_limit import TableLimit
from regatta.tables.staging.abandoned import cancel_abandoned

if TYPE_CHECKING:
    from regatta.node.topics import Topics
    from regatta.server.auth.acl_file import AccessFile


async def serve(settings: Settings, log: logging.Logger) -> int:
    """Run a node and return its exit code. Raises StartError when it cannot start."""
    prefer_event_loop()
    set_memory_max(memory_max(settings.memory.max_bytes, 1 + settings.api.workers))
    exit_code = await Node(settings, log).run()
    log.info("stopped")
    return exit_code


class Node:
    """All parts of a node, in the order in which they start."""

    def __init__(self, settings: Settings, log: logging.Logger) -> None:
        """Read the files that *settings* name, before anything is opened. Raises StartError."""
        self._settings, self._log = settings, log
        self._bounds = connection_bounds(settings.api, raise_descriptor_limit())
        # An unreadable certificate is the most common mistake.
        self._clients_tls, self._nodes_tls = api_tls(settings.api), peer_tls(settings.raft)
        self._permissions = read_permissions(settings.api.access_filename)
        self._topics = topics_of(settings.kafka)
        self._link = link_of(settings.replication)
        self._stop = Shutdown(asyncio.get_running_loop(), log)
        self._view = NodeStatus()
        self._admin_port = AdminService(settings, self._view)
        self._joining: Joining | None = None  # set in a cluster
        self._replica: ReplicaSetNode | None = None  # set in a replica set
        self._etcd: EtcdPort | None = None  # set once the node serves etcd's API
        self._followers = ReplicationPort(settings, self._bounds)
        self._exit_stack = AsyncExitStack()  # stops the started parts in reverse order

    async def run(self) -> int:
        """Serve until there is a reason to stop, and return the exit code."""
        address = await self._admin_port.bind(self._log)
        # The configured port may be 0, or taken by another process.
        admin_port = replace(self._settings.admin_port, address=address)
        self._settings = replace(self._settings, admin_port=admin_port)
        try:
            if not await self._stop.finishes(self._choose_id()):
                return self._stop.exit_code
            stores = await open_directories(self._settings.raft)
            may_begin = not self._settings.raft.takes_part
            if not (may_begin or await self._stop.finishes(self._wait_for_permission(stores))):
                stores.close()
                return self._stop.exit_code
            joins = self._joining is not None and self._joining.joins
            engine = await open_engine(self._settings, stores, self._stop, self._view, joins=joins)
            async with running_engine(stores, engine, self._log), self._exit_stack:
                await self._serve(stores, engine)
        finally:
            await self._admin_port.close()
        return self._stop.exit_code

    async def _choose_id(self) -> None:
        """In a replica set, wait until this node has an id."""
        raft = self._settings.raft
        if raft.replica_set is None:
            return
        self._replica = ReplicaSetNode(raft, raft.replica_set, self._nodes_tls)
        await self._replica.choose_id(partial(self._view.wait, self._log))
        raft = self._replica.raft
        shown = {**self._settings.shown, "raft.node-id": str(raft.node_id)}
        self._settings = replace(self._settings, raft=raft, shown=shown)
        self._view.membership_problem = self._replica.problem

    async def _wait_for_permission(self, stores: Stores) -> None:
        """Wait until this node may join its cluster."""
        report = partial(self._view.wait, self._log, level=logging.WARNING)
        self._joining = await wait_for_permission(
            self._settings, stores, self._nodes_tls, report, self._replica
        )

    async def _serve(self, stores: Stores, engine: Engine) -> None:
        peers: Transport | None = None
        if self._joining is not None:
            tls = self._nodes_tls
            peers = await join_cluster(self._settings, engine, stores, self._joining, tls)
            self._exit_stack.push_async_callback(peers.close)
            renewing = asyncio.create_task(renew(self._joining.own, self._joining.runs, peers))
            self._exit_stack.callback(renewing.cancel)
            if self._replica is not None:
                members = self._replica.follow(engine, peers.own, self._joining.known)
                self._exit_stack.callback(asyncio.create_task(members).cancel)
        if not await self._stop.finishes(self._catch_up(engine, peers)):
            return
        roles = role_keeper(self._settings, engine)
        self._exit_stack.push_async_callback(roles.close)
        arranging = await configured_tables.begin(engine, self._settings.tables)
        self._exit_stack.callback(arranging.cancel)
        own = own_member(self._settings, stores)
        parts, health = await self._open_services(engine, roles, peers, own)
        self._exit_stack.callback(self._view.close)
        self._view.serving(parts)
        await self._admin_port.serve()
        hosts = [host for host, _ in parts.listener.addresses]
        endpoint = with_port_of(self._settings.api.address, parts.listener)
        banner.announce(self._settings, endpoint, hosts, self._log)
        notify("READY=1")
        if not await self._stop.finishes(leaving.until_released(engine)):
            notify("STOPPING=1")
        self._view.stopping()
        health.set_serving(False)
        await asyncio.sleep(0.0 if self._stop.failed else self._settings.api.drain_s)
        await engine.hand_over()
        await engine.expirer.close()  # clients cannot renew their TTLs here any longer
        grace_s = 0.0 if self._stop.failed else limits.stop_grace_s
        await stop_services(parts, self._etcd, self._followers, grace_s)
        leaving.end_service(engine)
        await self._stop.wait()  # the groups of a leaving node may need its vote until then

    async def _catch_up(self, engine: Engine, peers: Transport | None) -> None:
        """Wait for snapshots, other nodes and topics, so that clients find current data."""
        if peers is not None:
            report = partial(self._view.wait, self._log)
            await engine.peers.wait_for_transfers(report, is_member=self._replica is not None)
            self._view.wait_for_others()
            if await engine.peers.catch_up():
                engine.expirer.note_caught_up()
            else:
                lacks = engine.status.lag
                self._log.warning("serving although this node may lag behind the others: %s", lacks)
        if self._topics is not None:
            await self._topics.wait(self._log, self._view)

    async def _open_services(
        self, engine: Engine, roles: RoleKeeper, peers: Transport | None, own: Member
    ) -> tuple[NodeParts, HealthService]:
        """Open the API port, and start the background services; *own* describes this node."""
        settings, permissions = self._settings, self._permissions
        access, token = (permissions.access, permissions.own_token) if permissions else (None, "")
        replication = self._replicate(engine, roles, own)
        if permissions:
            permissions.listeners += [engine.watches.release, replication.leader.offers.renew]
        authorizer = Authorizer(access, guarding_tokens(settings))
        router, health = build_router(engine, settings, own, authorizer, replication, self._topics)
        handler = engine.handler(read_only_tables(settings.kafka), access)
        methods = tuple(path.decode() for path in router.methods)
        native = NativeRest(handler, router.rest.native_counts[0])
        allow_forwarded_writes(native)
        handlers = PortHandlers(native, router.connection, methods, token)
        shared = engine, router, self._clients_tls, self._bounds, permissions, replication.follower
        etcd = self._etcd = await open_etcd_port(settings, own, PortParts(*shared))
        with suggesting_address("--api.address=localhost:9443"):
            port = await open_api_port(settings.api, self._clients_tls, self._bounds, handlers)
        workers = None
        if settings.api.workers:
            from regatta.node.reader_processes import start_workers

            workers = await start_workers(settings, self._bounds, handlers, engine, port, etcd)
            router.rest.native_counts += workers.rest_counts
        await self._followers.open(router)  # last, so that it takes no other port's address
        # All objects that exist now are long-lived: the garbage collector need not scan them.
        gc.freeze()
        health.set_serving(True)
        consumer = self._topics.consume(engine) if self._topics else None
        lateness = Lateness()
        lateness.start()
        self._exit_stack.callback(lateness.stop)
        expiry, peer_expiry = self._watch_files()
        parts = NodeParts(
            *(engine, router, handler, port.listener, lateness, expiry, consumer, workers, peers),
            *(peer_expiry, replication, etcd),
        )
        if etcd is not None:
            etcd.export_metrics(parts)
        return parts, health

    def _replicate(self, engine: Engine, roles: RoleKeeper, own: Member) -> Replication:
        """Start following the leader cluster, if there is one; serve follower clusters."""
        settings = self._settings
        follower = Follower(engine, roles, self._link, follower_options(settings, engine, own))
        self._exit_stack.push_async_callback(Receiver(engine, follower).close)
        replication = Replication(
            engine, follower, settings.followers_bytes_per_s, settings.maintenance.token
        )
        self._exit_stack.push_async_callback(replication.close)
        checks = Checks(
            *(engine, follower, replication.leader.reports, replication.successors),
            settings.raft.compare_interval_s,
        )
        self._exit_stack.push_async_callback(checks.close)
        return replication

    def _watch_files(self) -> tuple[Expiry | None, Expiry | None]:
        """Start reloading changed certificates and permissions; return the expiry watchers."""
        api, raft = self._settings.api, self._settings.raft
        shown = self._clients_tls or self._admin_port.tls  # both have the same certificate
        expiry = Expiry(shown, api.cert_filename, self._log) if shown else None
        peer_expiry = peer_expiry_of(raft, self._nodes_tls, self._log)
        for watched in (expiry, peer_expiry, self._followers.expiry, self._permissions):
            if watched is not None:
                self._exit_stack.callback(asyncio.create_task(watched.watch()).cancel)
        return expiry, peer_expiry


@asynccontextmanager
async def running_engine(
    stores: Stores, engine: Engine, log: logging.Logger
) -> AsyncIterator[None]:
    """Run the engine during the block, then close the storage."""
    try:
        engine.attach(asyncio.get_running_loop())
        cancelling = asyncio.create_task(cancel_abandoned(engine))
        switching = asyncio.create_task(switch_quotas(engine))
        try:
            yield
        finally:
            cancelling.cancel()
            switching.cancel()
    finally:
        if not await engine.close():
            log.error("the disk is not responding: exiting now; acknowledged writes are safe")
            logging.shutdown()
            os._exit(FAILED)
        stores.close()


async def open_directories(raft: RaftSettings) -> Stores:
    """Open the node's directories in a thread, so that the admin port responds meanwhile."""
    check_ended(raft.log_dir)
    return await asyncio.to_thread(open_stores, raft.log_dir, raft.data_dir, report_signals=True)


async def open_engine(
    settings: Settings, stores: Stores, stop: Shutdown, view: NodeStatus, *, joins: bool
) -> Engine:
    """Open the engine in a thread. A node that *joins* does not bootstrap a cluster."""
    view.phase = "the log is being replayed"
    made = settings.tables
    table_limit = TableLimit(made.max, made.max_made_per_second, by_writes=made.auto_create)
    cluster = replace(cluster_config(settings.raft), age_s_max=settings.api.max_read_age_s)
    with without_gc():
        return await asyncio.to_thread(
            Engine,
            stores,
            settings.raft.node_id,
            stop.fail,
            table_limit,
            settings.txn.max_operations,
            settings.scrub.max_bytes_per_second,
            log_bounds_of(settings.raft),
            replace(cluster, joins=True) if joins else cluster,
            stop.retire,
            HistoryBounds(settings.history.retention_s, settings.history.max_bytes),
            compresses=settings.storage.compression,
        )


def peer_expiry_of(raft: RaftSettings, tls: PeerTls | None, log: logging.Logger) -> Expiry | None:
    """Return the expiry watcher of the peer certificate, if there is one."""
    if raft.tls is None or tls is None:
        return None
    return Expiry(tls[1], raft.tls.cert_filename, log, "other nodes")


def log_bounds_of(raft: RaftSettings) -> LogBounds:
    """Return how much of the logs is kept."""
    return LogBounds(
        raft.log_kept_bytes,
        raft.log_max_bytes,
        raft.snapshot_entries or sys.maxsize,
        raft.compaction_overhead,
    )


def topics_of(kafka: KafkaSettings) -> "Topics | None":
    """Return the topics to consume, or None. Raises StartError for invalid settings.

    librdkafka is slow to load, so it is only imported on nodes that consume topics.
    """
    if not kafka.topics:
        return None
    from regatta.node.topics import Topics

    return Topics(kafka)


def role_keeper(settings: Settings, engine: Engine) -> RoleKeeper:
    """Start keeping the cluster's role, which must precede the creation of any table."""
    leaders = tuple(map(str, settings.replication.leaders))
    flags = LocalFlags(
        listed=settings.replication.local_tables,
        topics=read_only_tables(settings.kafka),
        created=frozenset(name.encode() for name in settings.tables.names if leaders),
    )
    return RoleKeeper(engine, flags, leaders)


def follower_options(settings: Settings, engine: Engine, own: Member) -> FollowerOptions:
    """Return what the cluster replicates; *own* describes this node."""

    def own_addresses() -> list[str]:
        members = engine.peers.reconciler.members if engine.peers.reconciler else ()
        others = [
            member.client_url for member in members if member.client_url and member.id != own.id
        ]
        return [own.client_url, *others]

    following = settings.replication
    return FollowerOptions(
        name=settings.memberlist.cluster_name,
        own_addresses=own_addresses,
        selected=TablePatterns(following.selected_tables),
        delay_s=following.delay_s,
        undelayed=TablePatterns(following.undelayed_tables),
        copies_max=following.copies_max,
        copy_bytes_per_s=following.copy_bytes_per_s,
    )


def link_of(replication: ReplicationSettings) -> LeaderConnection:
    """Return the connection to a leader cluster. Raises StartError for invalid files."""
    options = ConnectionOptions(
        addresses=tuple(map(str, replication.leaders)),
        ca_filename=replication.ca_filename,
        cert_filename=replication.cert_filename,
        key_filename=replication.key_filename,
        server_name=replication.server_name,
        skips_verification=replication.skips_verification,
        token=replication.token,
    )
    return LeaderConnection(options)


def read_permissions(path: Path | None) -> "AccessFile | None":
    """Return the ACL file, if there is one. Raises StartError if it is invalid."""
    if path is None:
        return None
    # Imported here: YAML is slow to load, and only nodes with an ACL file need it.
    from regatta.server.auth.acl_file import AccessFile

    file = AccessFile(path)
    file.read()
    return file


def guarding_tokens(settings: Settings) -> dict[str, str]:
    """Return the token that each service requires, empty for none."""
    return {
        "regatta.v1.Tables": settings.tables.token,
        "regatta.v1.Maintenance": settings.maintenance.token,
        "regatta.v1.Members": settings.maintenance.token,
        "maintenance.v1.Maintenance": settings.maintenance.token,
    }


def build_router(
    engine: Engine,
    settings: Settings,
    own: Member,
    authorizer: Authorizer,
    replication: Replication,
    topics: "Topics | None",
) -> tuple[Router, HealthService]:
    """Return a router for all services, guarded by *authorizer*; *own* describes this node."""
    read_only = read_only_tables(settings.kafka)
    cluster_name = settings.memberlist.cluster_name
    follower, age_s_max = replication.follower, settings.api.max_read_age_s
    own_services: list[Service] = [
        FollowerKV(engine, follower, read_only, age_s_max),
        ClusterService(
            engine,
            own,
            settings.shown,
            cluster_name,
            replication.errors,
            topics.problems if topics else list,
        ),
        Members(engine, own),
        Watch(engine, follower),
        replication,
        replication.leader,
        HistoryService(engine, read_only, follower, age_s_max),
        StagingService(engine, read_only, follower),
        EtcdForwarding(engine, follower, read_only),
        *go_regatta_services(engine, replication.leader.offers),
    ]
    if settings.tables.enabled:
        refill = topics.refill if topics else None
        own_services.append(TablesService(engine, read_only, follower, refill))
    if settings.maintenance.enabled:
        backups = Backups(engine, settings.raft.cluster_id, read_only, follower)
        own_services += [Maintenance(engine, replication), backups]
    services, health = with_standard_services(own_services, reflection=settings.api.reflection_api)
    methods = authorizer.guarded(methods_of(services))
    engine.watches.continuer = WatchContinuer(methods["/regatta.v1.Watch/Watch"])
    wheel = TimerWheel()
    return Router(methods, wheel, Rest(methods, wheel, engine.revision_of)), health


def read_only_tables(kafka: KafkaSettings) -> frozenset[bytes]:
    """Return the tables that only their topics write to."""
    return frozenset(table.encode() for table in kafka.tables)


async def stop_services(
    parts: NodeParts, etcd: EtcdPort | None, followers: ReplicationPort, grace_s: float
) -> None:
    """Stop all services; calls in flight have *grace_s* to finish."""
    # All at the same time: they share the grace period, and no client reconnects to a part that is
    # about to stop.
    ends = [] if parts.workers is None else [parts.workers.stop(grace_s)]
    ends += [parts.listener.stop(grace_s), followers.stop(grace_s)]
    if etcd is not None:
        # After that time, only clients that do not read their responses are left.
        ends.append(etcd.port.listener.stop(min(grace_s, limits.etcd_wait_s_max)))
    if parts.consumer is not None:
        ends.append(parts.consumer.stop())
    ending = asyncio.create_task(end_endless_calls(parts))
    await asyncio.gather(*ends)
    ending.cancel()
    for router in parts.routers:
        await router.close()


async def end_endless_calls(parts: NodeParts) -> None:
    """End long-lived streams, after health watchers have been notified."""
    while True:
        await asyncio.sleep(limits.health_watch_stop_s)
        for router in parts.routers:
            router.end_endless_calls()
        parts.engine.watches.end(rejection(Code.UNAVAILABLE, Reason.NODE_STOPPING), stopping)
