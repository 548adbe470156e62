"""The components of a node that the admin port reports on."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple, Protocol

from regatta.base.measure import Lateness, NativeCalls
from regatta.cluster.peer import Transport
from regatta.server.api.replication import Replication
from regatta.server.api.router import Router
from regatta.server.net import Listener
from regatta.server.net.certificate_expiry import Expiry
from regatta.tables.engine import Engine, NodeHandler

if TYPE_CHECKING:  # imported for types only: librdkafka is slow to load
    from regatta.kafka.consumer import Consumer
    from regatta.server.workers.supervisor import WorkerSupervisor


class KeySpaceFigures(NamedTuple):
    """The state of the etcd port's table on this node. None stands for an unknown figure."""

    has_leader: bool
    is_leader: bool
    size_bytes: int | None
    quota_bytes: int | None
    leader_changes: int | None
    dropped_proposals: int | None


class EtcdPortState(Protocol):
    """The port that serves etcd's API."""

    @property
    def router(self) -> Router:
        """Its methods, and its calls in flight."""

    @property
    def native_calls(self) -> dict[str, NativeCalls]:
        """The counts of its native handler."""

    @property
    def watcher_count(self) -> int:
        """The number of its watches."""

    @property
    def figures(self) -> KeySpaceFigures:
        """The state of its table."""


@dataclass(frozen=True, slots=True)
class NodeParts:
    """The components of a node that have metrics or a state to report."""

    engine: Engine
    router: Router
    handler: NodeHandler
    listener: Listener
    lateness: Lateness
    expiry: Expiry | None  # None without TLS
    consumer: "Consumer | None"  # None if the node consumes no topics
    workers: "WorkerSupervisor | None"  # None without reader processes
    peers: Transport | None  # None without a cluster
    peer_expiry: Expiry | None  # None if peer connections do not use TLS
    replication: Replication
    etcd: EtcdPortState | None = None

    @property
    def routers(self) -> list[Router]:
        """Return the router of each port for clients."""
        return [self.router, self.etcd.router] if self.etcd else [self.router]

    @property
    def watcher_count(self) -> int:
        """Return the number of watches on all ports."""
        return self.engine.watches.count + (self.etcd.watcher_count if self.etcd else 0)

    @property
    def native_calls(self) -> list[dict[str, NativeCalls]]:
        """Return the native request counts of the main process and of each reader process."""
        found = [*self.handler.calls, *(self.workers.calls if self.workers else [])]
        return [*found, self.etcd.native_calls] if self.etcd else found
