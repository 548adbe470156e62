"""Checks which listed nodes respond, before a command sends any request with side effects.

A write that times out on a hung node cannot be retried on another node, but a health check can.
"""

import threading
from collections.abc import Mapping
from concurrent.futures import FIRST_COMPLETED, Future, wait

from regatta_client import (
    Client,
    NoConnection,
    PermissionDenied,
    RegattaError,
    Unavailable,
    Unimplemented,
)
from regatta_client.errors import DeadlineExceeded

HEALTH_CHECK = "/grpc.health.v1.Health/Check"  # it needs no permission
SERVING = b"\x08\x01"  # an encoded response: `regatta get` starts without protobuf
probe_s_max = 4.0  # slightly longer than the client's connect timeout
grace_s = 0.25  # extra wait for the other nodes after the first one is found serving


class NotServing(Unavailable):
    """The node responds, but is starting or stopping."""


class Probes:
    """Concurrent health checks of several nodes."""

    def __init__(self, clients: Mapping[str, Client], timeout_s: float) -> None:
        """Start the checks. *clients* maps addresses to clients, which are closed afterwards."""
        self._faults: dict[str, Future[RegattaError | None]] = {}
        for address, client in clients.items():
            fault = self._faults[address] = Future()
            arguments = client, address, min(timeout_s, probe_s_max), fault
            # A daemon thread, so that a hung node does not delay the exit.
            threading.Thread(target=check, args=arguments, daemon=True).start()

    def responsive_nodes(self) -> list[str]:
        """Return the serving nodes that respond within `grace_s` of the fastest one."""
        waiting = set(self._faults.values())
        while waiting:
            done, waiting = wait(waiting, return_when=FIRST_COMPLETED)
            if any(fault.result() is None for fault in done):
                break
        wait(waiting, grace_s)
        return [node for node, fault in self._faults.items() if fault.done() and not fault.result()]

    def first_node(self) -> str | None:
        """Return the first listed node that is serving, or else the first that responds."""
        for node, fault in self._faults.items():
            if fault.result() is None:
                return node
        faults = self.faults().items()
        return next((node for node, fault in faults if isinstance(fault, NotServing)), None)

    def faults(self) -> dict[str, RegattaError]:
        """Return the error of each node that is not serving."""
        return {node: error for node, fault in self._faults.items() if (error := fault.result())}


def check(
    client: Client, address: str, timeout_s: float, fault: "Future[RegattaError | None]"
) -> None:
    """Resolve *fault* with the reason why a node is not serving, or with None."""
    try:
        with client:
            fault.set_result(fault_of(client, address, timeout_s))
    except Exception as error:
        if not fault.done():
            fault.set_exception(error)


def fault_of(client: Client, address: str, timeout_s: float) -> RegattaError | None:
    """Return why a node is not serving, or None if it is."""
    try:
        # The request is not marked as a read, so the client does not retry it.
        response = client._nodes.exchange(HEALTH_CHECK, b"", timeout_s=timeout_s)
    except DeadlineExceeded:
        text = f"no connection to {address}: the node does not respond"
        return NoConnection(text, address, "Is the node running, and is --timeout long enough?")
    except (Unimplemented, PermissionDenied):
        return None  # a proxy might not forward health checks
    except RegattaError as error:
        error.text = error.metadata.get("problem", error.text)  # without the outcome of a write
        return error
    return None if response == SERVING else NotServing("the node is starting or stopping", address)
