"""Reserves ports on the loopback interface, and finds out who has opened a connection."""

import os
import socket
import struct
from contextlib import suppress

LOOPBACK = "127.0.0.1"
NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST = 4, 20, 1
HEADER, INODE = struct.Struct("=IHH8x"), struct.Struct("=68xI")


def bound_socket(port: int = 0) -> socket.socket:
    """Reserve a port. It refuses connections until this socket or a second one listens."""
    bound = socket.socket(proto=socket.IPPROTO_TCP)
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    bound.bind((LOOPBACK, port))
    return bound


def peer_inode(accepted: socket.socket) -> int:
    """Return the inode of a connection's other end, or 0 if that is closed. See sock_diag(7).

    Reading /proc/net/tcp instead would take 10 ms.
    """
    address, ports = socket.inet_aton(LOOPBACK), (accepted.getpeername(), accepted.getsockname())
    request = struct.pack(
        "!BB2xiHH16s16s4xq",
        *(socket.AF_INET, socket.IPPROTO_TCP, -1),  # in any state
        *(ports[0][1], ports[1][1], address, address, -1),  # with any cookie
    )
    header = HEADER.pack(HEADER.size + len(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG) as kernel:
        kernel.send(header + request)
        response = kernel.recv(4096)
    is_found = HEADER.unpack_from(response)[1] == SOCK_DIAG_BY_FAMILY
    return INODE.unpack_from(response, HEADER.size)[0] if is_found else 0


def has_socket(process_id: int, inode: int) -> bool:
    with suppress(OSError):
        for descriptor in os.listdir(directory := f"/proc/{process_id}/fd"):
            with suppress(OSError):
                if os.readlink(f"{directory}/{descriptor}") == f"socket:[{inode}]":
                    return True
    return False
