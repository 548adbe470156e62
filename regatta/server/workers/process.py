"""A reader process: serves reads from the node's data, and forwards all other calls to the node.

    python -m regatta.server.workers.process

The node starts it and writes a WorkerConfig to its standard input, as one line of JSON. The input
stays open: when it ends, the node is gone. On standard output the process sends a heartbeat every
few seconds, and nothing else.
"""

import asyncio
import gc
import json
import logging
import os
import random
import signal
import socket
import sys
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import uvloop

from regatta.base import limits, logs
from regatta.base.errors import StartError
from regatta.base.http2 import NativeHandler, set_memory_max
from regatta.base.threads import prefer_event_loop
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
from regatta.server.workers.confirm import ReadConfirmer
from regatta.server.workers.forward import CallForwarder
from regatta.server.workers.shared_memory import SharedMemory
from regatta.storage import BatchReader, PageLoader
from regatta.storage._env import Environment
from regatta.tables.kv._read import ReadHandler

if TYPE_CHECKING:
    from regatta.server.auth.acl_file import AccessFile

ORPHANED = 3  # exit code
HEARTBEAT = b"serving\n"


@dataclass(frozen=True, slots=True)
class WorkerConfig:
    """The settings of a reader process."""

    number: int  # of the process, from 0
    node_id: int
    data_dir: str
    node_socket: str  # path of the node's socket for forwarded calls
    memory: int  # descriptor of the shared memory
    methods: tuple[str, ...]  # gRPC paths that are served
    sockets: tuple[int, ...]  # descriptors of listening sockets for clients
    cert_filename: str  # empty for no TLS
    key_filename: str
    ca_filename: str  # for clients' certificates; empty if none are required
    required_names: tuple[str, str]  # a RequiredNames for these certificates
    max_connection_age_s: float  # 0 for no limit
    max_read_age_s: float  # for reads served here; 0 for no limit
    txn_operations_max: int
    connections_max: int  # of this process
    streams_max: int  # of a connection
    allowed_hosts: tuple[str, ...]  # host names that requests may have
    checks_hosts: bool  # on every address, not only on loopback
    allowed_origins: tuple[str, ...]
    access_filename: str  # of the ACL file; empty for none
    token: str  # authenticates this process to the node if permissions are checked
    memory_max_bytes: int  # for requests and responses of this process
    log_level: str
    dev_mode: bool

    def encode(self) -> bytes:
        """Return the settings as a line of JSON."""
        return json.dumps(asdict(self)).encode() + b"\n"


def main() -> int:
    """Serve until the node sends SIGTERM or exits."""
    with open(sys.stdin.fileno(), "rb", buffering=0, closefd=False) as stdin:
        config = WorkerConfig(**json.loads(stdin.readline()))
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
    rights = read_rights(config.access_filename)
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
        rights.access if rights else None,
        config.txn_operations_max,
    )
    forwarder = CallForwarder(Path(config.node_socket), {path.encode() for path in config.methods})
    native = NativeRest(handler, memory.rest_counts(config.number))
    listener = await open_listener(config, native, forwarder)
    gc.freeze()
    log.debug("worker %d is serving", config.number)
    tasks = [loop.create_task(send_heartbeats())]
    if rights is not None:
        tasks.append(loop.create_task(rights.watch()))
    await stopping.wait()
    await listener.stop(limits.stop_grace_s)
    await forwarder.close()
    confirmer.close()
    for one in tasks:
        one.cancel()
    return 0


def read_rights(path: str) -> "AccessFile | None":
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
    tls, cert_file = None, Path(config.cert_filename) if config.cert_filename else None
    if cert_file is not None:
        ca_file = Path(config.ca_filename) if config.ca_filename else None
        tls = tls_context(cert_file, Path(config.key_filename), ca_file)
    age_s, chance = config.max_connection_age_s, random.Random()
    return await serve_sockets(
        [socket.socket(fileno=descriptor) for descriptor in config.sockets],
        tls,
        handler,
        forwarder.connection,
        (lambda: age_s * chance.uniform(0.9, 1.1)) if age_s else None,
        Hosts(
            *(config.allowed_hosts, cert_file, config.allowed_origins),
            apply_everywhere=config.checks_hosts,
        ),
        Bounds(config.connections_max, config.streams_max),
        RequiredNames(*config.required_names),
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
