"""The type of the function that handles REST requests."""

from collections.abc import AsyncGenerator, Awaitable, Mapping
from typing import Protocol

from regatta.server.net.client_identity import Peer

# Status, headers and body; server-sent events come one by one, and end with a blank line.
RestAnswer = tuple[int, list[tuple[str, str]], bytes | AsyncGenerator[bytes]]


class RestHandler(Protocol):
    """Handles one request; *path* includes the query, *peer* is the client."""

    def __call__(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes, /, *, peer: Peer
    ) -> Awaitable[RestAnswer]: ...
