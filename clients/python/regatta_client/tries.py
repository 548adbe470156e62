"""The retry policy: which node to try next after a failure, and when."""

import math
from collections.abc import Sequence
from typing import Any

from regatta_client import clock
from regatta_client.address import Address
from regatta_client.connection import Connection
from regatta_client.errors import (
    Cancelled,
    Compacted,
    DeadlineExceeded,
    NoConnection,
    NotAccepted,
    RegattaError,
    RevisionMissing,
    Unavailable,
    Unimplemented,
    after_other_writes,
    error_of,
    with_outcome,
)
from regatta_client.proxies import proxy_variable
from regatta_client.reasons import Outcome
from regatta_client.settings import no_timeout_s

avoid_s = 10.0  # for this long, a node that did not respond is tried last
rounds_max = 5  # each round tries every node
proxy_rounds_max = 5  # additional quick rounds: a proxy may pick a dead node several times
resend_wait_s = 0.01  # added to the wait after each quick round
resend_wait_s_max = 0.1
first_wait_s = 0.1  # the maximum backoff after the first round; it doubles with each round
longest_wait_s = 5.0
doublings_max = 16  # limits the exponent; the backoff reaches its maximum much earlier

# Errors after which a watch resumes at another node.
PASSING = (Unavailable, DeadlineExceeded, Cancelled)


class Node:
    """The client's state for one node."""

    def __init__(self, address: Address, *, is_apart: bool = False) -> None:
        self.address = address
        self.is_apart = is_apart  # its connection is not shared with other clients
        self.connection: Connection | None = None  # opened with the first call
        self.avoided_until_s = 0.0
        self.is_current = False  # it had version 0.7 or later when it was last probed
        self.probed_s = -math.inf


class Affinity:
    """Sends the pages of one read to the same node while it responds: it holds their revision."""

    node: Node | None = None


