"""Tells whether a transport or its socket still holds bytes for the peer."""

import asyncio
import fcntl

SIOCOUTQNSD = 0x894B  # Linux: return the number of bytes that a TCP socket has not sent yet


def has_unsent_bytes(transport: asyncio.WriteTransport) -> bool:
    """Return whether some written bytes have not left this machine yet."""
    if transport.get_write_buffer_size():
        return True
    socket = transport.get_extra_info("socket")
    try:
        return socket is not None and any(fcntl.ioctl(socket.fileno(), SIOCOUTQNSD, bytes(4)))
    except (OSError, ValueError):  # a Unix socket, which queues at the peer, or a closed one
        return False
