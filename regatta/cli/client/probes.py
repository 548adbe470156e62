"""Finds out which nodes of a list respond, before a command sends anything that has an effect.

A write that times out at a hanging node can't be sent to another one, but a health check can.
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
from regatta_client.errors import IN_DOUBT, NOT_WRITTEN, DeadlineExceeded

HEALTH_CHECK = "/grpc.health.v1.Health/Check"  # it needs no permission
SERVING = b"\x08\x01"  # an encoded response: `regatta get` starts without protobuf
probe_s_max = 4.0  # a little longer than the client tries to connect
grace_s = 0.25  # for the other nodes, once one serves


class NotServing(Unavailable):
    """The node responds, but is starting or stopping."""


class Probes:
    """Health checks of several nodes, all at the same time."""

    def __init__(self, clients: Mapping[str, Client], timeout_s: float) -> None:
        """Start the checks. *clients* has a client of each node, and each is closed afterwards."""
        self._faults: dict[str, Future[RegattaError | None]] = {}
        for address, client in clients.items():
            fault = self._faults[address] = Future()
            arguments = client, address, min(timeout_s, probe_s_max), fault
            # A daemon thread, so that a hanging node doesn't delay the exit.
            threading.Thread(target=check, args=arguments, daemon=True).start()

    def prompt_nodes(self) -> list[str]:
        """Return the nodes that serve, without waiting long for those slower than the fastest."""
        waiting = set(self._faults.values())
        while waiting:
            done, waiting = wait(waiting, return_when=FIRST_COMPLETED)
            if any(fault.result() is None for fault in done):
                break
        wait(waiting, grace_s)
        return [node for node, fault in self._faults.items() if fault.done() and not fault.result()]

    def first_node(self) -> str | None:
        """Return the first node in the list that serves, or else the first one that responds."""
        for node, fault in self._faults.items():
            if fault.result() is None:
                return node
        faults = self.faults().items()
        return next((node for node, fault in faults if isinstance(fault, NotServing)), None)

    def faults(self) -> dict[str, RegattaError]:
        """Return the error of each node that does not serve."""
        return {node: error for node, fault in self._faults.items() if (error := fault.result())}


def check(
    client: Client, address: str, timeout_s: float, fault: "Future[RegattaError | None]"
) -> None:
    """Set *fault* to the reason why a node does not serve, or to None."""
    try:
        with client:
            fault.set_result(fault_of(client, address, timeout_s))
    except Exception as error:
        if not fault.done():
            fault.set_exception(error)


def fault_of(client: Client, address: str, timeout_s: float) -> RegattaError | None:
    """Return why a node does not serve, or None if it does."""
    try:
        # It is not marked as a read, so that the client tries only once.
        response = client._nodes.exchange(HEALTH_CHECK, b"", timeout_s=timeout_s)
    except DeadlineExceeded:
        text = f"no connection to {address}: it doesn't answer"
        return NoConnection(text, address, "Is the node running, and is --timeout long enough?")
    except (Unimplemented, PermissionDenied):
        return None  # a proxy may not pass health checks on
    except RegattaError as error:
        error.text = error.text.removesuffix(f": {IN_DOUBT}").removesuffix(f": {NOT_WRITTEN}")
        return error
    return None if response == SERVING else NotServing("the node is starting or stopping", address)
