"""The admin port: metrics, health and the console over HTTP/1.1, with an index at /.

Each connection is closed after one request, so that idle connections can't accumulate.
"""

import asyncio
import gzip
import logging
import socket
import ssl
from collections.abc import Awaitable, Callable, Sequence

from aiohttp import web
from aiohttp.web_protocol import RequestHandler

from regatta.base import limits
from regatta.server.admin.http1 import ClientFaults, Http1Protocol, check, refusal
from regatta.server.net import Acceptor
from regatta.server.net.acceptor import handshake_timeout_s
from regatta.server.net.connection_limit import Slots
from regatta.server.net.origin import Guard, Hosts, is_loopback_name
from regatta.server.net.wrong_protocol import WrongProtocol

MENU = """\
Regatta admin port. Clients connect to the API port (--api.address).

/metrics   Prometheus metrics
/healthz   200 while the node serves clients; otherwise 503 with the reason
/readyz    200 while clients can also write and read the latest data; otherwise 503 with the reason
/console   web console: tables, keys, request rates and configuration
"""

logger = logging.getLogger("regatta.admin")

# A request handler for a subset of the paths.
Response = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]

connections_max = 256  # at the limit, a new connection evicts the oldest that has sent no request
# For the client to read the response, counted from the end of the read timeout.
response_s_max = 60.0
goodbye_s = 1.0  # grace period for unfinished responses at shutdown


