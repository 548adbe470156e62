"""Which node is asked next when one doesn't answer, and when."""

import math
from collections.abc import Sequence
from typing import Any

from regatta_client import clock
from regatta_client.address import Address
from regatta_client.connection import Connection
from regatta_client.errors import Cancelled
from regatta_client.errors import DeadlineExceeded
from regatta_client.errors import NoConnection
from regatta_client.errors import RegattaError
from regatta_client.errors import RevisionMissing
from regatta_client.errors import Unavailable
from regatta_client.errors import Unimplemented
from regatta_client.errors import error_of
from regatta_client.proxies import proxy_variable
from regatta_client.settings import endless_s

avoid_s = 10.0  # a node that has not answered is asked after the others for so long
rounds_max = 5  # in which every node is tried
first_wait_s = 0.1  # at most, after the first round; then twice as long each time

# Errors after which a watch resumes at another node.
PASSING = (Unavailable, DeadlineExceeded, Cancelled)


class Node:
    """A node as a client has come to know it."""

    def __init__(self, address: Address, *, is_apart: bool = False) -> None:
        self.address = address
        self.is_apart = is_apart  # its connection is not shared with other clients
        self.connection: Connection | None = None  # opened with the first call
        self.avoided_until_s = 0.0
        self.is_current = False  # it had version 0.7 or later when it was last probed
        self.probed_s = -math.inf


class Tries:
    """The tries of one call. Only reads and renewals may be sent twice.

    Any call is retried at the next node after UNIMPLEMENTED, since nothing was done.
    """

    _failed = 0
    _missing: RevisionMissing | None = None  # what a node has said
    _reason: Unavailable | None = None  # why the last try failed that ended in time
    _lacking: frozenset[Node] = frozenset()  # nodes without the method, which are not asked again
    _error: RegattaError | None = None  # the last error of any other node

    def __init__(
        self, nodes: Sequence[Node], timeout_s: float, is_read: bool, is_renewal: bool = False
    ) -> None:
        """*nodes* are asked in their order."""
        self._nodes = nodes
        self._may_repeat = is_read or is_renewal
        # Among so many nodes is one that can answer: any node a read, one of most a renewal.
        self._enough = len(nodes) // 2 + 1 if is_renewal else len(nodes) if is_read else 1
        if not 0 <= timeout_s <= endless_s:  # gRPC knows no endless time
            timeout_s = endless_s if timeout_s > 0 else 0.0
        now_s = clock.monotonic()
        self._deadline_s = now_s + timeout_s
        self.node = nodes[0]  # to ask now
        self.until_s = now_s + timeout_s / self._enough  # some time is left to the other nodes

    def left_s(self) -> float:
        """Return how much time is left."""
        return max(self._deadline_s - clock.monotonic(), 0.0)

    def wait_s(self, failure: Any) -> float:
        """Return how long to wait until the next try. Raises what is wrong if there is none."""
        error = error_at(self.node, failure)
        is_unsent = isinstance(error, NoConnection | Unimplemented)
        if isinstance(error, Unimplemented):
            self._lacking |= {self.node}
            if len(self._lacking) == len(self._nodes):
                raise error from None
            error = self._error or error  # a node that has failed may have the method
        elif isinstance(error, Unavailable | DeadlineExceeded):
            self._error = error
            self.node.avoided_until_s = clock.monotonic() + avoid_s
            self.node.probed_s = -math.inf  # another version may take its place
        else:
            raise error from None
        rounds_before = self._failed // len(self._nodes)
        self._advance()
        rounds = self._failed // len(self._nodes)
        is_same_round = rounds == rounds_before
        if isinstance(error, Unavailable):
            self._reason = error
        if isinstance(error, RevisionMissing):
            self._missing = error
        if self._missing and rounds:  # it has waited long enough
            raise self._missing from None
        # A write that had no effect may go to nodes that are not yet asked.
        may_go_on = self._may_repeat or (is_unsent and is_same_round)
        wait_s = 0.0 if is_same_round else jitter(first_wait_s * 2 ** (rounds - 1))
        if not may_go_on or rounds == rounds_max or wait_s >= self.left_s():
            # A second round may begin with hardly any time left, which says nothing.
            raise (self._reason if self._failed > len(self._nodes) else None) or error from None
        shares = max(self._enough - self._failed, 1)
        self.until_s = self._deadline_s - (self.left_s() - wait_s) * (shares - 1) / shares
        return wait_s

    def _advance(self) -> None:
        """Go to the next node that may have the method."""
        while True:
            self._failed += 1
            self.node = self._nodes[self._failed % len(self._nodes)]
            if self.node not in self._lacking:
                return


def error_at(node: Node, failure: Any) -> RegattaError:
    """Return the error for a failed try, which gRPC may have raised."""
    if isinstance(failure, RegattaError):
        return failure
    return error_of(failure, node.address.url, proxy_variable(node.address))


def jitter(most_s: float) -> float:
    """Return some time, so that clients don't come back all at once."""
    import random  # rarely needed, and slow to load

    return random.uniform(0.0, most_s)
