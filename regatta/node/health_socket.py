"""Reports the node's health on a Unix socket, whatever the address and TLS of the admin port.

Each connection receives one line: why the node is not healthy, or an empty line if it is.
`regatta.cli.health_check` is the client.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

from regatta.base.errors import StartError
from regatta.server.net.unix_socket import SocketFile, bind_unix


class HealthSocket:
    """The socket of --rest.health-socket."""

    def __init__(self, problem: Callable[[], str]) -> None:
        """*problem* returns why the node is not healthy, or ""."""
        self._problem = problem
        self._closing = ExitStack()

    async def open(self, path: Path, log: logging.Logger) -> None:
        """Listen at *path*. A failure is only logged, since the image sets it for every node."""
        try:
            bound = bind_unix(path)
        except StartError as error:
            log.warning("no health check: %s; choose another --rest.health-socket", error)
            return
        file = SocketFile(path)
        server = await asyncio.start_unix_server(self._respond, sock=bound)
        self._closing.callback(file.remove)
        self._closing.callback(server.close)

    def close(self) -> None:
        """Stop listening, and remove the socket's file."""
        self._closing.close()

    def _respond(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(RuntimeError):  # the client has already closed the connection
            writer.write(f"{self._problem()}\n".encode(errors="replace"))
        writer.close()
