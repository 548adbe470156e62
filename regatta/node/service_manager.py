"""Notifies systemd when a node is ready and when it stops (a service with Type=notify)."""

import logging
import os
import socket

send_timeout_s = 1.0

log = logging.getLogger("server")


def notify(state: str) -> None:
    """Send *state*, such as READY=1, to the service manager if NOTIFY_SOCKET is set."""
    name = os.environ.get("NOTIFY_SOCKET", "")
    if not name:
        return
    address = name.replace("@", "\0", 1) if name.startswith("@") else name  # an abstract socket
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.settimeout(send_timeout_s)
            manager.sendto(state.encode(), address)
    except OSError as error:
        log.warning("cannot send %s to the service manager: %s", state, error.strerror or error)