class AdminPort:
    """Serves the admin port, including during startup and shutdown."""

    def __init__(
        self,
        problem: Callable[[], str],
        scrape: Callable[[str], tuple[bytes, str]],
        read_timeout_s: float,
        notice: Callable[[], str] = str,
        hosts: Hosts | None = None,
        health_problem: Callable[[], str] = str,
        console: Response | None = None,
    ) -> None:
        """*problem* returns why the node is not ready, or "".

        *health_problem* returns why the node is not healthy, or "". *notice* returns the warnings
        that /readyz shows for a ready node. *scrape* takes an Accept header and returns the metrics
        and their content type; it is called in a thread. With *hosts*, cross-site requests are
        rejected, as on the API port. *console* handles /console and all paths below it.
        """
        self._problem = problem
        self._notice = notice
        self._health_problem = health_problem
        self._scrape = scrape
        self._console = console
        self._read_timeout_s = read_timeout_s
        self._loop = asyncio.get_running_loop()
        self._http = web.Server(self._serve)
        self._faults = ClientFaults(logger)
        self._servers: list[asyncio.Server | Acceptor] = []
        self._hosts = hosts
        self._guard: Guard | None = None
        self._loopback_guard: Guard | None = None  # for requests that arrive on loopback
        self._responding: set[object] = set()  # connections whose request was read
        self._scraping = asyncio.Lock()
        # Scrapes that have not started, keyed by Accept header and whether to compress.
        self._scrapes: dict[tuple[str, bool], asyncio.Task[tuple[bytes, str]]] = {}

    async def serve(
        self,
        sockets: Sequence[socket.socket],
        tls: ssl.SSLContext | None = None,
        *,
        guards_loopback: bool = False,
    ) -> None:
        """Accept connections on *sockets*, which must already be bound.

        With *guards_loopback*, the host names of requests that arrive on loopback are checked even
        if the sockets listen on all addresses.
        """
        if self._hosts is not None:
            self._guard = self._loopback_guard = Guard.of(sockets, self._hosts)
            if guards_loopback:
                self._loopback_guard = Guard(self._hosts, origins=self._hosts.origins)
        if tls is not None:
            self._read_timeout_s += handshake_timeout_s  # the timeout includes the handshake
        slots, wrong_protocol = Slots(2 * limits.handshakes_max), WrongProtocol()
        for bound in sockets:
            if tls is None:
                self._servers.append(await self._loop.create_server(self._connect, sock=bound))
            else:
                # Here Slots only limits handshakes; _connect limits the connections.
                acceptor = Acceptor(bound, tls, slots, wrong_protocol, lambda _: self._connect(), 0)
                self._servers.append(acceptor)

    async def close(self) -> None:
        """Stop accepting requests, and finish those in progress."""
        for server in self._servers:
            server.close()
        await self._http.shutdown(goodbye_s)

    def _connect(self) -> RequestHandler:
        others = self._http.connections  # oldest first
        connection = Http1Protocol(self._http, self._loop, access_log=None, logger=self._faults)
        self._loop.call_later(self._read_timeout_s, self._end_reading, connection)
        if len(others) >= connections_max:
            # Idle and slow clients must not keep new ones from connecting.
            victim = next((other for other in others if other not in self._responding), connection)
            self._loop.call_later(0, self._end_reading, victim)
        return connection

    def _end_reading(self, connection: RequestHandler) -> None:
        """Close a connection if it has sent no request; otherwise start its response timeout."""
        if connection not in self._responding:
            abort(connection)
            return
        self._responding.discard(connection)
        if connection.transport is not None:
            self._loop.call_later(response_s_max, abort, connection)

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        self._responding.add(request.protocol)
        guard = self._loopback_guard if arrived_on_loopback(request) else self._guard
        problem = check(guard, request) if guard and not is_page(request.path) else ""
        response = refusal(problem) if problem else await self._respond(request)
        response.headers["Server"] = "regatta"
        response.force_close()
        return response

    async def _respond(self, request: web.BaseRequest) -> web.StreamResponse:
        path = request.path
        if self._console is not None and f"{path}/".startswith("/console/"):
            return await self._console(request)
        if path not in ("/", "/metrics", "/healthz", "/readyz"):
            return web.Response(status=404, text="Not Found\n")
        if request.method not in ("GET", "HEAD"):
            return web.Response(
                status=405, text="Method Not Allowed\n", headers={"Allow": "GET, HEAD"}
            )
        if path == "/":
            return web.Response(text=MENU)
        if path == "/metrics":
            return await self._metrics(request)
        if path == "/healthz":
            return state(self._health_problem())
        return state(self._problem(), self._notice())

    async def _metrics(self, request: web.BaseRequest) -> web.Response:
        zipped = wants_gzip(request.headers.get("Accept-Encoding", ""))
        variant = request.headers.get("Accept", ""), zipped
        if variant not in self._scrapes:
            self._scrapes[variant] = self._loop.create_task(self._make_metrics(*variant))
        body, content_type = await asyncio.shield(self._scrapes[variant])
        headers = {"Content-Type": content_type, "Vary": "Accept, Accept-Encoding"}
        if zipped:
            headers["Content-Encoding"] = "gzip"
        return web.Response(body=body, headers=headers)

    async def _make_metrics(self, accept: str, zipped: bool) -> tuple[bytes, str]:
        def make() -> tuple[bytes, str]:
            text, content_type = self._scrape(accept)
            return gzip.compress(text, 6) if zipped else text, content_type

        # Run one scrape at a time, since it is large with many tables. Requests that arrive before
        # it starts share its result.
        async with self._scraping:
            del self._scrapes[accept, zipped]
            return await asyncio.to_thread(make)


def arrived_on_loopback(request: web.BaseRequest) -> bool:
    """Return whether a request was sent to a loopback address."""
    return is_loopback_name(request.get_extra_info("sockname"))


def is_page(path: str) -> bool:
    """Return whether a path is a console page, one of its static files, or the index.

    These contain no node data, so other sites may link to them.
    """
    is_console = f"{path}/".startswith("/console/") and not path.startswith("/console/api/")
    return is_console or path == "/"


def state(problem: str, notice: str = "") -> web.Response:
    """Return the response of a health check: 503 with the *problem*, or 200 with the *notice*."""
    message = problem or notice
    return web.Response(status=503 if problem else 200, text=f"{message}\n" if message else "")


def abort(connection: RequestHandler) -> None:
    """Close a connection immediately, unless it is already closed."""
    if connection.transport is not None:
        connection.transport.abort()


def wants_gzip(accept_encoding: str) -> bool:
    """Return whether an Accept-Encoding header asks for gzip."""
    for part in accept_encoding.lower().split(","):
        coding, _, weight = part.partition(";")
        if coding.strip() == "gzip":
            return weight.replace(" ", "") not in ("q=0", "q=0.0", "q=0.00", "q=0.000")
    return False