class Tries:
    """The attempts of one call. Only reads and renewals may be sent twice.

    Any call is retried at the next node after UNIMPLEMENTED or a compacted revision, since nothing
    was done. A call that a server did not accept is sent again as often as its timeout allows.
    """

    _failed = 0
    _rounds = 0  # rounds in which every node has failed
    _resends = 0  # quick rounds, in which a server did not accept the call or a proxy lost it
    _is_resent = False  # the current round is a quick round
    _is_in_doubt = False  # an attempt may have taken effect
    _missing: RevisionMissing | None = None  # the last such error from a node
    _reason: Unavailable | None = None  # the last failure that was not a timeout
    _lacking: frozenset[Node] = frozenset()  # nodes without the method or the revision
    _error: RegattaError | None = None  # the last error of any other node
    _compacted: Compacted | None = None  # from the node with the longest history

    def __init__(
        self, nodes: Sequence[Node], timeout_s: float, is_read: bool, is_renewal: bool = False
    ) -> None:
        """*nodes* are tried in order."""
        self._nodes = nodes
        self._may_repeat = is_read or is_renewal
        # How many nodes share the timeout: all for a read, and a majority for a renewal. A renewal
        # has at least two attempts, since a proxy may pass the first to a node that hangs.
        self._enough = max(len(nodes) // 2 + 1, 2) if is_renewal else len(nodes) if is_read else 1
        if not 0 <= timeout_s <= no_timeout_s:  # gRPC does not accept an infinite timeout
            timeout_s = no_timeout_s if timeout_s > 0 else 0.0
        now_s = clock.monotonic()
        self._deadline_s = now_s + timeout_s
        self.node = nodes[0]  # the node of the current attempt
        self.until_s = now_s + timeout_s / self._enough  # leave time for the other nodes

    def left_s(self) -> float:
        """Return how much time is left."""
        return max(self._deadline_s - clock.monotonic(), 0.0)

    def first_response_s(self, usual_s: float) -> float:
        """Return how long this attempt of a stream waits for its first response.

        The node may be slow instead of hanging, so each round waits longer than the one before.
        """
        is_last = self._rounds == rounds_max - 1
        return no_timeout_s if is_last else min(usual_s * 2.0**self._rounds, no_timeout_s)

    def wait_s(self, failure: Any) -> float:
        """Return the delay before the next attempt. Raises the error if no attempt is left."""
        failed = error_at(self.node, failure)
        self._is_in_doubt |= failed.outcome is not Outcome.NOT_APPLIED
        try:
            return self._schedule(failed)
        except RegattaError as error:
            if self._is_in_doubt:
                after_other_writes(error)
            raise (error if self._may_repeat else with_outcome(error)) from None

    def _schedule(self, error: RegattaError) -> float:
        is_unsent = isinstance(error, NoConnection | Unimplemented | Compacted)
        error = self._note(error)
        rounds_before = self._rounds
        wait_s = self._advance()
        if self._missing and self._rounds:  # it has waited long enough
            raise self._missing
        is_over = self._rounds or wait_s >= self.left_s()
        if self._compacted and is_over and (self._may_repeat or is_unsent):
            raise self._compacted  # a node that is down must not hide it
        # A write that had no effect may go to nodes that have not been tried yet.
        if not (self._may_repeat or (is_unsent and self._rounds == rounds_before)):
            raise error
        if self._rounds == rounds_max or wait_s >= self.left_s():
            # A second round may start with almost no time left, so its timeout is uninformative.
            raise (self._reason if self._failed > len(self._nodes) else None) or error
        shares = max(self._enough - self._failed, 1)
        self.until_s = self._deadline_s - (self.left_s() - wait_s) * (shares - 1) / shares
        return wait_s

    def _note(self, error: RegattaError) -> RegattaError:
        """Record a failure, and return the error to report. Raises it if no retry can help."""
        if isinstance(error, Unavailable | DeadlineExceeded):
            self._error = error
            self.node.probed_s = -math.inf  # the node may restart with another version
            if isinstance(error, NotAccepted):
                self._is_resent = True
            else:
                self.node.avoided_until_s = clock.monotonic() + avoid_s
                self._is_resent |= error._is_by_proxy and self._resends < proxy_rounds_max
        elif isinstance(error, Unimplemented | Compacted):
            if isinstance(error, Compacted):
                self._compacted = longer_history(self._compacted, error)
            self._lacking |= {self.node}
            if len(self._lacking) == len(self._nodes):
                raise self._compacted or error
            error = self._error or error  # a node that has failed may have the method
        else:
            raise error
        if isinstance(error, Unavailable):
            self._reason = error
        if isinstance(error, RevisionMissing):
            self._missing = error
        return error

    def _advance(self) -> float:
        """Go to the next node that may have the method, and return how long to wait first."""
        count = len(self._nodes)
        passes = self._failed // count
        while True:
            self._failed += 1
            self.node = self._nodes[self._failed % count]
            if self.node not in self._lacking:
                break
        if self._failed // count == passes:
            return 0.0
        if self._is_resent:  # without jitter, so that the calls of an event loop share a connection
            self._is_resent, self._resends = False, self._resends + 1
            return min(resend_wait_s * (self._resends - 1), resend_wait_s_max)
        self._rounds += 1
        return backoff_s(self._rounds - 1)


def longer_history(known: Compacted | None, error: Compacted) -> Compacted:
    """Return the error of the node whose history reaches further back."""
    return known if known and known.oldest_revision <= error.oldest_revision else error


def error_at(node: Node, failure: Any) -> RegattaError:
    """Return the error for a failed attempt, which gRPC may have raised."""
    if isinstance(failure, RegattaError):
        return failure
    return error_of(failure, node.address.url, proxy_variable(node.address))


def backoff_s(doublings: int) -> float:
    """Return the wait before a retry. It is random, so that clients do not all retry at once."""
    import random  # rarely needed, and slow to load

    most_s = first_wait_s * 2.0 ** min(doublings, doublings_max)
    return random.uniform(0.0, min(most_s, longest_wait_s))
