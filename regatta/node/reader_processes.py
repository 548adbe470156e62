"""Starts the reader processes. Only nodes that have any load this module, since that is slow."""

from pathlib import Path

from regatta.base.http2 import memory_state
from regatta.config import Settings
from regatta.node.etcd_port import EtcdPort
from regatta.node.ports import OpenPort, PortHandlers, required_names_of
from regatta.server.net import Bounds, listen
from regatta.server.workers.config import EtcdWorkerConfig, WorkerConfig
from regatta.server.workers.shared_memory import SharedMemory
from regatta.server.workers.supervisor import SharedPort, WorkerSupervisor
from regatta.tables.engine import Engine

MAIN_MODULE = "regatta.node.reader.process"


async def start_workers(
    settings: Settings,
    bounds: Bounds,
    handlers: PortHandlers,
    engine: Engine,
    api_port: OpenPort,
    etcd: EtcdPort | None,
) -> WorkerSupervisor:
    """Start a reader process for each share of the ports, and supervise them."""
    api, raft = settings.api, settings.raft
    memory, descriptor = SharedMemory.make(api.workers)
    memory.share(engine.leaders)
    memory.share_damage(engine.data.damage)
    config = WorkerConfig(
        number=0,
        node_id=raft.node_id,
        data_dir=str(raft.data_dir),
        node_socket=str(raft.log_dir / "workers.sock"),
        memory=descriptor,
        methods=handlers.methods,
        sockets=(),
        cert_filename=str(api.cert_filename) if api.address.encrypted else "",
        key_filename=str(api.key_filename) if api.address.encrypted else "",
        ca_filename=str(api.ca_filename or ""),
        required_names=required_names_of(api),
        max_connection_age_s=api.max_connection_age_s,
        max_read_age_s=api.max_read_age_s,
        txn_operations_max=engine.txn_operations_max,
        allowed_hosts=api.allowed_hosts,
        checks_hosts=api.checks_hosts,
        allowed_origins=api.allowed_origins,
        access_filename=str(api.access_filename or ""),
        token=handlers.token,
        connections_max=bounds.connections,
        streams_max=bounds.streams,
        memory_max_bytes=memory_state()["max"],
        log_level=settings.log_level,
        dev_mode=settings.dev_mode,
        etcd=etcd_config(settings),
    )
    ports = [await shared(api_port, config.node_socket, handlers, bounds.connections)]
    if etcd is not None and config.etcd is not None:
        etcd.server.handler.share(memory.etcd_table())
        own = handlers._replace(handler=etcd.server.handler, connect=etcd.server.connection)
        ports.append(await shared(etcd.port, config.etcd.node_socket, own, bounds.connections))
    workers = WorkerSupervisor(MAIN_MODULE, config, memory, ports, engine.data.free_dead_readers)
    workers.start()
    return workers


def etcd_config(settings: Settings) -> EtcdWorkerConfig | None:
    """Return the settings of the etcd port, if there is one."""
    if (etcd := settings.etcd) is None:
        return None
    return EtcdWorkerConfig(
        table=etcd.table.hex(),
        node_socket=str(settings.raft.log_dir / "etcd.sock"),
        is_encrypted=etcd.address.encrypted,
        has_local_reads=etcd.has_local_reads,
        request_bytes_max=etcd.request_bytes_max,
    )


async def shared(port: OpenPort, path: str, handlers: PortHandlers, connections: int) -> SharedPort:
    """Open the socket for the forwarded calls of a port, which has *connections* per process."""
    # Each client of a reader process has its own connection to the node.
    bounds = Bounds(connections * len(port.shares), port.listener.streams_max)
    relayed = await listen(Path(path), 0, None, handlers.handler, handlers.connect, bounds=bounds)
    relayed.is_relayed = True
    return SharedPort(port.listener, relayed, port.shares)
