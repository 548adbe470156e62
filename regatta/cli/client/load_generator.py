"""Generates benchmark load: concurrent requests, sent as fast as the nodes respond."""

import asyncio
import itertools
import random
import ssl
import time
from pathlib import Path
from typing import NamedTuple

from regatta.cli.client._load_session import BusyClient, Tally, Template
from regatta.cli.client.target import Target
from regatta.cli.client.tls import tls_context
from regatta.cli.exits import NO_RESPONSE, CommandError
from regatta.config.endpoint import parse_endpoint
from regatta.server.net.carrier import Carrier
from regatta_client.address import parse_address
from regatta_client.dialer import headers_for

NUMBER = b"0" * 12  # placeholder in a message; each request replaces it with a random number


class Workload(NamedTuple):
    """A request that is sent repeatedly."""

    path: str  # gRPC method path
    message: bytes  # encoded request with NUMBER in its key


class Load(NamedTuple):
    """The parameters of a benchmark run."""

    calls: list[tuple[float, Workload]]  # each workload with its share of the requests
    key_count: int
    connections: int
    streams: int  # concurrent requests per connection
    duration_s: float


class LoadConnection(Carrier):
    """A connection that sends a new request after each response until it is aborted."""

    client: BusyClient

    def __init__(self, client: BusyClient) -> None:
        super().__init__()
        self.client = client
        self.ended = self._loop.create_future()

    def begin(self, streams: int) -> None:
        """Send the initial requests."""
        self.client.start(streams)
        self.flush()

    def connection_lost(self, exc: Exception | None) -> None:
        """Resolve the `ended` future."""
        super().connection_lost(exc)
        self.ended.set_result(None)


async def run(target: Target, load: Load) -> tuple[Tally, float]:
    """Run the load; return the results and the elapsed seconds. Raises CommandError."""
    tally, templates, connections = Tally(), templates_for(load), []
    nodes = [(node, context_for(node)) for node in map(target.at, target.addresses)]
    for node, context in itertools.islice(itertools.cycle(nodes), load.connections):
        client = BusyClient(
            headers_for(parse_address(node.address), node.token),
            tally,
            templates,
            key_count=load.key_count,
            seed=random.getrandbits(64),
            clock_ns=time.perf_counter_ns,
        )
        try:
            connections.append(await connect(node, context, LoadConnection(client)))
        except OSError as error:
            problem = f"no connection to {node.address}: {error}"
            raise CommandError(problem, exit_code=NO_RESPONSE) from None
    begun_s = time.perf_counter()
    for connection in connections:
        connection.begin(load.streams)
    await asyncio.wait([connection.ended for connection in connections], timeout=load.duration_s)
    took_s = time.perf_counter() - begun_s
    for connection in connections:
        connection.abort()
    await asyncio.gather(*(connection.ended for connection in connections))
    return tally, took_s


def templates_for(load: Load) -> list[Template]:
    """Convert the workloads to request templates."""
    found, share_below = [], 0.0
    for share, call in load.calls:
        share_below += share
        found.append(Template(share_below, call.path, call.message, call.message.index(NUMBER)))
    return found


async def connect(
    target: Target, context: ssl.SSLContext | None, connection: LoadConnection
) -> LoadConnection:
    """Connect to a node. Raises OSError."""
    where, loop = parse_endpoint(target.address).where, asyncio.get_running_loop()
    if isinstance(where, Path):
        name = "localhost" if context else None
        await loop.create_unix_connection(
            lambda: connection, str(where), ssl=context, server_hostname=name
        )
    else:
        await loop.create_connection(lambda: connection, where.host, where.port, ssl=context)
    return connection


def context_for(target: Target) -> ssl.SSLContext | None:
    """Return the TLS context for a node, or None for a plaintext address."""
    if not parse_endpoint(target.address).encrypted:
        return None
    context = tls_context(target.ca, target.cert, target.key)
    context.set_alpn_protocols(["h2"])
    if target.insecure:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context
