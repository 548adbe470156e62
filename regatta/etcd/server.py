"""The etcd port of a node: its services, and the router for its calls."""

import asyncio
import logging
from typing import TYPE_CHECKING

from regatta.base import clock, limits
from regatta.base.errors import Code, RegattaError
from regatta.base.http2 import Call
from regatta.base.printable import table_name
from regatta.config.settings import EtcdSettings
from regatta.etcd import errors
from regatta.etcd._handler import EtcdHandler
from regatta.etcd.callers import Authenticator
from regatta.etcd.connections import configure
from regatta.etcd.exchanges import EtcdExchange, EtcdGrpcExchange
from regatta.etcd.gateway import GatewayExchange
from regatta.etcd.key_space import KeySpace, waiting
from regatta.etcd.kv import EtcdKV
from regatta.etcd.leases import EtcdLease
from regatta.etcd.locks import EtcdElection, EtcdLock, KeyQueues
from regatta.etcd.methods import Gate, etcd_methods, needs_leader
from regatta.etcd.origin import LeaderCluster
from regatta.etcd.pb import election_pb2, lock_pb2, rpc_pb2
from regatta.etcd.request_limits import RequestLimits
from regatta.etcd.routes import HEALTH_SERVICE
from regatta.etcd.status import EtcdStatus, not_served
from regatta.etcd.watch import EtcdWatch
from regatta.pb.members_pb2 import Member
from regatta.server.api.call_context import NOBODY
from regatta.server.api.responses import text_of, why_unknown
from regatta.server.api.router import CallDispatcher, GrpcExchange, Router
from regatta.server.net.client_identity import Peer
from regatta.tables.engine import Engine
from regatta.tables.kv._permissions import Access

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

log = logging.getLogger("regatta.etcd")

check_interval_s = 0.5  # between checks whether the table is open and has a leader
quiet_s = 10.0  # how long the table may fail to open before the reason is logged


class EtcdServer(Router):
    """All methods of the etcd port, and its calls in flight."""

    def __init__(
        self,
        settings: EtcdSettings,
        engine: Engine,
        api: Router,
        own: Member,
        access: Access | None,
        follower: "Follower | None",
    ) -> None:
        """The port shares the limits of the router *api*; *own* describes this node."""
        name, is_topic = settings.table, settings.is_topic
        origin = None if follower is None else LeaderCluster(engine, follower, name)
        self.space = space = KeySpace(
            *(engine, name, origin),
            is_topic=is_topic,
            has_local_reads=settings.has_local_reads,
            age_s_max=engine.leaders.age_ns_max / 1e9,
            request_limits=RequestLimits(settings.txn_operations_max, settings.request_bytes_max),
        )
        self.handler = EtcdHandler(
            *(name, engine.node, engine.native_parts(), access),
            is_read_only=is_topic,
            has_local_reads=settings.has_local_reads,
        )
        configure(self.handler, space.request_limits)
        space.on_opened = self.handler.serve
        authenticator = Authenticator(access, name)
        self.gate = Gate(space, authenticator)
        self.status = EtcdStatus(space, own, authenticator, api.methods)
        self.health_methods = {
            path: method for path, method in api.methods.items() if path.startswith(HEALTH_SERVICE)
        }
        self.watch = EtcdWatch(space, authenticator, settings.progress_interval_s)
        self._lease = EtcdLease(space)
        queues = KeyQueues(EtcdKV(space), self._lease, self.watch)
        handlers = {"KV": queues.kv, "Watch": self.watch, "Lease": self._lease}
        self.by_path = etcd_methods(
            [
                *(
                    (service, handlers.get(service.name, self.status))
                    for service in rpc_pb2.DESCRIPTOR.services_by_name.values()
                ),
                (lock_pb2.DESCRIPTOR.services_by_name["Lock"], EtcdLock(queues)),
                (election_pb2.DESCRIPTOR.services_by_name["Election"], EtcdElection(queues)),
            ],
            space.request_limits,
        )
        super().__init__(self.by_path, api.wheel, api.rest)
        self.scheduler, self.decompressing = api.scheduler, api.decompressing
        self._checking = asyncio.create_task(self._check())

    def connection(self, peer: Peer = NOBODY) -> CallDispatcher:
        """Return the handler for the calls of a new connection of *peer*."""
        return EtcdDispatcher(self, peer)

    async def close(self) -> None:
        """Cancel all calls in flight, and stop the background work."""
        await super().close()
        self._checking.cancel()
        self.watch.hub.close()
        self._lease.renewer.close()

    async def _check(self) -> None:
        """Keep the table open, and end the streams that need a leader while it has none."""
        led_s = opened_s = clock.monotonic()
        opening: asyncio.Task[str] | None = None
        logged = ""
        try:
            while True:
                if opening is None or opening.done():
                    problem = opening.result() if opening else ""
                    opened_s = opened_s if problem else clock.monotonic()
                    if problem != logged and clock.monotonic() > opened_s + quiet_s:
                        log.warning(
                            "cannot serve table %s: %s", table_name(self.space.name), problem
                        )
                        logged = problem
                    opening = asyncio.create_task(self._open())
                await asyncio.sleep(check_interval_s)
                if self.space.has_leader:
                    led_s = clock.monotonic()
                elif clock.monotonic() > led_s + limits.etcd_no_leader_s_max:
                    self._end_leaderless()
        finally:
            if opening is not None:
                opening.cancel()

    async def _open(self) -> str:
        """Open the table unless it is open. Returns the error, if any."""
        try:
            replica = await self.space.open()
            self.status.space_alarm.is_raised(self.space.state())
            self.watch.hub.note_idle()
            # A sleeping group does not notice that its leader has lost the majority.
            if replica.leads and self.space.engine.status.has_silent_nodes:
                async with waiting():
                    await self.space.engine.catch_up(self.space.name)
        except RegattaError as error:
            return str(error)
        return ""

    def _end_leaderless(self) -> None:
        for exchange in list(self.exchanges):
            if not isinstance(exchange, EtcdExchange):  # a health check
                continue
            if exchange.endless and needs_leader(exchange.context):
                exchange.end_with(errors.NO_LEADER)


class EtcdDispatcher(CallDispatcher):
    """Starts an exchange for each call on one connection."""

    router: EtcdServer

    def __call__(self, call: Call) -> None:
        """Start a task that handles *call*, or reject the call if its method does not exist."""
        server = self.router
        if not call.is_grpc:
            GatewayExchange(self, call, server.by_path, server.gate, server.status).start()
        elif (method := server.health_methods.get(call.path)) is not None:
            method.counts.started += 1
            GrpcExchange(self, call, method).start()
        elif (method := server.methods.get(call.path)) is None:
            reason = not_served(text_of(call.path)) or why_unknown(call.path, server.methods)
            call.finish(Code.UNIMPLEMENTED, reason)
        else:
            method.counts.started += 1
            EtcdGrpcExchange(self, call, method, server.gate).start()
