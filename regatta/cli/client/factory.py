"""Creates clients from connection settings. The client library is imported only when needed."""

import importlib
import signal
from typing import TYPE_CHECKING, Any

from regatta.cli.client.target import Target

if TYPE_CHECKING:
    from regatta_client import Client


def client_of(found: Target) -> "Client":
    """Create a blocking client for the target nodes. Raises OSError or ValueError."""
    from regatta_client import Client

    return Client(found.addresses, **settings_of(found))


def settings_of(found: Target) -> dict[str, Any]:
    """Return the client's keyword arguments, other than the addresses."""
    return {
        "ca": found.ca,
        "cert": found.cert,
        "key": found.key,
        "token": found.token or None,
        "timeout_s": found.timeout_s,
        "linearizable": not found.serializable,
        "insecure": found.insecure,
    }


def load_messages() -> None:
    """Import the protobuf messages with SIGINT blocked: protobuf crashes if interrupted."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        importlib.import_module("regatta_client.pb.regatta_pb2")
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
