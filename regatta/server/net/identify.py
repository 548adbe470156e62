"""Identifies the client of a connection, even if a reader process forwards its calls."""

import asyncio
import json
from collections.abc import Mapping
from typing import Any

from regatta.server.net.client_identity import Peer


def peer_name(peer: object) -> str:
    """Return address and port of a transport's peer as text, "" for a Unix socket."""
    if not isinstance(peer, tuple):
        return ""
    return f"[{peer[0]}]:{peer[1]}" if ":" in peer[0] else f"{peer[0]}:{peer[1]}"


def peer_of(transport: asyncio.BaseTransport) -> Peer:
    """Return the client of *transport*, after its TLS handshake."""
    certificate = transport.get_extra_info("peercert")
    return Peer(peer_name(transport.get_extra_info("peername")), common_name(certificate))


def common_name(certificate: Mapping[str, Any] | None) -> str:
    """Return the common name of a verified certificate, as ssl describes it, or ""."""
    subject = (certificate or {}).get("subject", ())
    names = [value for group in subject for kind, value in group if kind == "commonName"]
    return names[-1] if names else ""


def identity_line(peer: Peer) -> bytes:
    """Return the line that identifies a client, which a reader process sends to the node first."""
    return json.dumps([peer, peer.common_name]).encode() + b"\n"


def parse_identity(line: bytes) -> Peer:
    """Parse a line from identity_line(). Raises ValueError or TypeError if it is malformed.

    The line is not authenticated: accept it only on a socket that nobody but reader processes can
    reach.
    """
    return Peer(*json.loads(line))
