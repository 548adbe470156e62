"""A reader process: serves reads from the node's data, and forwards all other calls to the node.

    python -m regatta.node.reader.process

The node starts it and writes a WorkerConfig to its standard input, as one line of JSON. The input
stays open: when it ends, the node is gone. On standard output the process sends a heartbeat every
few seconds, and nothing else.
"""

import asyncio
import gc
import logging
import os
import random
import signal
import socket
import ssl
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import uvloop

from regatta.base import limits, logs
from regatta.base.errors import StartError
from regatta.base.http2 import NativeHandler, set_memory_max
from regatta.base.threads import prefer_event_loop
from regatta.etcd.request_limits import allow_forwarded_writes
from regatta.server.api._native_rest import NativeRest
from regatta.server.net import (
    Bounds,
    Hosts,
    Listener,
    Loop,
    RequiredNames,
    serve_sockets,
    tls_context,
)
from regatta.server.net.client_certificates import ANY
from regatta.server.workers.config import HEARTBEAT, WorkerConfig
from regatta.server.workers.confirm import ReadConfirmer
from regatta.server.workers.forward import CallForwarder
from regatta.server.workers.shared_memory import SharedMemory
from regatta.storage import BatchReader, PageLoader
from regatta.storage._env import Environment
from regatta.tables.kv._permissions import Access
from regatta.tables.kv._read import ReadHandler

if TYPE_CHECKING:
    from regatta.server.auth.acl_file import AccessFile

ORPHANED = 3  # exit code


class ReaderPort(NamedTuple):
    """A port that the process serves."""

    listener: Listener
    forwarder: CallForwarder
    confirmer: ReadConfirmer
    grace_s: float = limits.stop_grace_s

    async def stop(self) -> None:
        """Let the calls in flight finish, and close the port."""
        await self.listener.stop(self.grace_s)
        await self.forwarder.close()
        self.confirmer.close()


def main() -> int:
    """Serve until the node sends SIGTERM or exits."""
    with open(sys.stdin.fileno(), "rb", buffering=0, closefd=False) as stdin:
        config = WorkerConfig.decode(stdin.readline())
    set_memory_max(config.memory_max_bytes)
    log = logs.configure(config.log_level, dev_mode=config.dev_mode)
    # The node gets these signals, too, and then stops this process.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    return uvloop.run(serve(config, log), loop_factory=Loop)


async def serve(config: WorkerConfig, log: logging.Logger) -> int:
    """Open the data, serve until SIGTERM, and let calls in flight finish."""
    loop = asyncio.get_running_loop()
    prefer_event_loop()
    stopping = asyncio.Event()
    loop.add_signal_handler(signal.SIGTERM, stopping.set)
    loop.add_reader(sys.stdin.fileno(), exit_orphaned)
    memory = SharedMemory(config.memory)
    environment = Environment(config.data_dir, read_only=True, damage=memory.damage())
    confirmer = ReadConfirmer(Path(config.node_socket), config.token)
    permissions = read_permissions(config.access_filename)
    leaders = memory.leaders()
    leaders.bound_age(config.max_read_age_s)
    loader = PageLoader(environment, memory.wait_counts(config.number))
    loader.start(loop)
    handler = ReadHandler(
        BatchReader(environment, loader),
        config.node_id,
        leaders,
        memory.counts(config.number),
        confirmer.add,
        permissions.access if permissions else None,
        config.txn_operations_max,
    )
    forwarder = CallForwarder(Path(config.node_socket), {path.encode() for path in config.methods})
    native = NativeRest(handler, memory.rest_counts(config.number))
    allow_forwarded_writes(native)
    ports = [ReaderPort(await open_listener(config, native, forwarder), forwarder, confirmer)]
    if config.etcd is not None:
        access = permissions.access if permissions else None
        ports.append(await open_etcd_port(config, memory, BatchReader(environment, loader), access))
    gc.freeze()
    log.debug("worker %d is serving", config.number)
    tasks = [loop.create_task(send_heartbeats())]
    if permissions is not None:
        tasks.append(loop.create_task(permissions.watch()))
    await stopping.wait()
    await asyncio.gather(*(port.stop() for port in ports))
    for task in tasks:
        task.cancel()
    return 0


def read_permissions(path: str) -> "AccessFile | None":
    """Return the ACL file, or None if there is none.

    If it is invalid, this process grants no permissions. All calls then go to the node, which still
    has the previous permissions.
    """
    if not path:
        return None
    # Imported here, since YAML is slow to load.
    from regatta.server.auth.acl_file import AccessFile

    file = AccessFile(Path(path))
    logging.getLogger("regatta.access").disabled = True  # the node logs changes of the file
    with suppress(StartError):
        file.read()
    return file


async def open_listener(
    config: WorkerConfig, handler: NativeHandler, forwarder: CallForwarder
) -> Listener:
    """Accept connections on the sockets that the node has bound."""
    age_s, chance = config.max_connection_age_s, random.Random()
    return await serve_sockets(
        [socket.socket(fileno=descriptor) for descriptor in config.sockets],
        tls_of(config),
        handler,
        forwarder.connection,
        (lambda: age_s * chance.uniform(0.9, 1.1)) if age_s else None,
        hosts_of(config, apply_to_grpc=True),
        Bounds(config.connections_max, config.streams_max),
        RequiredNames(*config.required_names),
    )


async def open_etcd_port(
    config: WorkerConfig, memory: SharedMemory, reader: BatchReader, access: Access | None
) -> ReaderPort:
    """Accept connections on the sockets of the etcd port."""
    from regatta.node.reader.etcd_port import EtcdReader  # loaded only when it is needed

    assert config.etcd is not None
    etcd, has_tls = (
        EtcdReader(config, config.etcd, memory, reader, access),
        config.etcd.is_encrypted,
    )
    listener = await serve_sockets(
        [socket.socket(fileno=descriptor) for descriptor in config.etcd_sockets],
        tls_of(config) if has_tls else None,
        etcd.handler,
        etcd.forwarder.connection,
        hosts=hosts_of(config, apply_to_grpc=False),
        bounds=Bounds(config.connections_max, etcd.streams_max),
        required_names=RequiredNames(*config.required_names) if has_tls else ANY,
    )
    return ReaderPort(listener, etcd.forwarder, etcd.confirmer, limits.etcd_wait_s_max)


def tls_of(config: WorkerConfig) -> ssl.SSLContext | None:
    """Return a TLS context with the node's certificate, or None if it has none."""
    if not config.cert_filename:
        return None
    ca_file = Path(config.ca_filename) if config.ca_filename else None
    return tls_context(Path(config.cert_filename), Path(config.key_filename), ca_file)


def hosts_of(config: WorkerConfig, *, apply_to_grpc: bool) -> Hosts:
    """Return the host names and origins that the node accepts."""
    cert_file = Path(config.cert_filename) if config.cert_filename else None
    return Hosts(
        *(config.allowed_hosts, cert_file, config.allowed_origins),
        apply_to_grpc=apply_to_grpc,
        apply_everywhere=config.checks_hosts,
    )


async def send_heartbeats() -> None:
    """Send heartbeats to the node from now on; the first says that this process accepts clients."""
    node = os.dup(sys.stdout.fileno())
    nowhere = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC)
    os.dup2(nowhere, sys.stdout.fileno())
    os.close(nowhere)
    while True:
        os.write(node, HEARTBEAT)
        await asyncio.sleep(limits.worker_heartbeat_interval_s)


def exit_orphaned() -> None:
    """Exit immediately: the node is gone, so forwarded calls cannot be served."""
    os._exit(ORPHANED)


if __name__ == "__main__":
    sys.exit(main())
