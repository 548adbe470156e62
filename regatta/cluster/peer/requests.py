"""Sends requests to one peer, one at a time, on a connection separate from Raft messages."""

import asyncio

from regatta.cluster.peer._frames import BadFrameError
from regatta.cluster.peer.dial import OutboundConnection
from regatta.cluster.peer.identity import RefusedError
from regatta.cluster.peer.link import Link


class PeerRequests:
    """Sends requests over a connection that is opened on demand."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._lock = asyncio.Lock()
        self._caller: OutboundConnection | None = None
        self._epoch = 0

    async def ask(self, request: bytes, patience_s: float) -> bytes:
        """Return the response. Raises OSError or TimeoutError if there is none."""
        async with self._lock:
            if self._caller is not None and self._caller.ended.done():
                self.close()  # the peer has restarted since the last request
            try:
                if self._caller is None:
                    self._caller, self._epoch = await self._connect()
                async with asyncio.timeout(patience_s):
                    return await self._caller.ask(self._epoch, request)
            except (RefusedError, BadFrameError) as error:
                self.close()
                raise ConnectionError(str(error)) from None
            except BaseException:
                self.close()  # a late response must not be matched to the next request
                raise

    async def _connect(self) -> tuple[OutboundConnection, int]:
        try:
            return await self._link.call(asks=True)
        except (OSError, TimeoutError, RefusedError, BadFrameError):
            self._link.failed_ask_count += 1
            raise

    def close(self) -> None:
        """Close the connection, if it is open."""
        if self._caller is not None:
            self._caller.writer.abort()
            self._caller = None
